//! The UI's read-only queries.

use super::{App, aws, value_for};
use crate::call::Error;
use crate::commands::parked::decode_base64;
use crate::doctor::Doctor;
use lambda_inbox::address::Address;
use lambda_inbox_connect::chain;
use lambda_inbox_functions::explain::{Queues, list, story};
use lambda_inbox_functions::inspect::{Explain, FailuresRequest, StatusRequest};
use lambda_inbox_functions::overview::Overview;
use lambda_inbox_functions::parked::{List, ParkedCommand, ParkedSummaryRequest, Show};
use lambda_inbox_store::inspect::Bars;
use serde::Deserialize;
use serde_json::{Value, json};

/// The maximum number of failed messages that the UI loads and groups. The limit is needed because
/// a Lambda response cannot exceed 6 MB, and each error message can have 2,000 characters.
const FAILURES_MAX: u32 = 2_000;

/// A query from the browser. The variant names are part of the HTTP API, where "letter" means a
/// message in the dead-letter queue (DLQ).
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    /// The command-line options of `inboxctl ui`.
    Setup,
    Status,
    Doctor,
    Overview(Overview),
    Explain(Explain),
    Failures {
        consumer: Option<String>,
    },
    Outbox,
    /// The counts of failed stream and broker records. Given an id, also the matching records.
    Glance(ParkedSummaryRequest),
    Parked,
    ParkedBody {
        id: String,
    },
    /// The message counts of a consumer's queue and its DLQ.
    Queue {
        consumer: String,
    },
    Metrics {
        consumer: String,
        bars: Bars,
    },
    /// A list of the messages in a consumer's DLQ.
    Letters {
        consumer: String,
    },
    /// The result of searching a consumer's DLQ for one message.
    Letter {
        consumer: String,
        id: String,
    },
    /// The body of a message in the DLQ.
    LetterBody {
        consumer: String,
        id: String,
    },
}

impl Question {
    /// Returns whether the response contains a message body, which requires `--show-body`.
    pub(super) fn reads_body(&self) -> bool {
        matches!(self, Self::LetterBody { .. } | Self::ParkedBody { .. })
    }

    pub(super) async fn answer(self, app: &App) -> Result<Value, Error> {
        let common = &app.common;
        Ok(match self {
            Self::Setup => setup(app),
            Self::Status => json!(common.call(&StatusRequest {}).await?),
            Self::Doctor => doctor(app).await?,
            Self::Overview(command) => common.call(&command).await?,
            Self::Explain(command) => json!(common.call(&command).await?),
            Self::Failures { consumer } => {
                let since = None;
                let limit = Some(FAILURES_MAX);
                json!(
                    common
                        .call(&FailuresRequest {
                            consumer,
                            since,
                            limit
                        })
                        .await?
                )
            }
            Self::Outbox => common.call(&Overview::Waiting).await?,
            Self::Glance(glance) => json!(common.call(&ParkedCommand::Glance(glance)).await?),
            Self::Parked => json!(common.call(&ParkedCommand::List(List::default())).await?),
            Self::ParkedBody { id } => {
                let mut show = Show::default();
                show.id = id.clone();
                show.show_body = true;
                let found = common.call(&ParkedCommand::Show(show)).await?.records;
                let found = found.into_iter().find(|record| record.id == id);
                let record = found.and_then(|record| record.record);
                json!(decode_base64(
                    &record.ok_or("the record is not parked any more")?["data"]
                ))
            }
            Self::Queue { consumer } => aws::ConsumerQueues::find(app, &consumer).await?.counts(),
            Self::Metrics { consumer, bars } => json!(aws::metrics(app, &consumer, bars).await?),
            Self::Letters { consumer } => {
                let (queue, dlq) = aws::ConsumerQueues::find(app, &consumer)
                    .await?
                    .into_readable()?;
                let _guard = app.dlq_lock.lock().await;
                json!(list(dlq, queue.name()).await?)
            }
            Self::Letter { consumer, id } => json!(search_dlq(app, consumer, id, false).await?),
            Self::LetterBody { consumer, id } => {
                let found = search_dlq(app, consumer, id.clone(), true).await?.letter;
                let body = found
                    .filter(|message| message.message_id == id)
                    .and_then(|message| message.body);
                json!(body.ok_or(
                    "the DLQ message was not found: it is gone or in flight, or a duplicate of it was received first"
                )?)
            }
        })
    }
}

fn setup(app: &App) -> Value {
    let options = &app.options;
    let names = |option: &[(String, String)]| {
        Vec::from_iter(option.iter().map(|(consumer, _)| consumer.clone()))
    };
    json!({
        "name": app.data_source_name(),
        "is_read_only": options.read_only,
        "shows_body": options.show_body,
        "with_queue": names(&options.queue),
        "with_function": names(&options.consumer_function),
    })
}

/// Runs the doctor on the functions and queues in the options. If that fails, it checks only the
/// database, and adds the error to the report as `aws_error`.
async fn doctor(app: &App) -> Result<Value, Error> {
    let full_report = async {
        let functions = &app.options.consumer_function;
        let mut names = Vec::from_iter(functions.iter().map(|(_, function)| function.clone()));
        for (consumer, _) in &app.options.queue {
            // Pass the queue only if the consumer has no `--consumer-function`. Given a function,
            // the doctor finds its queue automatically.
            if value_for(functions, consumer).is_none() {
                let queue = aws::queue(app, consumer).await?;
                names.extend(Address::parse(&queue.url).map(|address| address.arn()));
            }
        }
        Doctor::new(names).report(&app.common).await
    };
    Ok(match full_report.await {
        Ok((report, _)) => json!(report),
        Err(error) => {
            let (report, _) = Doctor::default().report(&app.common).await?;
            let mut report = json!(report);
            report["aws_error"] = chain(&*error).into();
            report
        }
    })
}

/// Searches a consumer's DLQ for a message.
async fn search_dlq(
    app: &App,
    consumer: String,
    id: String,
    with_body: bool,
) -> Result<Queues, Error> {
    let (queue, _) = aws::ConsumerQueues::find(app, &consumer)
        .await?
        .into_readable()?;
    let consumer = Some(consumer);
    let seconds = Some(1);
    let query = async |command: &Explain| app.common.call(command).await;
    let _guard = app.dlq_lock.lock().await;
    let story = story(
        Explain {
            id,
            consumer,
            seconds,
        },
        query,
        Some(&queue),
        with_body,
        drop,
    )
    .await?;
    Ok(story.queue.unwrap_or_default())
}
