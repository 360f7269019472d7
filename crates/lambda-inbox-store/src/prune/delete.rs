//! Deletes expired rows from the keyed table (`inbox`), the failure log and the outbox, using each
//! table's timestamp index.
//!
//! Rows are deleted in *batches*, each of which is one transaction. A batch consists of *slices*,
//! each of which is one statement.

use super::report::{ConsumerPruned, Stopped, TablePruned};
use super::retention::GRACE;
use super::run::{EarlyExit, Run};
use super::sql;
use crate::tables::ddl::commit_or_roll_back;
use crate::tables::partitions::is_timeout_or_deadlock;
use serde::Deserialize;
use sqlx::AssertSqlSafe;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The maximum number of rows that one statement deletes.
const SLICE_ROWS_MAX: u32 = 250;

/// The delay between two statements of a batch.
const SLICE_DELAY: Duration = Duration::from_millis(2);

/// How many times to try a batch if it times out or deadlocks.
const ATTEMPTS_MAX: u32 = 3;

/// Describes what to delete from one table. `statement` deletes one slice, and the other fields are
/// its first two parameters.
pub(super) struct Target {
    pub(super) statement: String,
    pub(super) consumers: Option<Vec<String>>,
    pub(super) retention_seconds: f64,
    /// Whether the report counts the rows and batches. It leaves out the results of calls.
    pub(super) is_reported: bool,
}

/// The result of a slice or a batch.
#[derive(Deserialize)]
struct Progress {
    rows: u64,
    /// The cursor for the next slice, or `None` if no expired rows remain.
    next: Option<String>,
    stopped: Option<Stopped>,
}

impl Run<'_> {
    /// Deletes expired keys one consumer at a time, starting with the consumer that has the oldest
    /// key.
    pub(super) async fn delete_expired_keys(&mut self) -> Result<(), EarlyExit> {
        for (consumer, _, age) in self
            .list_consumers()
            .await
            .map_err(|error| self.classify_error(error))?
        {
            if !self.retention_params.prunes(&consumer) {
                continue;
            }
            let mut pruned = ConsumerPruned {
                kept_seconds: self.retention_params.seconds_for(&consumer),
                consumer,
                ..ConsumerPruned::default()
            };
            let target = Target {
                statement: sql::prune_keys_sql(self.schema),
                consumers: Some(vec![pruned.consumer.clone()]),
                // Subtract the grace period, because the SQL function adds it again.
                retention_seconds: pruned.kept_seconds - GRACE.as_secs_f64(),
                is_reported: true,
            };
            let result = match age > pruned.kept_seconds {
                true => self.delete_in_batches(&target, &mut pruned.rows).await,
                false => Ok(()),
            };
            self.report.consumers.push(pruned);
            result?;
        }
        Ok(())
    }

    /// Deletes expired rows from the failure log and the outbox.
    pub(super) async fn prune_failure_log_and_outbox(&mut self) -> Result<(), EarlyExit> {
        let retention_seconds = self.retention_params.failure_seconds();
        let consumers = self.retention_params.pruned_consumers();
        if !consumers.as_ref().is_some_and(Vec::is_empty) {
            let (pruned, result) = self
                .prune_table("inbox_failure", consumers, retention_seconds)
                .await;
            self.report.failures = Some(pruned);
            result?;
        }
        let retention_seconds = self.retention_params.outbox_seconds();
        let (pruned, result) = self.prune_table("outbox", None, retention_seconds).await;
        self.report.outbox = Some(pruned);
        result
    }

    /// Prunes the failure log or the outbox. Returns the number of deleted rows even if the run
    /// stops early.
    async fn prune_table(
        &mut self,
        table: &str,
        consumers: Option<Vec<String>>,
        retention_seconds: f64,
    ) -> (TablePruned, Result<(), EarlyExit>) {
        let mut pruned = TablePruned::default();
        let target = Target {
            statement: sql::prune_table_sql(self.schema, table),
            consumers,
            retention_seconds,
            is_reported: true,
        };
        let result = self.delete_in_batches(&target, &mut pruned.rows).await;
        (pruned, result)
    }

    /// Deletes the target's expired rows in batches, oldest first, and adds their number to
    /// `deleted`.
    pub(super) async fn delete_in_batches(
        &mut self,
        target: &Target,
        deleted: &mut u64,
    ) -> Result<(), EarlyExit> {
        let mut cursor = None;
        loop {
            let batch = self.delete_batch(target, cursor.as_deref()).await?;
            if let Some(stopped) = batch.stopped {
                return Err(EarlyExit::Stopped(stopped));
            }
            *deleted += batch.rows;
            let has_deleted = *deleted > 0 && !self.pruner.dry_run;
            if target.is_reported {
                self.report.rows += batch.rows;
                self.report.batches += u64::from(has_deleted);
            }
            if has_deleted {
                sleep(self.pruner.pause).await;
            }
            cursor = batch.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Stops the run unless there is time for another batch, which is assumed to take up to twice
    /// as long as the slowest batch so far.
    fn check_time_left(&self) -> Result<(), EarlyExit> {
        let time_left = self.time_left();
        if time_left.is_zero() || time_left < self.slowest_batch * 2 {
            return Err(EarlyExit::Stopped(Stopped::Deadline));
        }
        Ok(())
    }

    /// Deletes one batch starting at `cursor`, and retries after a timeout or deadlock.
    async fn delete_batch(
        &mut self,
        target: &Target,
        cursor: Option<&str>,
    ) -> Result<Progress, EarlyExit> {
        let mut attempt = 1;
        loop {
            self.check_time_left()?;
            let started_at = Instant::now();
            let result = self.attempt_batch(target, cursor).await;
            self.slowest_batch = self.slowest_batch.max(started_at.elapsed());
            match result {
                Ok(progress) => return Ok(progress),
                Err(error) if is_timeout_or_deadlock(&error) => {
                    self.check_time_left()?;
                    if attempt == ATTEMPTS_MAX {
                        return Err(EarlyExit::Stopped(Stopped::Locked));
                    }
                    attempt += 1;
                }
                Err(error) => return Err(self.classify_error(error)),
            }
        }
    }

    /// Runs one batch in its own transaction. The SQL functions `prune` and `prune_log` also take
    /// the prune's advisory lock.
    async fn attempt_batch(
        &mut self,
        target: &Target,
        cursor: Option<&str>,
    ) -> sqlx::Result<Progress> {
        self.begin(self.timeouts()).await?;
        let result = self.delete_slices(target, cursor).await;
        commit_or_roll_back(self.connection, result).await
    }

    /// Deletes slices until the batch is full or no expired rows remain.
    ///
    /// The slices are small and have delays between them, because a large DELETE writes a burst of
    /// WAL, and concurrent claims cannot commit until that is flushed. Smaller batches would help
    /// too, but each batch costs a transaction id and a lock.
    async fn delete_slices(
        &mut self,
        target: &Target,
        cursor: Option<&str>,
    ) -> sqlx::Result<Progress> {
        let mut cursor = cursor.map(str::to_owned);
        let mut rows = 0;
        let mut rows_left = self.pruner.batch_rows;
        loop {
            let limit = rows_left.min(SLICE_ROWS_MAX);
            let slice = self.delete_slice(target, cursor, limit).await?;
            rows += slice.rows;
            rows_left -= limit;
            if slice.next.is_none() || slice.stopped.is_some() || rows_left == 0 {
                return Ok(Progress { rows, ..slice });
            }
            cursor = slice.next;
            sleep(SLICE_DELAY).await;
        }
    }

    /// Deletes up to `limit` rows. A dry run instead counts the expired rows in a single call.
    async fn delete_slice(
        &mut self,
        target: &Target,
        cursor: Option<String>,
        limit: u32,
    ) -> sqlx::Result<Progress> {
        let limit = if self.pruner.dry_run { 0 } else { limit };
        let json: String = sqlx::query_scalar(AssertSqlSafe(target.statement.as_str()))
            .persistent(false)
            .bind(&target.consumers)
            .bind(target.retention_seconds)
            .bind(limit.cast_signed())
            .bind(cursor)
            .fetch_one(&mut *self.connection)
            .await?;
        sql::parse_result(&json)
    }
}
