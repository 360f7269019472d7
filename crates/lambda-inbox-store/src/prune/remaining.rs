//! Finds the consumers to prune, and reports what remains after a run. The queries use indexes, so
//! they stay fast however many keys there are.

use super::PruneError;
use super::report::{ConsumerPruned, ParkedBacklog};
use super::run::Run;
use super::sql;
use crate::tables::ddl::{Timeouts, commit_or_roll_back};
use serde::Deserialize;
use sqlx::AssertSqlSafe;
use std::time::Duration;

/// The statement timeout for collecting the final statistics. These queries may run past the
/// deadline, so that a prune that ran out of time still reports what remains.
const STATISTICS_TIMEOUT: Duration = Duration::from_millis(500);

/// A consumer's name, with the time (in microseconds since the epoch) and the age (in seconds) of
/// its oldest key.
type OldestKey = (String, i64, f64);

/// The statistics that the SQL function `prune_figures` returns. A table's field is `None` if the
/// table does not exist.
#[derive(Deserialize)]
struct Statistics {
    failures: Option<TableStatistics>,
    outbox: Option<TableStatistics>,
    time_ordered: Option<TableStatistics>,
    records: Option<ParkedBacklog>,
    rows_left: i64,
    oldest_transaction_seconds: Option<f64>,
}

#[derive(Deserialize)]
struct TableStatistics {
    oldest_seconds: Option<f64>,
}

impl Run<'_> {
    /// Returns the consumers that have keys in the keyed table, starting with the consumer that has
    /// the oldest key.
    pub(super) async fn list_consumers(&mut self) -> sqlx::Result<Vec<OldestKey>> {
        self.begin(self.timeouts()).await?;
        let found = self.query_consumers().await;
        commit_or_roll_back(self.connection, found).await
    }

    async fn query_consumers(&mut self) -> sqlx::Result<Vec<OldestKey>> {
        sqlx::query_as(AssertSqlSafe(sql::oldest_key_per_consumer_sql(self.schema)))
            .persistent(false)
            .fetch_all(&mut *self.connection)
            .await
    }

    /// Adds statistics on the remaining rows to the report. A timeout is ignored, because the
    /// statistics are only informational.
    pub(super) async fn report_remaining(&mut self) -> Result<(), PruneError> {
        let timeouts = Timeouts {
            lock: STATISTICS_TIMEOUT,
            statement: STATISTICS_TIMEOUT,
        };
        let transaction = async {
            self.begin(timeouts).await?;
            let result = self.collect_statistics().await;
            commit_or_roll_back(self.connection, result).await
        };
        match transaction.await {
            Err(error) if crate::tables::partitions::is_timeout_or_deadlock(&error) => Ok(()),
            result => result.map_err(|error| PruneError::new(self.schema, error)),
        }
    }

    /// Fills in the report's statistics. The keys are read first, so that their age is reported
    /// even if another table is locked.
    async fn collect_statistics(&mut self) -> sqlx::Result<()> {
        for (consumer, _, age) in self.query_consumers().await? {
            if !self.retention_params.prunes(&consumer) {
                self.report.other_consumers.push(consumer);
                continue;
            }
            let oldest = Some(age);
            let report = &mut self.report;
            report.oldest_seconds = Some(report.oldest_seconds.unwrap_or(age).max(age));
            let existing = report
                .consumers
                .iter_mut()
                .find(|pruned| pruned.consumer == consumer);
            match existing {
                Some(pruned) => pruned.oldest_seconds = oldest,
                None => report.consumers.push(ConsumerPruned {
                    kept_seconds: self.retention_params.seconds_for(&consumer),
                    consumer,
                    rows: 0,
                    oldest_seconds: oldest,
                }),
            }
        }
        let json: String = sqlx::query_scalar(AssertSqlSafe(sql::statistics_sql(self.schema)))
            .persistent(false)
            .bind(self.retention_params.pruned_consumers())
            .fetch_one(&mut *self.connection)
            .await?;
        let statistics: Statistics = sql::parse_result(&json)?;
        let report = &mut self.report;
        for (pruned, remaining) in [
            (&mut report.failures, statistics.failures),
            (&mut report.outbox, statistics.outbox),
        ] {
            if let (Some(pruned), Some(remaining)) = (pruned, remaining) {
                pruned.oldest_seconds = remaining.oldest_seconds;
            }
        }
        if let Some(remaining) = statistics.time_ordered {
            report.time_ordered.get_or_insert_default().oldest_seconds = remaining.oldest_seconds;
        }
        report.records = statistics.records;
        report.rows_left = statistics.rows_left;
        report.oldest_transaction_seconds = statistics.oldest_transaction_seconds;
        self.check_consumer_names().await
    }
}
