//! One invocation from the event to the response, as the tower service that Lambda's runtime calls.

use crate::batch::{Batch, Engine, response, verify};
use crate::deadline::Deadline;
use crate::error::{InboxError, Outage};
use crate::metrics;
use crate::outbox::with_trace;
use crate::record::{Delivery, Question, Record, assign_keys, read};
use crate::settings::Settings;
use crate::source::event::InboxEvent;
use crate::source::system::System;
use aws_lambda_events::sqs::SqsBatchResponse;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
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
/// response. Run it with [`run`](crate::run()).
///
/// # Cancellation
/// If a call is dropped, its connections are closed, so that the server rolls back. A COMMIT that has been sent is
/// finished in the background.
#[derive(Clone)]
pub struct InboxService {
    settings: Arc<Settings>,
    engine: Arc<dyn Engine>,
}

impl InboxService {
    pub(crate) fn new(settings: Arc<Settings>, engine: impl Engine + 'static) -> Self {
        let engine = Arc::new(engine);
        Self { settings, engine }
    }

    async fn invoke(self, event: LambdaEvent<InboxEvent>) -> Result<SqsBatchResponse, InboxError> {
        let deadline = Deadline::new(event.context.deadline, self.settings.timing.clone());
        let delivery = read(event.payload, self.settings.partition_order)
            .map_err(|source| self.settings.refuse(source))?;
        self.engine.check(&delivery, &self.settings)?;
        match delivery {
            Delivery::Sqs(records) => self.answer_each(records, deadline).await,
            Delivery::Whole(records) => self.answer_whole(records, deadline).await,
            Delivery::Parked(source) => self.answer_parked(source, deadline).await,
            Delivery::Verify(question, records) => {
                Box::pin(self.answer_verify(question, records, deadline)).await
            }
        }
    }

    /// SQS takes single records back, so the response names each that has not committed.
    async fn answer_each(
        &self,
        mut records: Vec<Record>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        assign_keys(&mut records, &self.settings, &deadline).await;
        let batch = self.run(records, &deadline).await;
        batch.check()?;
        Ok(response(&batch.records))
    }

    /// The other sources take no single record back, so the invocation fails unless each has committed or is parked. An empty
    /// list of failures means success to every mapping, with or without `ReportBatchItemFailures`.
    async fn answer_whole(
        &self,
        mut records: Vec<Record>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        let deadline = deadline.with_time_for_parking();
        assign_keys(&mut records, &self.settings, &deadline).await;
        let are_due = self.engine.look_up(&mut records, &deadline).await;
        let are_due = are_due.map_err(|outage| self.outage(outage))?;
        let batch = self.run(records, &deadline).await;
        batch.check_whole()?;
        if are_due {
            for source in batch.sources() {
                self.run_due(Some(&source), batch.is_a_repeat(), &deadline)
                    .await;
            }
        }
        Ok(SqsBatchResponse::default())
    }

    /// A person wants the stored and due records to run. They must name the source if there are several.
    async fn answer_parked(
        &self,
        wanted: Option<String>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        let deadline = deadline.with_time_for_parking();
        let waiting = self.engine.waiting_sources(&deadline).await;
        let waiting = waiting.map_err(|outage| self.outage(outage))?;
        let consumer = self.settings.consumer.clone();
        let is_malformed = |source: &str| System::of_key(source) == System::Unknown;
        let source = match (wanted, waiting) {
            (_, Some(sources)) if sources.is_empty() => return Ok(SqsBatchResponse::default()),
            (wanted, Some(sources))
                if wanted.as_deref().map_or(sources.len() > 1, is_malformed) =>
            {
                return Err(InboxError::NoSource { consumer, sources });
            }
            (None, waiting) => waiting.and_then(|mut it| it.pop()),
            (Some(_), None) => {
                let why =
                    "the tables are too old to run the records of one source; run the migrations";
                return Err(InboxError::Outage {
                    consumer,
                    source: Outage(why.to_owned()),
                });
            }
            (Some(wanted), Some(sources)) => {
                if !sources.contains(&wanted) {
                    let (consumer, sources) = (consumer.as_str(), sources.join(", "));
                    tracing::warn!(
                        consumer,
                        sources,
                        "no record of the event's source waits, but of others"
                    );
                }
                Some(wanted)
            }
        };
        self.run_due(source.as_deref(), false, &deadline).await;
        Ok(SqsBatchResponse::default())
    }

    /// A look-up changes nothing and counts nothing, because it is repeated until the probe has come through the queue.
    async fn answer_verify(
        &self,
        question: Question,
        mut records: Vec<Record>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        assign_keys(&mut records, &self.settings, &deadline).await;
        let batch = match question {
            Question::Probe => self.run(records, &deadline).await,
            Question::LookUp => {
                let batch = Batch::new(Arc::clone(&self.settings), deadline, records, true);
                verify::look_up(&*self.engine, &batch).await?;
                batch
            }
        };
        Ok(verify::answer(&batch, self.engine.name()))
    }

    /// Runs the stored records, and those that a person has retried. They come last and change no response. A function may have a
    /// handler for each of its sources, so only those of one `source` run.
    async fn run_due(&self, source: Option<&str>, is_repeat: bool, deadline: &Deadline) {
        while deadline.may_start() {
            let mut due = self.engine.take_due(source, is_repeat, deadline).await;
            assign_keys(&mut due, &self.settings, deadline).await;
            if due.is_empty() {
                return;
            }
            let batch = self.run(due, deadline).await;
            // The next round would get the same records.
            if batch
                .records
                .iter()
                .all(|it| it.needs_redelivery() || it.row.is_stored())
            {
                return;
            }
        }
    }

    /// Gives each record its verdict, and does what follows from the verdicts.
    async fn run(&self, records: Vec<Record>, deadline: &Deadline) -> Batch {
        let (settings, rolls_back) = (Arc::clone(&self.settings), self.engine.rolls_back());
        let batch = Batch::new(settings, deadline.clone(), records, rolls_back);
        let run = async {
            let ran = self.engine.run(&batch).await;
            batch.close(ran.err());
            let finish = self.engine.finish(&batch);
            #[cfg(feature = "sqs")]
            let finish = futures_util::future::join(finish, crate::backoff::postpone(&batch));
            finish.await;
        };
        run.instrument(batch.span.clone()).await;
        batch
    }

    fn outage(&self, source: Outage) -> InboxError {
        let consumer = self.settings.consumer.clone();
        metrics::increment(metrics::OUTAGES, consumer.as_str());
        InboxError::Outage { consumer, source }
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
        let trace = event.context.xray_trace_id.clone();
        with_trace(trace, self.clone().invoke(event)).boxed()
    }
}
