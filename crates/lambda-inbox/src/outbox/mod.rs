//! A transactional outbox, which sends messages to other services if and only if the handler's
//! transaction commits.
//!
//! A handler that calls SQS directly may send a message and then fail, so the receiver is told
//! about something that never happened. To prevent this, [`publish`] stores the message in the
//! handler's transaction. The message is sent after the COMMIT, and is resent if its delivery
//! cannot be confirmed. Each message has a unique id, which the receiver's inbox uses to detect
//! duplicates.
//!
//! ```
//! use lambda_inbox::{HandlerError, Message, outbox::{self, Outgoing}, sqlx::{self, PgConnection}};
//!
//! #[derive(serde::Deserialize)]
//! struct Order { id: i64 }
//!
//! async fn ship(
//!     order: &Message<Order>,
//!     connection: &mut PgConnection,
//! ) -> Result<(), HandlerError> {
//!     let shipped = sqlx::query("UPDATE orders SET state = 'shipped' WHERE id = $1")
//!         .bind(order.body.id)
//!         .execute(&mut *connection)
//!         .await?;
//!     if shipped.rows_affected() == 0 {
//!         return Err(HandlerError::retry("the order does not exist"));
//!     }
//!     let invoice = serde_json::json!({ "order": order.body.id });
//!     let invoice = Outgoing::json("arn:aws:sqs:eu-central-1:111122223333:invoices", &invoice);
//!     outbox::publish(connection, invoice).await?;
//!     Ok(())
//! }
//! ```
//!
//! Use [`OutboxIds::Lasting`](crate::OutboxIds::Lasting) for a new consumer. The receiver then also
//! detects messages that a handler publishes again after a database restore, no matter how much
//! time has passed.
//!
//! **Nothing is sent until you set up a relay.** In a generated project, list the destinations in
//! the deployment, and the prune function then runs the relay every minute (see "Who sends?" in
//! `docs/guide/outbox.md`). You can also call `relay` yourself. If `InboxBuilder::send_outbox` is
//! enabled, the consumer sends its messages before it returns, and the relay only sends those that
//! remain. Both need the `sqs` feature. An application that polls its queue outside of Lambda sends
//! all messages itself.

mod dated;
#[cfg(feature = "sqs")]
mod pages;
#[cfg(feature = "sqs")]
mod relay;
mod scope;
#[cfg(feature = "sqs")]
mod send;

#[cfg(feature = "sqs")]
pub use relay::{RelayError, Relayed, relay, relay_to};

#[cfg(feature = "sqs")]
pub(crate) use relay::send_all;
pub(crate) use scope::{Published, Scope, with_trace};

use crate::address::Address;
use crate::error::BoxError;
use crate::handler::RetryAdvice;
use crate::handler::message::Message;
use crate::key::OUTBOX_ID_ATTRIBUTE;
use lambda_inbox_connect::facts::{self, ATTRIBUTES_MAX, DELAY_MAX, MESSAGE_BYTES_MAX};
use lambda_inbox_connect::sqlstate;
use lambda_inbox_store::outbox::{
    OutboxRow, publish as insert_row, publish_again, publish_lasting,
};
use scope::{NextId, Origin};
use serde::Serialize;
use serde_json::{Map, Value};
use sqlx::PgConnection;
use std::time::Duration;
use uuid::Uuid;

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
    cause: Option<Origin>,
    needs_fresh_id: bool,
    /// The destination's size limit, if it differs from AWS's default.
    size_max: Option<usize>,
}

impl Outgoing {
    /// Creates a message whose body is this value, serialized as JSON. `to` is the URL or ARN of a
    /// queue, or the ARN of an SNS topic.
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
    /// `SERIALIZABLE` transaction locks the group from [`publish`] until it ends, so publish as
    /// late as possible in such a transaction.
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
    /// KiB. [`publish`] rejects a larger message, because it could never be sent.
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
    fn into_row(self, trace: Option<String>) -> Result<OutboxRow, PublishError> {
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
            refusals: 0,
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

/// Stores a message in the transaction that is open on `connection`, to be sent if and only if that
/// transaction commits. Outside of a transaction, the message is stored immediately. Returns the
/// message's id, which the receiver sees in the `inbox-id` attribute.
///
/// If you call this outside of a handler, the role needs a consumer's privileges, the tables must
/// be in the schema set by `LAMBDA_INBOX_SCHEMA`, and the message is sent by the next scheduled
/// relay run. In a test, check the result with `SELECT destination, body FROM lambda_inbox.outbox`.
///
/// The X-Ray trace header is forwarded to queues, but not to topics. Lambda uses it to stop a
/// recursive loop after about 16 invocations, but may miss a loop whose batches have several
/// messages.
///
/// With the `otel` feature, the active span is added as the attribute `traceparent`, unless you set
/// that attribute or the message has no room for it. It does not affect the message's id.
///
/// Control characters are accepted, so that a customer's data cannot make your transaction fail.
/// SQS rejects such a message later, and it is then parked (set aside for an operator).
///
/// # Message ids
/// If a handler runs again because its database was restored or the incoming message's key was
/// deleted, the outgoing message gets the same id as before. By default, the id is stable only for
/// a limited time. [`OutboxIds`](crate::OutboxIds) describes that limit and how the id is derived.
/// The id depends on a counter of the messages that the handler has published to the same
/// destination, including any that a nested transaction has rolled back.
///
/// The id is random if you publish outside of a handler, on another connection, with
/// [`Outgoing::fresh_id`], or in a bulk handler without [`Outgoing::caused_by`]. However, with
/// `OutboxIds::Dated`, if a bulk transaction covers only one incoming message (not counting
/// duplicates), the id is derived from that message even without `caused_by`.
///
/// # Errors
/// Returns a [`PublishError`] if the message was not stored. In a handler, propagate it with `?`.
pub async fn publish(
    connection: &mut PgConnection,
    message: Outgoing,
) -> Result<Uuid, PublishError> {
    let scope = Scope::current();
    let cause = message.cause.clone();
    let needs_fresh_id = message.needs_fresh_id;
    let mut row = message.into_row(scope.trace())?;
    let next_id = match needs_fresh_id {
        true => None,
        false => scope.next_id(connection, cause, &row.destination),
    };
    let next_id = next_id.unwrap_or_else(|| NextId::Known(Uuid::now_v7()));
    let stored = store_or_resend(connection, &scope, next_id, &mut row).await;
    let id = stored.map_err(|error| match sqlstate(&error).as_deref() {
        Some("55P03") => PublishError::GroupInUse {
            advice: Box::new(RetryAdvice::AtOnce),
        },
        _ => PublishError::Database(error),
    })?;
    scope.record_published(row.id);
    Ok(id)
}

/// Stores the row and sets its id. Returns the message's id, which the receiver sees.
///
/// If the handler runs again because the incoming message's key was deleted, the row from its first
/// run may still exist. A row with the same content is reused, and is queued again if it was
/// already sent. If the content differs, a second row is stored under a new row id but with the
/// same message id, so that the receiving inbox reports a mismatch instead of processing both.
async fn store_or_resend(
    connection: &mut PgConnection,
    scope: &Scope,
    next_id: NextId,
    row: &mut OutboxRow,
) -> Result<Uuid, sqlx::Error> {
    let schema = scope.schema();
    let may_prepare = scope.may_prepare();
    let (message_id, is_stored) = match next_id {
        NextId::Known(id) => {
            row.id = id.to_string();
            (id, insert_row(connection, schema, row, may_prepare).await?)
        }
        NextId::Lasting(cause, number) => {
            publish_lasting(connection, schema, row, &cause, number, may_prepare).await?
        }
    };
    row.id = message_id.to_string();
    if is_stored || publish_again(connection, schema, row).await? {
        return Ok(message_id);
    }
    row.id = Uuid::now_v7().to_string();
    let mut attributes: Map<String, Value> =
        serde_json::from_str(&row.attributes).unwrap_or_default();
    attributes.insert(
        OUTBOX_ID_ATTRIBUTE.to_owned(),
        message_id.to_string().into(),
    );
    row.attributes = Value::Object(attributes).to_string();
    insert_row(connection, schema, row, may_prepare).await?;
    Ok(message_id)
}

/// The error that [`publish`] returns if the message was not stored.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The destination is neither a queue nor a topic.
    #[error(
        "{destination:?} is no destination: write the URL or the ARN of an SQS queue, or the ARN of an SNS topic (a URL \
         without a region in it needs AWS_REGION)"
    )]
    Destination {
        /// The invalid destination.
        destination: String,
    },
    /// The destination is a FIFO queue or topic, but the message has no group.
    #[error("{destination} is a FIFO queue or topic, so set a message group: .group(order_id)")]
    NoGroup {
        /// The queue or topic.
        destination: String,
    },
    /// The group is not a valid SQS message group id.
    #[error(
        "the name of a group must be at most 128 ASCII letters, digits or punctuation marks, with \
         no blanks"
    )]
    Group,
    /// The body is empty, or the message is too large for its destination.
    #[error(
        "the message is empty or too large ({size} bytes with attributes); there must be a body, \
         and at most {max} bytes in all: store large content in S3 and send its location, or set \
         .maximum_message_size(bytes) if the destination allows more"
    )]
    Size {
        /// The size of the message, in bytes.
        size: usize,
        /// The destination's limit, in bytes.
        max: usize,
    },
    /// Another transaction has published to the same group and did not finish in time. In a
    /// handler, the incoming message is retried.
    ///
    /// This happens only in a serializable transaction, or if the tables have not been migrated.
    #[error(
        "another transaction that publishes to the same group has not ended within the \
         lock_timeout: run the migrate function, and if the transaction is serializable, \
         publish as late as possible"
    )]
    GroupInUse {
        /// Tells the inbox to retry the incoming message.
        #[source]
        advice: BoxError,
    },
    /// The delay is too long, or the destination does not support delays.
    #[error(
        "a delay of {delay:?} is not supported: standard queues allow 15 minutes at most, and \
         topics and FIFO queues allow none"
    )]
    Delay {
        /// The requested delay.
        delay: Duration,
    },
    /// The attributes are not valid for SQS.
    #[error(
        "invalid message attributes: valid attributes are texts (not empty) or numbers; at most \
         nine are allowed besides inbox-id, which the outbox adds; a name has up to 256 letters, \
         digits, _, - and periods, with no leading, trailing or consecutive periods, and no AWS. \
         or Amazon. prefix"
    )]
    Attributes,
    /// The body could not be serialized as JSON.
    #[error("the body cannot be written as JSON: {0}")]
    Body(String),
    /// The statement failed.
    #[error(
        "the message was not stored in the outbox; if its table or a function is missing, or the \
         role lacks privileges on them, run the migrate function"
    )]
    Database(#[source] sqlx::Error),
}

lambda_inbox_connect::debug_is_text!(PublishError);
