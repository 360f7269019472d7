//! The reasons why a message cannot be published.

use crate::error::BoxError;
use std::time::Duration;

/// The error that [`publish`](super::publish()) returns if the message was not stored.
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
    /// This happens only in a serializable transaction, or if the trigger `outbox_place` is missing.
    #[error(
        "another transaction that publishes to the same group has not ended within the \
         lock_timeout: if the transaction is serializable, publish as late as possible, and \
         otherwise run the migrate function, which restores a missing trigger"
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
    /// The current role lacks a privilege. It needs USAGE on the inbox's schema, INSERT on the table
    /// `outbox`, and for a FIFO destination, USAGE on the sequence `outbox_position`.
    #[error(
        "the message was not stored in the outbox: grant the current role USAGE on the inbox's \
         schema, INSERT on its table outbox and USAGE on its sequence outbox_position"
    )]
    Privilege(#[source] sqlx::Error),
    /// The statement failed.
    #[error(
        "the message was not stored in the outbox; if its table or a function is missing, run the \
         migrate function"
    )]
    Database(#[source] sqlx::Error),
}

lambda_inbox_connect::debug_is_text!(PublishError);
