//! One invocation from the event to the response, as the tower service that Lambda's runtime calls.

use crate::batch::{Batch, response};
use crate::deadline::Deadline;
use crate::error::{EventError, InboxError, Outage};
use crate::postgres::retry::Attempt;
use crate::postgres::{in_sets, one_by_one, parking};
use crate::record::{Delivery, Record, find_keys, read};
use crate::settings::Settings;
use crate::source::event::InboxEvent;
use crate::{after, metrics};
use aws_lambda_events::sqs::SqsBatchResponse;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_inbox_store::Layout;
use lambda_runtime::LambdaEvent;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};
use tower::Service;
use tracing::Instrument;

/// A handler with its inbox: takes SQS events and answers with exactly the messages that did not commit. With
/// events of Kinesis, DynamoDB, Kafka or Amazon MQ it fails unless each record has committed or is parked.
///
/// It wraps the handler, not the runtime. You can add tower layers of your own; they see the undecoded event and the
/// response. Run it with [`run`](crate::host()).
///
/// # Cancellation
/// If a call is dropped, its connections are closed, so that the server rolls back. A COMMIT that has been sent is
/// finished in the background.
#[derive(Clone)]
pub struct InboxService {
    settings: Arc<Settings>,
    handler: Handling,
}

/// How messages are claimed, run and settled. All else is the same for both stores.
#[derive(Clone)]
enum Handling {
    Postgres(Arc<dyn Attempt>),
    #[cfg(feature = "redis")]
    Redis(Arc<crate::redis::Rounds>),
}

impl InboxService {
    pub(crate) fn new(settings: Arc<Settings>, handler: impl Attempt + 'static) -> Self {
        let handler = Handling::Postgres(Arc::new(handler));
        Self { settings, handler }
    }

    #[cfg(feature = "redis")]
    pub(crate) fn on_redis(settings: Arc<Settings>, rounds: crate::redis::Rounds) -> Self {
        let handler = Handling::Redis(Arc::new(rounds));
        Self { settings, handler }
    }

    async fn invoke(self, event: LambdaEvent<InboxEvent>) -> Result<SqsBatchResponse, InboxError> {
        let consumer = self.settings.consumer.clone();
        let deadline = Deadline::new(event.context.deadline, self.settings.timing.clone());
        let mut records = match read(event.payload) {
            Ok(Delivery::Sqs(records)) => records,
            #[cfg(feature = "redis")]
            Ok(Delivery::Whole(_)) if matches!(self.handler, Handling::Redis(_)) => {
                let source = EventError::Redis;
                return Err(InboxError::Event { consumer, source });
            }
            Ok(Delivery::Whole(records)) => return self.run_whole(records, deadline).await,
            Err(source) => return Err(InboxError::Event { consumer, source }),
        };
        let takes_many = matches!(&self.handler, Handling::Postgres(it) if it.takes_many());
        if takes_many && records.iter().any(|it| it.group.is_some()) {
            return Err(InboxError::Fifo { consumer });
        }
        find_keys(&mut records, &self.settings, &deadline).await;
        let batch = self.run(records, deadline).await;
        after::run(&batch).instrument(batch.span.clone()).await;
        batch.check()?;
        Ok(response(&batch.records))
    }

    /// For a source that takes no single record back, the invocation fails unless each has committed or is parked. An empty
    /// list of failures means success to every mapping, with or without `ReportBatchItemFailures`.
    async fn run_whole(
        &self,
        mut records: Vec<Record>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        let (settings, consumer) = (&*self.settings, self.settings.consumer.clone());
        let deadline = deadline.with_time_for_parking();
        let mut origins = records.iter().filter_map(|it| it.raw.origin.as_ref());
        if settings.table.layout == Layout::TimeOrdered
            && !origins.all(|it| it.item.has_a_true_time())
        {
            let source = EventError::Layout;
            return Err(InboxError::Event { consumer, source });
        }
        find_keys(&mut records, settings, &deadline).await;
        let mut are_due = match parking::look_up(&mut records, settings, &deadline).await {
            Ok(are_due) => are_due,
            Err(source) => {
                metrics::increment(metrics::OUTAGES, consumer.as_str());
                return Err(InboxError::Outage { consumer, source });
            }
        };
        self.run_and_park(records, &deadline).await.check_whole()?;
        // They come last and change no response, so that they cannot hold up the source.
        while are_due && deadline.may_start() {
            let mut due =
                parking::take_due(settings, &deadline)
                    .await
                    .unwrap_or_else(|Outage(reason)| {
                        tracing::warn!(
                            consumer = consumer.as_str(),
                            reason,
                            "parked records are due, and could not be read"
                        );
                        Vec::new()
                    });
            find_keys(&mut due, settings, &deadline).await;
            are_due = !due.is_empty()
                && self
                    .run_and_park(due, &deadline)
                    .await
                    .check_whole()
                    .is_ok();
        }
        Ok(SqsBatchResponse::default())
    }

    async fn run_and_park(&self, records: Vec<Record>, deadline: &Deadline) -> Batch {
        let batch = self.run(records, deadline.clone()).await;
        parking::close(&batch.records, &self.settings, deadline).await;
        after::run(&batch).instrument(batch.span.clone()).await;
        batch
    }

    /// Gives each record its verdict.
    async fn run(&self, records: Vec<Record>, deadline: Deadline) -> Batch {
        let batch = Batch::new(Arc::clone(&self.settings), deadline, records);
        let run = async {
            let may_share = !batch.are_due() && !batch.is_watched();
            let ran = match &self.handler {
                Handling::Postgres(handler) => match handler.takes_many() && may_share {
                    false => one_by_one::run(&**handler, &batch).await,
                    true => in_sets::run(&**handler, &batch).await,
                },
                #[cfg(feature = "redis")]
                Handling::Redis(rounds) => rounds.run(&batch).await,
            };
            batch.close(ran.err());
        };
        run.instrument(batch.span.clone()).await;
        batch
    }
}

impl fmt::Debug for InboxService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InboxService")
            .field("consumer", &self.settings.consumer)
            .finish_non_exhaustive()
    }
}

impl Service<LambdaEvent<InboxEvent>> for InboxService {
    type Response = SqsBatchResponse;
    type Error = InboxError;
    type Future = BoxFuture<'static, Result<SqsBatchResponse, InboxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), InboxError>> {
        // An error here would end the process, so we never report a database outage here.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, event: LambdaEvent<InboxEvent>) -> Self::Future {
        self.clone().invoke(event).boxed()
    }
}
