//! Creates and lists the daily partitions of the time-ordered table.
//!
//! A claim fails if its partition is missing, and every claim queues behind DDL that waits for an
//! exclusive lock on the table. So partitions are created days ahead, each in its own short
//! transaction, and the prune detaches a partition concurrently before dropping it.
//!
//! There is no default partition. Once a row had landed in it, the partition for that row's day
//! could no longer be created. Postgres also does not support DETACH CONCURRENTLY on a table with a
//! default partition.

mod existing;
mod reopen;
mod upcoming;

pub(crate) use existing::{Partition, State, list_partitions};
pub use reopen::{ReopenError, reopen_day};
pub(crate) use upcoming::{attach_sql, create_missing_partitions, days_covered_sql};

use crate::tables::ddl::{HELD_BY_MIGRATION_OR_TRANSACTION, fix_hint};
use lambda_inbox_connect::sqlstate;

/// The storage parameters of a partition, which are the same as the keyed table's.
const STORAGE_PARAMETERS: &str = "WITH (autovacuum_vacuum_scale_factor = 0.02, \
     autovacuum_vacuum_insert_scale_factor = 0.05, autovacuum_analyze_scale_factor = 0.02)";

/// Partitions are created this many days ahead. Claims start to fail if partition maintenance is
/// down for longer than this.
pub const DAYS_AHEAD: u32 = 7;

/// Partitions are created this many days into the past. SQS keeps a message for at most 14 days,
/// and one day is added because that period can begin in the middle of a day. Partitions in this
/// range are never dropped, because SQS may still deliver a message that needs them.
///
/// Source: Amazon SQS Developer Guide, "Amazon SQS message quotas" (message retention).
pub const DAYS_BACK: u32 = 15;

/// Partitions could not be listed, created or dropped.
#[derive(thiserror::Error)]
#[error("could not {action}{}", partition_fix_hint(source))]
pub struct PartitionsError {
    action: &'static str,
    source: sqlx::Error,
}

lambda_inbox_connect::debug_is_text!(PartitionsError);

const PRIVILEGE_HINT: &str = "; the role must own the time-ordered table and its partitions, and have CREATE on \
     the schema (`inboxctl doctor` prints the statements)";

/// Returns advice on how to fix the error, to be appended to its message.
fn partition_fix_hint(error: &sqlx::Error) -> String {
    match sqlstate(error).as_deref() {
        Some("42501") => PRIVILEGE_HINT.to_owned(),
        _ => fix_hint(error, HELD_BY_MIGRATION_OR_TRANSACTION),
    }
}

impl PartitionsError {
    /// Returns a function for `map_err` that wraps a database error as "could not `action`".
    pub(crate) fn for_action(action: &'static str) -> impl FnOnce(sqlx::Error) -> Self {
        move |source| Self { action, source }
    }

    /// Returns whether the cause is a timeout or a deadlock, so that a retry may succeed.
    pub(crate) fn is_timeout_or_deadlock(&self) -> bool {
        is_timeout_or_deadlock(&self.source)
    }
}

/// Returns whether the error is a lock timeout, a deadlock or a statement timeout, so that a retry
/// may succeed.
pub(crate) fn is_timeout_or_deadlock(error: &sqlx::Error) -> bool {
    let code = sqlstate(error);
    matches!(code.as_deref(), Some("55P03" | "40P01" | "57014"))
}
