//! If a partition is missing, claims fail. If DDL waits for a lock, every claim waits behind it. So we create
//! partitions days ahead, each in its own short transaction. Before we drop partitions, we detach them without a lock
//! that blocks claims.
//!
//! There is no default partition. If it had taken in rows, we could not create the partition that they belong to. And
//! no partition can be detached concurrently if there is a default one.

mod ahead;
mod existing;
mod reopen;

pub(crate) use ahead::{attach_sql, create_ahead, days_covered_sql};
pub(crate) use existing::{Partition, State, partitions};
pub use reopen::{ReopenError, reopen_day};

use crate::tables::ddl::{ANYBODY, fix};
use lambda_inbox_connect::sqlstate;

/// The same storage settings as the keyed table.
const STORAGE: &str = "WITH (autovacuum_vacuum_scale_factor = 0.02, \
     autovacuum_vacuum_insert_scale_factor = 0.05, autovacuum_analyze_scale_factor = 0.02)";

/// How many days ahead of today partitions are created. Maintenance may fail for so long before claims fail.
pub const DAYS_AHEAD: u32 = 7;

/// How many days back partitions are created. SQS keeps a message for 14 days at most. They can begin in the middle of
/// a day, so we add one. No partition younger than this is ever dropped, because a message that SQS may still deliver
/// needs it.
///
/// Source: Amazon SQS Developer Guide, "Amazon SQS message quotas" (message retention).
pub const DAYS_BACK: u32 = 15;

/// Partitions could not be listed, created or dropped.
#[derive(thiserror::Error)]
#[error("could not {action}{}", remedy(source))]
pub struct PartitionsError {
    action: &'static str,
    source: sqlx::Error,
}

lambda_inbox_connect::debug_is_text!(PartitionsError);

const MAY_NOT: &str = "; the role must own the time-ordered table and its partitions, and have CREATE on \
     the schema (`inboxctl doctor` prints the statements)";

fn remedy(error: &sqlx::Error) -> String {
    match sqlstate(error).as_deref() {
        Some("42501") => MAY_NOT.to_owned(),
        _ => fix(error, ANYBODY),
    }
}

impl PartitionsError {
    pub(crate) fn to(action: &'static str) -> impl FnOnce(sqlx::Error) -> Self {
        move |source| Self { action, source }
    }

    /// Whether a lock or the time was the problem, so that a retry may work.
    pub(crate) fn is_wait(&self) -> bool {
        is_wait(&self.source)
    }
}

/// Whether the error is a lock timeout, a deadlock or a statement timeout. A retry may work.
pub(crate) fn is_wait(error: &sqlx::Error) -> bool {
    let code = sqlstate(error);
    matches!(code.as_deref(), Some("55P03" | "40P01" | "57014"))
}
