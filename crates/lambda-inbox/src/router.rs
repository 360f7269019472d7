//! The tower service that Lambda's runtime calls. It determines what kind of event has arrived, and
//! dispatches it: SQS events go to [`service`](crate::service), and other events to [`streams`] or
//! [`verify`].

use crate::batch::Engine;
use crate::deadline::Deadline;
use crate::error::{EventError, InboxError};
use crate::handler::message::with_request_id;
use crate::json::object::Object;
use crate::outbox::with_trace;
use crate::record::{Record, sqs};
use crate::service::process_sqs_batch;
use crate::settings::Settings;
use crate::source::event::InboxEvent;
use crate::streams::{self, StreamSupport};
use crate::verify;
use aws_lambda_events::sqs::SqsBatchResponse;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_runtime::LambdaEvent;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};
use tower::Service;

/// A handler together with its inbox. It accepts SQS events, and responds with the messages that
/// SQS must redeliver. For an event from Kinesis, DynamoDB Streams, Kafka or Amazon MQ, it fails
/// unless every record has either committed or been parked (set aside in a table).
///
/// Start it with [`run`](crate::run()). You can wrap it in tower layers of your own, which see the
/// undecoded event and the response. With the `emf` feature, it writes its CloudWatch metrics even
/// if you start Lambda's runtime yourself.
///
/// # Cancellation
/// If a call is dropped, its connections are closed, so that the server rolls back. A COMMIT that
/// has already been sent completes in the background.
#[derive(Clone)]
pub struct InboxService {
    settings: Arc<Settings>,
    engine: Arc<dyn Engine>,
    streams: Arc<StreamSupport>,
}

impl InboxService {
    pub(crate) fn new(
        settings: Arc<Settings>,
        engine: impl Engine + 'static,
        streams: StreamSupport,
    ) -> Self {
        Self {
            settings,
            engine: Arc::new(engine),
            streams: Arc::new(streams),
        }
    }

    async fn route(self, event: LambdaEvent<InboxEvent>) -> Result<SqsBatchResponse, InboxError> {
        let engine = &*self.engine;
        let settings = &self.settings;
        let deadline = Deadline::new(event.context.deadline, settings.timing.clone());
        let request = read_event(event.payload, settings.partition_order)
            .map_err(|error| settings.event_error(error))?;
        // The non-SQS futures are boxed to keep this future small for the common SQS case.
        match request {
            Request::Sqs(records) => process_sqs_batch(engine, settings, records, &deadline).await,
            Request::Stream(records) => {
                let consumer = self.streams.consumer(&records, settings)?;
                Box::pin(consumer.process_stream_batch(records, deadline)).await
            }
            Request::Parked { source } => {
                let consumer = self.streams.consumer(&[], settings)?;
                Box::pin(consumer.reprocess_parked(source, deadline)).await
            }
            Request::Verify(command, records) => {
                Box::pin(verify::respond(
                    command, engine, settings, records, deadline,
                ))
                .await
            }
        }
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
        // An error would exit the process, so a database outage is never reported here.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, event: LambdaEvent<InboxEvent>) -> Self::Future {
        let trace = event.context.xray_trace_id.clone();
        let request_id = event.context.request_id.clone();
        let invocation = with_request_id(request_id, self.clone().route(event));
        #[cfg(feature = "emf")]
        let invocation = invocation.inspect(|_| crate::emf::write_unrecorded());
        with_trace(trace, invocation).boxed()
    }
}

/// What an event asks the function to do.
pub(crate) enum Request {
    /// Process messages from SQS.
    Sqs(Vec<Record>),
    /// Process records from a stream or a broker.
    Stream(Vec<Record>),
    /// Process the records that are waiting for a retry in `inbox_parked`. This is requested by a
    /// manual invocation, or by a Kafka or Amazon MQ event without records.
    Parked { source: Option<String> },
    /// A direct invocation by `inboxctl verify`, with at most one probe (test message).
    Verify(verify::Command, Vec<Record>),
}

impl Request {
    pub(crate) fn into_records(self) -> Vec<Record> {
        match self {
            Self::Sqs(records) | Self::Stream(records) | Self::Verify(_, records) => records,
            Self::Parked { .. } => Vec::new(),
        }
    }
}

/// Parses an event into records, in their order of arrival. It takes the event by value, so that
/// its JSON text of up to 6 MB is freed before any handler runs.
///
/// # Errors
/// [`EventError`] if the event is of an unsupported kind, or lacks a required field.
pub(crate) fn read_event(event: InboxEvent, partition_order: bool) -> Result<Request, EventError> {
    let mut request = match event.decode_sqs_records() {
        Some(messages) => Request::Sqs(sqs::records(messages)),
        None => read_other_event(&Object::read(event.object_json()?), partition_order)?,
    };
    if let Request::Sqs(records) | Request::Verify(_, records) = &mut request {
        // `inboxctl verify` sends its probe through the real queue, among ordinary messages.
        for record in records {
            if record
                .raw
                .message_attributes
                .contains_key(verify::PROBE_ATTRIBUTE)
            {
                verify::recognize_probe(record);
            }
        }
    }
    Ok(request)
}

/// Parses any event other than a well-formed SQS event.
fn read_other_event(event: &Object<'_>, partition_order: bool) -> Result<Request, EventError> {
    let verify = |command| Ok(Request::Verify(command, sqs::decode_individually(event)?));
    match event.text("lambdaInbox").as_deref() {
        Some("look-up") if event.text("simulate").as_deref() == Some("outage") => {
            return verify(verify::Command::SimulateOutage);
        }
        Some("look-up") => return verify(verify::Command::LookUp),
        Some("probe") => return verify(verify::Command::Probe),
        Some("parked") => {
            let source = event.text("source").map(|text| text.trim().to_owned());
            let source = source.filter(|source| !source.is_empty());
            return Ok(Request::Parked { source });
        }
        _ => {}
    }
    match streams::read_records(event, partition_order)? {
        Some(records) if records.is_empty() => Ok(Request::Parked { source: None }),
        Some(records) => Ok(Request::Stream(records)),
        None => sqs::decode_individually(event).map(Request::Sqs),
    }
}
