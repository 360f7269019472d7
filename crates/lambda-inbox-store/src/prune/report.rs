//! The result of a prune, which is logged, published as metrics and returned as JSON.

use serde::{Deserialize, Serialize};

/// The result of a prune. After a dry run, it describes what a real run would delete.
// The fields with defaults are missing from the reports of the Node and Python prunes, which
// `inboxctl` also parses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PruneReport {
    /// Whether the run finished without stopping early. If not, the next run continues the work.
    /// In Node and Python, this is also false while `inbox_by_time` has keys of these consumers.
    pub finished: bool,
    /// The reason why the run stopped early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped: Option<Stopped>,
    /// Whether this was a dry run, which changes nothing.
    pub dry_run: bool,
    /// The number of rows deleted, including those in dropped partitions.
    pub rows: u64,
    /// The number of transactions that deleted rows. A dropped partition counts as one.
    #[serde(default)]
    pub batches: u64,
    /// The duration of the run.
    #[serde(default)]
    pub seconds: f64,
    /// The age of the oldest key left in the keyed table, among the pruned consumers. It is counted
    /// from when the message was processed. Node and Python also include `inbox_by_time`.
    pub oldest_seconds: Option<f64>,
    /// The number of rows that remain in the key tables, estimated from the last ANALYZE.
    #[serde(default)]
    pub rows_left: i64,
    /// The result for each consumer in the keyed table.
    #[serde(default)]
    pub consumers: Vec<ConsumerPruned>,
    /// The consumers that have keys in the keyed table but were not pruned, because
    /// [`Retention::only`](crate::Retention::only) excludes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_consumers: Vec<String>,
    /// A warning that [`Retention::only`](crate::Retention::only) probably has the wrong consumer
    /// name. For example, the database has no record of that name, but has an active consumer that
    /// no prune covers.
    #[serde(skip_serializing)]
    pub wrong_name: Option<String>,
    /// All warnings about the settings, including `wrong_name`.
    #[serde(default, skip_serializing)]
    pub warnings: Vec<String>,
    /// The result for the time-ordered table, if it exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_ordered: Option<TimeOrderedPruned>,
    /// The result for the failure log, or `None` if there was no time for the statistics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<TablePruned>,
    /// The result for the outbox's sent and skipped messages, or `None` if there was no time for
    /// the statistics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outbox: Option<TablePruned>,
    /// The pruned consumers' backlog in `inbox_parked`. If `wrong_name` is set, it also includes
    /// the consumers that the warning is about. This is `None` if it could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<ParkedBacklog>,
    /// The age of the oldest open transaction that holds back vacuum in this database. Transactions
    /// that the role cannot see are ignored. An age of hours suggests a forgotten transaction.
    pub oldest_transaction_seconds: Option<f64>,
}

impl PruneReport {
    /// Adds the work on the time-ordered table's partitions, which the SQL functions don't see.
    pub(super) fn add_partitions(&mut self, pruned: TimeOrderedPruned, stopped: Option<Stopped>) {
        self.rows += pruned.rows;
        self.batches += pruned.dropped.len() as u64;
        self.stopped = stopped.or(self.stopped);
        self.finished = self.stopped.is_none();
        let oldest_seconds = self
            .time_ordered
            .take()
            .and_then(|table| table.oldest_seconds);
        self.time_ordered = Some(TimeOrderedPruned {
            oldest_seconds,
            ..pruned
        });
    }
}

/// The reason why a prune stopped early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stopped {
    /// There was not enough time left before the deadline.
    Deadline,
    /// Another run held the prune's lock.
    AnotherRunner,
    /// Another transaction held a lock on a table, or was using a partition.
    Locked,
}

/// The result for one consumer's keys in the keyed table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConsumerPruned {
    /// The consumer's name.
    pub consumer: String,
    /// The consumer's retention, including the grace period.
    pub kept_seconds: f64,
    /// The number of keys deleted.
    pub rows: u64,
    /// The age of the consumer's oldest remaining key, or `None` if no key remains.
    pub oldest_seconds: Option<f64>,
}

/// The result for the failure log or the outbox.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TablePruned {
    /// The number of rows deleted.
    #[serde(default)]
    pub rows: u64,
    /// The age of the oldest remaining row, or `None` if no row remains.
    pub oldest_seconds: Option<f64>,
}

/// The stream and broker records in `inbox_parked`, which have not been processed yet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedBacklog {
    /// The number of parked records, counting at most 1,000 for each consumer.
    pub parked: u64,
    /// How long ago the oldest record first failed, or 0 if there is none. This covers the records
    /// that are still being retried (status `failing`, `stored` or `due`), and not the parked ones.
    pub oldest_seconds: f64,
}

/// The result for the time-ordered table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TimeOrderedPruned {
    /// The number of keys in the dropped partitions.
    pub rows: u64,
    /// The age of the oldest remaining key, counted from when its message was sent. This is `None`
    /// if none of the table's 100 oldest keys belongs to a pruned consumer.
    pub oldest_seconds: Option<f64>,
    /// The names of the partitions that were created.
    pub created: Vec<String>,
    /// The partitions that were dropped.
    pub dropped: Vec<PartitionPruned>,
    /// The expired partitions that still contain a key that must be kept, because the message was
    /// processed late, the consumer has a longer retention or is not covered by this prune, or a
    /// row of `inbox_parked` refers to the key.
    pub kept: Vec<String>,
    /// The expired partitions that were left for the next run, because another transaction was
    /// using them or a statement timed out.
    pub in_use: Vec<String>,
}

/// A dropped partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartitionPruned {
    /// The partition's name, without the schema.
    pub name: String,
    /// The number of keys that the partition contained.
    pub rows: u64,
}
