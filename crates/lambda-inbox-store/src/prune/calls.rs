//! Deletes the expired results of calls that [`Run::delete_expired_keys`] leaves behind. That step
//! only covers the consumers that have expired keys in the keyed table.
//!
//! A call's result is used when it is stored, resolved or returned to a handler. The prune deletes
//! it once the consumer's keys of the same age are pruned, so a consumer's last results stay until
//! a later key expires. If the schema has the time-ordered layout, the Rust prune also deletes the
//! results that are older than its longest retention. While a consumer has rows in `inbox_parked`,
//! its results are kept longer by the age of the oldest row.
//!
//! A batch deletes up to four times as many results as keys, so if each message stores megabytes,
//! lower `LAMBDA_INBOX_PRUNE_BATCH_ROWS`. On PostgreSQL 15 with two busy cores and a cold cache,
//! pruning 20,000 incompressible results of 50 KB took 15 to 21 s and wrote 1 GB of WAL.

use super::delete::Target;
use super::run::{EarlyExit, Run};
use super::sql;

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
        let target = |consumers, retention_seconds, waits_for_keys| Target {
            statement: sql::delete_results_sql(self.schema, waits_for_keys),
            consumers,
            retention_seconds,
            is_reported: false,
        };
        let params = &self.retention_params;
        let groups = params.consumers_by_retention().into_iter();
        let mut targets =
            Vec::from_iter(groups.map(|(seconds, names)| target(Some(names), seconds, true)));
        if is_time_ordered {
            let seconds = params.longest_seconds();
            targets.push(target(params.pruned_consumers(), seconds, false));
        }
        for target in targets {
            self.delete_in_batches(&target, &mut 0).await?;
        }
        Ok(())
    }
}
