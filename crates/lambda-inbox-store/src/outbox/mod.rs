//! The outbox table. A handler inserts outgoing messages in the same transaction as its other
//! changes, and they are sent after that transaction commits.

mod decide;
mod due;
mod message;
mod note;
mod publish;
mod waiting;

pub use decide::{Decision, decide};
pub use due::{Due, Group, Search, due};
pub use message::{Attribute, DueMessage};
pub use note::{SendResult, note};
pub use publish::{publish, publish_again, publish_lasting};
pub use waiting::{Backlog, Found, Unsent, backlog, find_unsent, unsent};
pub(crate) use waiting::{oldest_published_at_sql, oldest_unsent_sql, unsent_with_limits};

/// Planner settings that make a query read the index that matches its ORDER BY.
///
/// When an outage creates a sudden backlog, the table's statistics still show no waiting messages,
/// so even a plan that reads the whole backlog looks cheap. Each query therefore has an ORDER BY
/// that matches the index it needs, and these settings rule out other plans. JIT is disabled too,
/// because the settings inflate the estimated costs enough to trigger it.
const FORCE_INDEX_SCAN: &str = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; \
     SET LOCAL enable_incremental_sort = off; SET LOCAL jit = off";

/// The SET clause that resets a row, so that it is sent again.
const RESET_TO_WAITING: &str =
    "status = 'waiting', due_at = now(), refusals = 0, error = NULL, done_at = NULL";

/// An outgoing message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxRow {
    /// The row's id, which is a UUID. It is also the id that the receiver sees, unless `attributes`
    /// contains an `inbox-id`.
    pub id: String,
    /// The ARN of a queue or a topic.
    pub destination: String,
    /// The message group id. On a standard queue, it identifies the tenant for SQS fair queues.
    pub group_id: Option<String>,
    /// Whether the destination preserves the order within each group.
    pub is_ordered: bool,
    /// The message body.
    pub body: String,
    /// The message attributes, as a JSON object of strings and numbers.
    pub attributes: String,
    /// How long SQS delays the message's delivery (`DelaySeconds`).
    pub delay_seconds: i32,
    /// The X-Ray trace header.
    pub trace: Option<String>,
}
