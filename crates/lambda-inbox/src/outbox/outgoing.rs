//! Builds an outgoing message, and checks it against the rules of SQS and SNS.

use super::PublishError;
use super::scope::Origin;
use crate::address::Address;
use crate::handler::message::Message;
use crate::key::OUTBOX_ID_ATTRIBUTE;
use lambda_inbox_connect::facts::{self, ATTRIBUTES_MAX, DELAY_MAX, MESSAGE_BYTES_MAX};
use lambda_inbox_store::outbox::OutboxRow;
use serde::Serialize;
use serde_json::{Map, Value};
use std::time::Duration;

/// A message for another service.
#[derive(Clone, Debug)]
#[must_use = "a message is not sent unless it is published"]
pub struct Outgoing {
    destination: String,
    /// The body, or the error from serializing it.
    body: Result<String, String>,
    group: Option<String>,
    delay: Duration,
    attributes: Map<String, Value>,
    /// The incoming message that was set with [`caused_by`](Self::caused_by).
    pub(super) cause: Option<Origin>,
    pub(super) needs_fresh_id: bool,
    /// The destination's size limit, if it differs from AWS's default.
    size_max: Option<usize>,
}

impl Outgoing {
    /// Creates a message whose body is this value, serialized as JSON. `to` is the URL or ARN of a
    /// queue, or the ARN of an SNS topic.
    ///
    /// In the European Sovereign Cloud (`aws-eusc`), use a queue's ARN, because the relay does not
    /// match a URL there to its list of destinations.
    pub fn json(to: impl Into<String>, body: &(impl Serialize + ?Sized)) -> Self {
        let body = serde_json::to_string(body).map_err(|error| error.to_string());
        Self::new(to.into(), body)
    }

    /// Creates a message with this string as its body. NUL characters are replaced with U+FFFD,
    /// because neither Postgres nor SQS accepts them.
    pub fn text(to: impl Into<String>, body: impl Into<String>) -> Self {
        Self::new(to.into(), Ok(without_nul(body.into())))
    }

    fn new(destination: String, body: Result<String, String>) -> Self {
        Self {
            destination,
            body,
            group: None,
            delay: Duration::ZERO,
            attributes: Map::new(),
            cause: None,
            needs_fresh_id: false,
            size_max: None,
        }
    }

    /// Sets the message group, which FIFO queues and topics require. The messages of a group are
    /// delivered in commit order. Occasionally, a message in a busy group is delayed until the next
    /// scheduled relay run.
    ///
    /// Publishers to the same group block each other only during the COMMIT. However, your own
    /// `SERIALIZABLE` transaction locks the group from [`publish`](super::publish()) until it ends, so publish as
    /// late as possible in such a transaction.
    ///
    /// A COMMIT takes one lock for each FIFO group that it publishes to. With Postgres's default
    /// `max_locks_per_transaction`, a transaction with 10,000 groups commits, and one with 15,000
    /// fails.
    pub fn group(mut self, group: impl ToString) -> Self {
        self.group = Some(group.to_string());
        self
    }

    /// Sets how long SQS delays the message after it is sent. The maximum is 15 minutes, and only
    /// standard queues support this.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Adds a message attribute, whose value is a string or a number.
    pub fn attribute(mut self, name: impl Into<String>, value: impl Into<Value>) -> Self {
        let mut value = value.into();
        if let Value::String(text) = &mut value {
            *text = without_nul(std::mem::take(text));
        }
        self.attributes.insert(name.into(), value);
        self
    }

    /// Declares the destination's `MaximumMessageSize` in bytes. Use this if it differs from AWS's
    /// default of 1 MiB for a queue and 256 KiB for a topic. Terraform's default for queues is 256
    /// KiB. [`publish`](super::publish()) rejects a larger message, because it could never be sent.
    pub fn maximum_message_size(mut self, bytes: usize) -> Self {
        self.size_max = Some(bytes.min(MESSAGE_BYTES_MAX));
        self
    }

    /// Sets the incoming message that caused this one. Only bulk handlers need this. It lets the
    /// receiver detect the duplicate if the handler runs again after a database restore.
    ///
    /// ```
    /// use lambda_inbox::{BulkError, Message, outbox::{self, Outgoing}, sqlx::PgConnection};
    ///
    /// async fn ship(
    ///     orders: &[Message<i64>],
    ///     connection: &mut PgConnection,
    /// ) -> Result<(), BulkError> {
    ///     let invoices = "arn:aws:sqs:eu-central-1:111122223333:invoices";
    ///     for order in orders {
    ///         let invoice = Outgoing::json(invoices, &order.body);
    ///         outbox::publish(connection, invoice.caused_by(order)).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub fn caused_by<T>(mut self, message: &Message<T>) -> Self {
        self.cause = Some(Origin::explicit(message.entry(), message.raw()));
        self
    }

    /// Gives the message a new UUIDv7 (the current time plus random bits) as its id, as required by
    /// a receiver with the time-ordered layout. The receiver still detects a message that is sent
    /// twice. However, if this handler runs again after a database restore, the message gets a new
    /// id and is processed twice.
    pub fn fresh_id(mut self) -> Self {
        self.needs_fresh_id = true;
        self
    }

    /// Validates the message and converts it into an outbox row, which has no id yet. The SQL
    /// function `why_unsendable` applies the same rules.
    pub(super) fn into_row(self, trace: Option<String>) -> Result<OutboxRow, PublishError> {
        // The address is normalized to an ARN. Otherwise a queue's URL and its ARN would count as
        // two destinations, and their messages would be ordered independently.
        let Some(address) = Address::parse(&self.destination) else {
            let destination = self.destination;
            return Err(PublishError::Destination { destination });
        };
        let is_ordered = address.is_fifo();
        let group = self.group.filter(|group| !group.is_empty());
        if is_ordered && group.is_none() {
            let destination = self.destination;
            return Err(PublishError::NoGroup { destination });
        }
        if !group.as_deref().is_none_or(facts::is_id) {
            return Err(PublishError::Group);
        }
        let supports_delay = address.is_queue && !is_ordered;
        if self.delay > DELAY_MAX || !self.delay.is_zero() && !supports_delay {
            return Err(PublishError::Delay { delay: self.delay });
        }
        let is_valid = |(name, value): (&String, &Value)| {
            let has_value =
                value.is_number() || value.as_str().is_some_and(|text| !text.is_empty());
            has_value && facts::is_attribute_name(name) && name != OUTBOX_ID_ATTRIBUTE
        };
        // One attribute is reserved for the message's id.
        if self.attributes.len() >= ATTRIBUTES_MAX || !self.attributes.iter().all(is_valid) {
            return Err(PublishError::Attributes);
        }
        let body = self.body.map_err(PublishError::Body)?;
        let attributes = Value::Object(self.attributes.clone()).to_string();
        let size = estimated_size(&body, &attributes);
        let max = self.size_max.unwrap_or_else(|| address.bytes_max());
        if body.is_empty() || size > max {
            return Err(PublishError::Size { size, max });
        }
        #[cfg(feature = "otel")]
        let attributes = with_traceparent(self.attributes)
            .filter(|traced| estimated_size(&body, traced) <= max)
            .unwrap_or(attributes);
        Ok(OutboxRow {
            id: String::new(),
            destination: address.arn(),
            group_id: group,
            is_ordered,
            body,
            attributes,
            delay_seconds: i32::try_from(self.delay.as_secs()).unwrap_or(i32::MAX),
            trace,
        })
    }
}

/// Returns the attributes as JSON, with the active span as `traceparent` unless they have one.
/// Returns `None` if no span is active, or if there would be too many attributes.
#[cfg(feature = "otel")]
fn with_traceparent(mut attributes: Map<String, Value>) -> Option<String> {
    use opentelemetry::{Context, trace::TraceContextExt as _};
    use tracing_opentelemetry::OpenTelemetrySpanExt as _;

    // A `tracing` span is OpenTelemetry's current span too, unless context activation is disabled.
    let contexts = [Context::current(), tracing::Span::current().context()];
    let spans = contexts.map(|context| context.span().span_context().clone());
    let span = spans.iter().find(|span| span.is_valid())?;
    let flags = u8::from(span.is_sampled());
    let header = format!("00-{}-{}-{flags:02x}", span.trace_id(), span.span_id());
    attributes.entry("traceparent").or_insert(header.into());
    (attributes.len() < ATTRIBUTES_MAX).then(|| Value::Object(attributes).to_string())
}

/// Replaces NUL characters with U+FFFD. They can occur in customers' data, and must not make the
/// handler fail.
fn without_nul(text: String) -> String {
    match text.contains('\0') {
        true => text.replace('\0', "\u{FFFD}"),
        false => text,
    }
}

/// Returns an upper bound for a message's size as SQS counts it. Besides the body, SQS counts the
/// name, type and value of each attribute, including `inbox-id`.
fn estimated_size(body: &str, attributes: &str) -> usize {
    const TYPE_NAMES_BYTES: usize = ATTRIBUTES_MAX * "String".len();
    const ID_ATTRIBUTE_BYTES: usize = OUTBOX_ID_ATTRIBUTE.len() + 36;
    body.len() + attributes.len() + TYPE_NAMES_BYTES + ID_ATTRIBUTE_BYTES
}
