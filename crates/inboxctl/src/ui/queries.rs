//! The UI's read-only queries.

use super::{App, advice, aws, value_for};
use crate::call::{Error, STACK_VARIABLE};
use crate::commands::parked::decode_base64;
use crate::doctor::Doctor;
use lambda_inbox::address::Address;
use lambda_inbox_connect::chain;
use lambda_inbox_functions::calls::CallsCommand;
use lambda_inbox_functions::explain::{Queues, list, search_queues};
use lambda_inbox_functions::inspect::{Explain, FailuresRequest, StatusRequest};
use lambda_inbox_functions::overview::Overview;
use lambda_inbox_functions::parked::{List, ParkedCommand, ParkedSummaryRequest, Show};
use lambda_inbox_functions::reasons::group_by_reason;
use lambda_inbox_store::inspect::Bars;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// The maximum number of failed messages that the UI loads and groups. The limit is needed because
/// a Lambda response cannot exceed 6 MB, and each error message can have 2,000 characters.
const FAILURES_MAX: u32 = 2_000;

/// The most calls that `inboxctl calls` can list.
const CALLS_MAX: u32 = 10_000;

/// The commands that the page suggests in its own text.
const SUGGESTED_COMMANDS: [&str; 3] = ["calls", "parked", "relay"];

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
    /// The calls of `once` that block a message, or may still be running.
    Calls,
    Failures,
    /// These errors, grouped as in the dry run.
    Reasons(Vec<String>),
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
    /// A consumer's messages in its DLQ, and how many messages of any queue were read.
    Letters {
        consumer: String,
    },
    /// The result of searching a consumer's DLQ for one message, by any of its keys and MessageIds.
    Letter {
        consumer: String,
        ids: Vec<String>,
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

    /// Runs the query with a time limit, so that the page recovers from a connection that hangs.
    pub(super) async fn answer(self, app: &App) -> Result<Value, Error> {
        // Cancelling a scan would leave its messages hidden.
        if matches!(
            self,
            Self::Letters { .. } | Self::Letter { .. } | Self::LetterBody { .. }
        ) {
            return self.run(app).await;
        }
        let is_slow = matches!(self, Self::Explain(_) | Self::Doctor);
        let seconds = if is_slow { 180 } else { 30 };
        let answer = timeout(Duration::from_secs(seconds), self.run(app)).await;
        answer.map_err(|_| format!("there was no response within {seconds} seconds"))?
    }

    async fn run(self, app: &App) -> Result<Value, Error> {
        let common = &app.common;
        Ok(match self {
            Self::Setup => setup(app),
            Self::Status => json!(common.call(&StatusRequest {}).await?),
            Self::Doctor => doctor(app).await?,
            Self::Overview(command) => common.call(&command).await?,
            Self::Explain(command) => json!(common.call(&command).await?),
            Self::Calls => {
                let mut command = CallsCommand::default();
                command.limit = Some(CALLS_MAX);
                json!(common.call(&command).await?)
            }
            Self::Failures => {
                let command = FailuresRequest {
                    limit: Some(FAILURES_MAX),
                    ..FailuresRequest::default()
                };
                json!(common.call(&command).await?)
            }
            Self::Reasons(errors) => {
                let errors = Vec::from_iter(errors.iter().map(String::as_str));
                json!(group_by_reason(&errors))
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
                let (letters, read) = list(dlq, queue.name()).await?;
                json!({ "letters": letters, "read": read })
            }
            Self::Letter { consumer, ids } => json!(search_dlq(app, &consumer, &ids, false).await?),
            Self::LetterBody { consumer, id } => {
                let found = search_dlq(app, &consumer, std::slice::from_ref(&id), true).await?;
                let message = found.letter.filter(|message| message.message_id == id);
                let body = message.and_then(|message| message.body);
                json!(body.ok_or("the DLQ message was not found: it is gone or in flight")?)
            }
        })
    }
}

fn setup(app: &App) -> Value {
    let options = &app.options;
    let names = |option: &[(String, String)]| {
        Vec::from_iter(option.iter().map(|(consumer, _)| consumer.clone()))
    };
    // The commands are pasted into another terminal, which may lack the stack's variable.
    let mut common = app.common.clone();
    if common.resolved_stack.is_some() {
        common.stack = common.stack.or(std::env::var(STACK_VARIABLE).ok());
    }
    let commands =
        SUGGESTED_COMMANDS.map(|name| (name, common.with_function(&format!("inboxctl {name}"))));
    json!({
        "commands": BTreeMap::from(commands),
        "name": app.data_source_name(),
        "is_read_only": options.read_only,
        "shows_body": options.show_body,
        "with_queue": names(&options.queue),
        "may_have_other_queues": options.may_have_other_queues,
        "with_function": names(&options.consumer_function),
    })
}

/// Runs the doctor on the functions and queues in the options. If that fails, it checks only the
/// database. The report's `errors` say which checks could not run.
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
    let report = match full_report.await {
        Ok((report, _)) => report,
        Err(error) => {
            let (mut report, _) = Doctor::default().report(&app.common).await?;
            report.failed_requests.push(chain(&*error));
            report
        }
    };
    let for_page = |lines: &[String]| {
        Vec::from_iter(lines.iter().map(|line| advice::for_page(&app.common, line)))
    };
    Ok(json!({
        "findings": report.findings,
        "not_checked": for_page(&report.not_checked),
        "errors": for_page(&report.failed_requests),
    }))
}

/// Searches a consumer's DLQ for the messages that have or mention one of `ids`.
async fn search_dlq(
    app: &App,
    consumer: &str,
    ids: &[String],
    with_body: bool,
) -> Result<Queues, Error> {
    let (queue, _) = aws::ConsumerQueues::find(app, consumer)
        .await?
        .into_readable()?;
    let ids = ids.iter().map(String::as_str).collect();
    let _guard = app.dlq_lock.lock().await;
    Box::pin(search_queues(&queue, ids, with_body, drop)).await
}
