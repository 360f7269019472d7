//! Deletes the expired results of calls that [`Run::delete_expired_keys`] leaves behind. That step
//! only covers the consumers that have expired keys in the keyed table.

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
