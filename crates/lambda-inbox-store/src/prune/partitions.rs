//! Drops a partition of the time-ordered table once all its keys have expired. This deletes
//! millions of keys while writing only a few catalog rows to the WAL.
//!
//! DROP and a plain DETACH need a lock that blocks claims, even while the statement is still
//! waiting for that lock. DETACH CONCURRENTLY takes no such lock, and waits for running
//! transactions instead. So a partition is first detached concurrently. No claim uses it after
//! that, so dropping it blocks nothing.
//!
//! Source: PostgreSQL documentation, ALTER TABLE, "DETACH PARTITION".

use super::report::{PartitionPruned, Stopped, TimeOrderedPruned};
use super::retention::KeptSeconds;
use crate::schema::{Schema, time_ordered_table};
use crate::sql::{INDEX_ORDER_SETTINGS, execute, milliseconds};
use crate::tables::ddl::{
    self, LOCK_TIMEOUT, Timeouts, commit_or_roll_back, retry_delays, run_or_roll_back,
};
use crate::tables::partitions::{
    Partition, PartitionsError, State, attach_sql, create_missing_partitions,
    is_timeout_or_deadlock, list_partitions,
};
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, FromRow, PgConnection};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The lowest `statement_timeout` that is set for the session. A shorter timeout could cancel the
/// RESET that is meant to remove it, and would then stay in effect.
const SESSION_TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// Maintains the partitions during one run of the prune.
pub(super) struct PartitionPruner<'a> {
    pub(super) connection: &'a mut PgConnection,
    pub(super) schema: &'a Schema,
    pub(super) kept_seconds: &'a KeptSeconds,
    pub(super) dry_run: bool,
    pub(super) until: Instant,
}

/// The result of trying to drop a partition.
enum DropResult {
    /// The partition was dropped, or would have been in a dry run. The value is its row count.
    Dropped(i64),
    /// The partition still contains a key that must be kept.
    Kept,
    /// An interrupted run had left the partition detached. It has not expired, so it was attached
    /// again.
    Reattached,
}

/// Returns whether the error suggests that the partition is in use. Either a statement timed out or
/// deadlocked, or another run has already detached (55000) or dropped (42P01) the partition.
fn is_in_use(error: &sqlx::Error) -> bool {
    let code = lambda_inbox_connect::sqlstate(error);
    is_timeout_or_deadlock(error) || matches!(code.as_deref(), Some("55000" | "42P01"))
}

impl PartitionPruner<'_> {
    /// Creates the upcoming partitions and drops the expired ones, oldest first. Also handles
    /// partitions that an interrupted run left detached or half detached ("detach pending" in
    /// Postgres). A dry run changes nothing. The result includes the reason if expired partitions
    /// were left for the next run.
    ///
    /// A partition can only be dropped as a whole, so a consumer's expired keys remain until all
    /// other keys in the partition have expired too. This uses more space, but never deletes a key
    /// early.
    pub(super) async fn maintain_partitions(
        mut self,
    ) -> Result<(TimeOrderedPruned, Option<Stopped>), PartitionsError> {
        let dry_run = self.dry_run;
        let mut stopped = None;
        let mut pruned = TimeOrderedPruned::default();
        if !dry_run {
            pruned.created = create_missing_partitions(self.connection, self.schema).await?;
        }
        let found = self.find_partitions().await;
        for partition in found.map_err(PartitionsError::for_action("list the partitions"))? {
            if partition.state == State::Attached && !partition.is_expired
                || dry_run && partition.state != State::Attached
            {
                continue;
            }
            if self.time_left().is_zero() {
                stopped = Some(Stopped::Deadline);
                break;
            }
            match self.try_drop(&partition).await {
                Ok(DropResult::Dropped(rows)) => pruned.dropped.push(PartitionPruned {
                    name: partition.name,
                    rows: rows.unsigned_abs(),
                }),
                Ok(DropResult::Kept) => pruned.kept.push(partition.name),
                Ok(DropResult::Reattached) => {}
                Err(error) if is_in_use(&error) => pruned.in_use.push(partition.name),
                Err(error) => {
                    return Err(PartitionsError::for_action("drop old partitions")(error));
                }
            }
        }
        if !pruned.in_use.is_empty() {
            stopped.get_or_insert(Stopped::Locked);
        }
        pruned.rows = pruned.dropped.iter().map(|partition| partition.rows).sum();
        Ok((pruned, stopped))
    }

    /// Detaches and drops a partition, unless it contains a key that must be kept.
    async fn try_drop(&mut self, partition: &Partition) -> sqlx::Result<DropResult> {
        match partition.state {
            State::Attached => {
                if self.has_retained_keys(partition).await? {
                    return Ok(DropResult::Kept);
                }
                if self.dry_run {
                    return self.count_rows(partition).await.map(DropResult::Dropped);
                }
                self.detach(partition).await?;
            }
            State::HalfDetached => self.detach(partition).await?,
            State::Detached => {}
        }
        self.drop_or_reattach(partition).await
    }

    /// Detaches a partition, and retries after a timeout or deadlock. An interrupted detach is
    /// completed with FINALIZE.
    async fn detach(&mut self, partition: &Partition) -> sqlx::Result<()> {
        let mut mode = match partition.state {
            State::HalfDetached => "FINALIZE",
            State::Attached | State::Detached => "CONCURRENTLY",
        };
        let mut delays = retry_delays();
        loop {
            match (self.send_detach(partition, mode).await, delays.next()) {
                (Err(error), Some(delay))
                    if is_timeout_or_deadlock(&error) && delay < self.time_left() =>
                {
                    if self.is_half_detached(partition).await? {
                        mode = "FINALIZE";
                    }
                    sleep(delay).await;
                }
                (result, _) => return result,
            }
        }
    }

    /// Runs DETACH PARTITION in the given `mode`. CONCURRENTLY cannot run in a transaction block,
    /// so the timeouts are set for the session and reset afterwards.
    async fn send_detach(&mut self, partition: &Partition, mode: &str) -> sqlx::Result<()> {
        let timeouts = self.timeouts();
        let set_timeouts = format!(
            "SET lock_timeout = {}; SET statement_timeout = {}",
            milliseconds(timeouts.lock),
            milliseconds(timeouts.statement.max(SESSION_TIMEOUT_MIN))
        );
        execute(self.connection, &set_timeouts).await?;
        let sql = format!(
            "ALTER TABLE {} DETACH PARTITION {} {mode}",
            time_ordered_table(self.schema),
            self.quoted_name(partition)
        );
        let detached = execute(self.connection, &sql).await;
        let reset = "RESET lock_timeout; RESET statement_timeout";
        execute(self.connection, reset).await?;
        detached
    }

    /// Checks a detached partition's keys again, and then drops it, or reattaches it if it must be
    /// kept. A key may have been inserted between the check in `try_drop` and the detach. This
    /// second check is final, because no claim can write to a detached partition.
    async fn drop_or_reattach(&mut self, partition: &Partition) -> sqlx::Result<DropResult> {
        self.begin_partition_transaction().await?;
        let result = self.recheck_and_drop(partition).await;
        commit_or_roll_back(self.connection, result).await
    }

    async fn recheck_and_drop(&mut self, partition: &Partition) -> sqlx::Result<DropResult> {
        let (rows, retained) = self.count_all_and_retained(partition).await?;
        let name = self.quoted_name(partition);
        let (sql, result) = if retained == 0 && partition.is_expired {
            (format!("DROP TABLE {name}"), DropResult::Dropped(rows))
        } else {
            let parent = time_ordered_table(self.schema);
            let attach = attach_sql(&parent, &name, &partition.lower, &partition.upper);
            let result = if partition.is_expired {
                DropResult::Kept
            } else {
                DropResult::Reattached
            };
            (attach, result)
        };
        execute(self.connection, &sql).await?;
        Ok(result)
    }

    async fn find_partitions(&mut self) -> sqlx::Result<Vec<Partition>> {
        let retention_seconds = self.kept_seconds.shortest();
        self.begin_partition_transaction().await?;
        let found = list_partitions(self.connection, self.schema, retention_seconds).await;
        commit_or_roll_back(self.connection, found).await
    }

    async fn is_half_detached(&mut self, partition: &Partition) -> sqlx::Result<bool> {
        let found = self.find_partitions().await?;
        Ok(found
            .iter()
            .any(|other| other.name == partition.name && other.state == State::HalfDetached))
    }

    /// Returns whether the partition contains a key that must be kept. The scan stops at the first
    /// such key.
    async fn has_retained_keys(&mut self, partition: &Partition) -> sqlx::Result<bool> {
        let sql = format!(
            "SELECT EXISTS (SELECT FROM {} WHERE {})",
            self.joined_with_retention_sql(partition),
            self.is_retained_sql()
        );
        self.begin_partition_transaction().await?;
        let result = self
            .query_with_retention_params(sql)
            .await
            .map(|(has_retained_keys,)| has_retained_keys);
        commit_or_roll_back(self.connection, result).await
    }

    /// Returns the number of rows in the partition, and the number of those that must be kept.
    async fn count_all_and_retained(&mut self, partition: &Partition) -> sqlx::Result<(i64, i64)> {
        let sql = format!(
            "SELECT count(*), count(*) FILTER (WHERE {}) FROM {}",
            self.is_retained_sql(),
            self.joined_with_retention_sql(partition)
        );
        self.query_with_retention_params(sql).await
    }

    async fn count_rows(&mut self, partition: &Partition) -> sqlx::Result<i64> {
        self.begin_partition_transaction().await?;
        let counted = self.count_all_and_retained(partition).await;
        commit_or_roll_back(self.connection, counted)
            .await
            .map(|(rows, _)| rows)
    }

    /// Runs a query with the parameters that [`Self::joined_with_retention_sql`] needs, and returns
    /// its only row.
    async fn query_with_retention_params<T>(&mut self, sql: String) -> sqlx::Result<T>
    where
        T: for<'r> FromRow<'r, PgRow> + Send + Unpin,
    {
        sqlx::query_as(AssertSqlSafe(sql))
            .persistent(false)
            .bind(Vec::from_iter(
                self.kept_seconds.0.keys().map(String::as_str),
            ))
            .bind(Vec::from_iter(self.kept_seconds.0.values().copied()))
            .bind(self.kept_seconds.of_others())
            .fetch_one(&mut *self.connection)
            .await
    }

    /// Returns an SQL condition that is true if the key with the table alias `i` must be kept. As
    /// in the SQL function `prune`, an expired key is kept while a row of `inbox_parked` refers to
    /// it. The first EXISTS runs only once, and avoids all lookups if that table is empty.
    fn is_retained_sql(&self) -> String {
        let parked = self.schema.table("inbox_parked");
        format!(
            "i.processed_at >= now() - make_interval(secs => coalesce(kept.seconds, $3::float8)) \
             OR EXISTS (SELECT FROM {parked}) AND EXISTS (\
               SELECT FROM {parked} AS p WHERE p.key = i.message_id AND (p.consumer = i.consumer) IS TRUE OFFSET 0)"
        )
    }

    /// Returns SQL that joins each key `i` of a partition with its consumer's retention. `$1` and
    /// `$2` are the consumers and their retentions, and `$3` is the retention of all others.
    fn joined_with_retention_sql(&self, partition: &Partition) -> String {
        format!(
            "{} AS i LEFT JOIN unnest($1::text[], $2::float8[]) AS kept (consumer, seconds) \
             ON kept.consumer = i.consumer",
            self.quoted_name(partition)
        )
    }

    /// Returns the partition's qualified name. The name is quoted and escaped, because a user may
    /// have chosen it.
    fn quoted_name(&self, partition: &Partition) -> String {
        let name = partition.name.replace('"', "\"\"");
        format!("{}.\"{name}\"", self.schema.quoted())
    }

    /// Opens a transaction for work on partitions, with a statement timeout of half the remaining
    /// time.
    async fn begin_partition_transaction(&mut self) -> sqlx::Result<()> {
        let mut timeouts = self.timeouts();
        // Counting a large partition can take minutes. That blocks no claim, but must leave time
        // for pruning the other tables.
        timeouts.statement /= 2;
        ddl::begin(self.connection, timeouts).await?;
        // Disable sequential scans. Otherwise, with outdated statistics on `inbox_parked`, Postgres
        // could scan that whole table for each key.
        let settings = format!("{INDEX_ORDER_SETTINGS}; SET LOCAL enable_seqscan = off");
        run_or_roll_back(self.connection, &settings).await
    }

    fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Returns timeouts that are no longer than the time left.
    fn timeouts(&self) -> Timeouts {
        Timeouts {
            lock: LOCK_TIMEOUT.min(self.time_left()),
            statement: self.time_left(),
        }
    }
}
