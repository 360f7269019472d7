//! The errors that fail a whole invocation. The failure of a single record is an
//! [`Outcome`](crate::Outcome) instead.

use lambda_inbox_connect::chain;
use lambda_inbox_store::Consumer;
use lambda_runtime::Diagnostic;

/// A boxed error of any kind.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// An error that fails the whole invocation, so that Lambda retries the entire batch. Messages that
/// had already committed are skipped as duplicates when they are redelivered.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum InboxError {
    /// The event is malformed, or comes from an event source that this inbox does not support.
    #[error(
        "consumer {consumer} expects an SQS event, or a Kinesis, DynamoDB Streams, Kafka or \
         Amazon MQ event, from an event source mapping"
    )]
    Event {
        /// The consumer.
        consumer: Consumer,
        /// What is wrong with the event.
        source: EventError,
    },
    /// The database could not be used, and no message can be acknowledged.
    #[error(
        "consumer {consumer}: the inbox's database cannot be used, so the whole batch will be \
         redelivered (this uses up one receive per message, so disable the event source mapping \
         during a long outage)"
    )]
    Outage {
        /// The consumer.
        consumer: Consumer,
        /// What the database or the network reported.
        source: Outage,
    },
    /// A bulk handler received messages from a FIFO queue, whose order it cannot preserve.
    #[error(
        "consumer {consumer}: a bulk handler cannot preserve the order of a FIFO queue; use a \
         single-message handler"
    )]
    Fifo {
        /// The consumer.
        consumer: Consumer,
    },
    /// Some records have no `messageId`, so they cannot be reported as individual failures.
    #[error(
        "consumer {consumer}: {count} record(s) have no messageId, so they can only be retried by failing the invocation; the records \
         that committed will be skipped as duplicates"
    )]
    Unidentified {
        /// The consumer.
        consumer: Consumer,
        /// The number of such records.
        count: usize,
    },
    /// Some records were not processed, and their event source can only retry the whole batch.
    #[error(
        "consumer {consumer}: {count} record(s) are not done, so the whole batch comes again \
         (finished records will be skipped as duplicates, and records that keep failing will be \
         parked); the first is {message_id}: {reason}"
    )]
    #[non_exhaustive]
    Incomplete {
        /// The consumer.
        consumer: Consumer,
        /// The number of unprocessed records.
        count: usize,
        /// The id of the first unprocessed record.
        message_id: String,
        /// The reason why that record was not processed.
        reason: String,
    },
    /// The function was invoked to reprocess parked records (stream or broker records that were set
    /// aside in a table), but the event does not say from which source. Its `source` field is
    /// malformed, or is missing although several sources have records waiting.
    #[error(
        "consumer {consumer}: nothing was processed, because the event does not specify one of \
         the sources whose records wait: {}; name one, as in \
         {{\"lambdaInbox\": \"parked\", \"source\": \"SOURCE\"}}",
        sources.join(", ")
    )]
    #[non_exhaustive]
    NoSource {
        /// The consumer.
        consumer: Consumer,
        /// The sources that have `stored` or `due` records, such as `kinesis:orders`.
        sources: Vec<String>,
    },
}

/// The reason why the database was unavailable. It is a string because several records can share
/// one cause.
#[derive(Clone, thiserror::Error)]
#[error("{0}")]
pub struct Outage(pub(crate) String);

lambda_inbox_connect::debug_is_text!(InboxError, Outage);

impl From<InboxError> for Diagnostic {
    fn from(error: InboxError) -> Self {
        let error_type = match &error {
            InboxError::Event { .. } => "LambdaInbox.NotAnSqsEvent",
            InboxError::Outage { .. } => "LambdaInbox.DatabaseOutage",
            InboxError::Fifo { .. } => "LambdaInbox.FifoNeedsSingleMessages",
            InboxError::Unidentified { .. } => "LambdaInbox.RecordWithoutMessageId",
            InboxError::Incomplete { .. } => "LambdaInbox.Incomplete",
            InboxError::NoSource { .. } => "LambdaInbox.NoSource",
        };
        Self {
            error_type: error_type.to_owned(),
            error_message: chain(&error),
        }
    }
}

/// The reason why an invocation's event cannot be processed.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EventError {
    /// The event is a string, a number, a list or null.
    #[error(
        "the event is not a JSON object; if it is a list from EventBridge Pipes, replace the pipe with an event source mapping"
    )]
    NotAnObject,
    /// `Records` is not a list.
    #[error("the event's \"Records\" is not a list")]
    RecordsNotAList,
    /// The event has `records` instead of `Records`, a common mistake in handwritten test events.
    #[error("the event has \"records\" where SQS sends \"Records\", with a capital R")]
    LowerCaseRecords,
    /// The event has no `Records`.
    #[error("the event is {what}")]
    Unrecognised {
        /// What kind of event it appears to be.
        what: &'static str,
    },
    /// The records are from another service.
    #[error("the event's records are from {}", printable(.event_source))]
    OtherSource {
        /// Their `eventSource`.
        event_source: String,
    },
    /// The event lacks a field that AWS always sends for its source.
    #[error("the event is from {event_source}, but lacks {field}")]
    Lacks {
        /// Its `eventSource`.
        event_source: String,
        /// The field.
        field: &'static str,
    },
    /// The event source mapping uses a tumbling window, which is not supported.
    #[error(
        "the event source mapping uses a tumbling window, which the inbox does not support; set \
         TumblingWindowInSeconds to 0"
    )]
    Window,
    /// The time-ordered layout requires a timestamp set by AWS, which this source does not provide.
    #[error(
        "the time-ordered layout does not support Kafka, RabbitMQ or ActiveMQ, because their \
         timestamps are set by the producer; set LAMBDA_INBOX_LAYOUT to keyed"
    )]
    Layout,
    /// The event is from a stream or a broker, which the Redis inbox does not support.
    #[cfg(feature = "redis")]
    #[error(
        "an inbox on Redis reads SQS only, because it cannot park a record that keeps failing; use Postgres for this source"
    )]
    Redis,
    /// The event is from a stream or a broker, which the DynamoDB inbox does not support.
    #[cfg(feature = "dynamodb")]
    #[error(
        "the event is from {from}, but an inbox on DynamoDB reads SQS only, because it cannot park a record that keeps failing; \
         send the records to a queue, or use Postgres for this source"
    )]
    DynamoDb {
        /// The source's name.
        from: &'static str,
    },
}

lambda_inbox_connect::debug_is_text!(EventError);

/// Truncates an event source name for an error message, and removes characters that could break a
/// log line.
fn printable(source: &str) -> String {
    source
        .chars()
        .filter(|character| character.is_ascii_graphic())
        .take(40)
        .collect()
}
