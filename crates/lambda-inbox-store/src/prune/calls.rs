//! Deletes the expired results of calls if the schema has the time-ordered layout. In the keyed
//! layout, the SQL function `prune` deletes them together with the keys of the same age.

use super::run::{EarlyExit, Run};
use crate::sql::has_table;
use crate::tables::ddl::commit_or_roll_back;
use sqlx::AssertSqlSafe;
use tokio::time::sleep;

impl Run<'_> {
    /// Deletes the results that are older than the longest retention of the pruned consumers.
    pub(super) async fn delete_expired_results(&mut self) -> Result<(), EarlyExit> {
        let has_calls = has_table(self.connection, &self.schema.table("inbox_call")).await;
        if !has_calls.map_err(|error| self.classify_error(error))? || self.pruner.dry_run {
            return Ok(());
        }
        loop {
            self.check_time_left()?;
            let deleted = self.delete_batch_of_results().await;
            let deleted = deleted.map_err(|error| self.classify_error(error))?;
            if deleted < i64::from(self.pruner.batch_rows) {
                return Ok(());
            }
            sleep(self.pruner.pause).await;
        }
    }

    async fn delete_batch_of_results(&mut self) -> sqlx::Result<i64> {
        self.begin(self.timeouts()).await?;
        let schema = self.schema.quoted();
        let sql = format!("SELECT {schema}.prune_calls($1, now() - make_interval(secs => $2), $3)");
        let deleted = sqlx::query_scalar(AssertSqlSafe(sql))
            .persistent(false)
            .bind(self.retention_params.pruned_consumers())
            .bind(self.retention_params.longest_seconds())
            .bind(self.pruner.batch_rows.cast_signed())
            .fetch_one(&mut *self.connection)
            .await;
        commit_or_roll_back(self.connection, deleted).await
    }
}
