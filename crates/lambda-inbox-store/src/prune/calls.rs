//! Deletes the expired results of calls that [`Run::delete_expired_keys`] leaves behind. That step
//! only covers the consumers that have expired keys in the keyed table.

use super::run::{EarlyExit, Run};
use crate::tables::ddl::commit_or_roll_back;
use sqlx::AssertSqlSafe;
use tokio::time::sleep;

impl Run<'_> {
    /// Deletes the results whose keys an earlier run has pruned. The time-ordered layout does not
    /// record that, so in that layout this also deletes results older than the longest retention.
    pub(super) async fn delete_expired_results(
        &mut self,
        is_time_ordered: bool,
    ) -> Result<(), EarlyExit> {
        if self.pruner.dry_run {
            return Ok(());
        }
        for consumer in self.retention_params.consumers.clone() {
            let seconds = self.retention_params.seconds_for(&consumer);
            self.delete_results("prune_results", Some(vec![consumer]), seconds)
                .await?;
        }
        if is_time_ordered {
            let consumers = self.retention_params.pruned_consumers();
            let seconds = self.retention_params.longest_seconds();
            self.delete_results("prune_calls", consumers, seconds)
                .await?;
        }
        Ok(())
    }

    /// Calls `function` in one transaction after another, until a batch is not full.
    async fn delete_results(
        &mut self,
        function: &str,
        consumers: Option<Vec<String>>,
        seconds: f64,
    ) -> Result<(), EarlyExit> {
        loop {
            self.check_time_left()?;
            let batch = self.delete_batch_of_results(function, consumers.as_deref(), seconds);
            let deleted = batch.await.map_err(|error| self.classify_error(error))?;
            if deleted < i64::from(self.pruner.batch_rows) {
                return Ok(());
            }
            sleep(self.pruner.pause).await;
        }
    }

    async fn delete_batch_of_results(
        &mut self,
        function: &str,
        consumers: Option<&[String]>,
        seconds: f64,
    ) -> sqlx::Result<i64> {
        self.begin(self.timeouts()).await?;
        let schema = self.schema.quoted();
        let sql = format!("SELECT {schema}.{function}($1, now() - make_interval(secs => $2), $3)");
        let deleted = sqlx::query_scalar(AssertSqlSafe(sql))
            .persistent(false)
            .bind(consumers)
            .bind(seconds)
            .bind(self.pruner.batch_rows.cast_signed())
            .fetch_one(&mut *self.connection)
            .await;
        commit_or_roll_back(self.connection, deleted).await
    }
}
