//! One run of the prune. [`Run::run_steps`] lists its steps in order.

use super::report::{PruneReport, Stopped};
use super::retention::RetentionParams;
use super::sql::INDEX_ORDER_SETTINGS;
use super::{PruneError, Pruner};
use crate::schema::{OutdatedSchema, Schema};
use crate::sql::fetch;
use crate::tables::ddl::{self, LOCK_TIMEOUT, Timeouts, commit_or_roll_back, lock_key_sql};
use crate::tables::partitions::is_timeout_or_deadlock;
use crate::tables::time_ordered;
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::Instant;

/// The state of one run.
pub(super) struct Run<'a> {
    pub(super) pruner: &'a Pruner,
    pub(super) schema: &'a Schema,
    pub(super) retention_params: RetentionParams,
    pub(super) connection: &'a mut PgConnection,
    pub(super) report: PruneReport,
    pub(super) until: Instant,
    started_at: Instant,
    /// The duration of the slowest batch so far.
    pub(super) slowest_batch: Duration,
    /// The consumers whose retention this run has recorded in `inbox_retention`. `*` stands for all
    /// consumers.
    pub(super) declared_consumers: Vec<String>,
}

/// The reason why a run ends early.
pub(super) enum EarlyExit {
    /// The run reached its deadline or could not get a lock. It still returns a report, which
    /// includes the reason.
    Stopped(Stopped),
    /// The run failed, and returns the error instead of a report.
    Failed(PruneError),
}

impl<'a> Run<'a> {
    pub(super) fn new(
        pruner: &'a Pruner,
        connection: &'a mut PgConnection,
        until: Instant,
    ) -> Self {
        let report = PruneReport {
            dry_run: pruner.dry_run,
            ..PruneReport::default()
        };
        Self {
            pruner,
            schema: &pruner.schema,
            retention_params: RetentionParams::new(&pruner.retention),
            connection,
            report,
            until,
            started_at: Instant::now(),
            slowest_batch: Duration::ZERO,
            declared_consumers: Vec::new(),
        }
    }

    /// Runs all steps and returns the report, which describes what remains even if the run stopped
    /// early, unless collecting those statistics times out.
    pub(super) async fn run(mut self) -> Result<PruneReport, PruneError> {
        match self.run_steps().await {
            Ok(()) => {}
            Err(EarlyExit::Stopped(stopped)) => self.record_stop(stopped),
            Err(EarlyExit::Failed(error)) => return Err(error),
        }
        self.report_remaining().await?;
        self.report.finished = self.report.stopped.is_none();
        self.report.seconds = self.started_at.elapsed().as_secs_f64();
        Ok(self.report)
    }

    async fn run_steps(&mut self) -> Result<(), EarlyExit> {
        self.check_schema_and_wait_for_other_runs().await?;
        let synced = self.sync_retentions().await;
        synced.map_err(|error| self.classify_error(error))?;
        let is_time_ordered = time_ordered::exists(self.connection, self.schema).await;
        let is_time_ordered = is_time_ordered.map_err(|error| self.classify_error(error))?;
        if is_time_ordered {
            match self.maintain_partitions().await {
                Ok(()) => {}
                Err(error) if error.is_timeout_or_deadlock() => return Err(self.classify_timeout()),
                Err(error) => return Err(EarlyExit::Failed(error.into())),
            }
        }
        self.delete_expired_keys().await?;
        self.delete_expired_results(is_time_ordered).await?;
        self.prune_failure_log_and_outbox().await
    }

    /// Records why the run stopped, unless a reason is already recorded.
    pub(super) fn record_stop(&mut self, stopped: Stopped) {
        self.report.stopped.get_or_insert(stopped);
    }

    /// Converts a statement's error to the reason for ending the run. A timeout or deadlock is not
    /// a failure, because the next run continues the work.
    pub(super) fn classify_error(&self, error: sqlx::Error) -> EarlyExit {
        if is_timeout_or_deadlock(&error) {
            self.classify_timeout()
        } else {
            EarlyExit::Failed(PruneError::new(self.schema, error))
        }
    }

    /// Attributes a timeout to the deadline if that has passed, and otherwise to a lock.
    fn classify_timeout(&self) -> EarlyExit {
        match self.time_left().is_zero() {
            true => EarlyExit::Stopped(Stopped::Deadline),
            false => EarlyExit::Stopped(Stopped::Locked),
        }
    }

    pub(super) fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Returns timeouts that are no longer than the time left.
    pub(super) fn timeouts(&self) -> Timeouts {
        Timeouts {
            lock: LOCK_TIMEOUT.min(self.time_left()),
            statement: self.time_left(),
        }
    }

    /// Waits for any other run's current batch, by acquiring and releasing the prune's advisory
    /// lock. If another run holds the lock for too long, this run stops before it has changed
    /// anything. The lock is transaction-level, so a crash releases it and it never remains in a
    /// pooled session.
    ///
    /// The same statement checks the schema's version.
    async fn check_schema_and_wait_for_other_runs(&mut self) -> Result<(), EarlyExit> {
        self.begin(self.timeouts())
            .await
            .map_err(|error| self.classify_error(error))?;
        let key = lock_key_sql(self.schema, "prune");
        let is_supported = ddl::exists_and_is_supported_sql(self.schema);
        let sql = format!("SELECT {is_supported}, pg_advisory_xact_lock({key})");
        let locked = fetch(self.connection, &sql).await;
        match commit_or_roll_back(self.connection, locked).await {
            Ok((true,)) => Ok(()),
            Ok((false,)) => Err(EarlyExit::Failed(OutdatedSchema.into())),
            Err(error) if is_timeout_or_deadlock(&error) && !self.time_left().is_zero() => {
                Err(EarlyExit::Stopped(Stopped::AnotherRunner))
            }
            Err(error) => Err(self.classify_error(error)),
        }
    }

    /// Opens a transaction whose queries read indexes in order. No transaction is open after an
    /// error.
    pub(super) async fn begin(&mut self, timeouts: Timeouts) -> sqlx::Result<()> {
        ddl::begin(self.connection, timeouts).await?;
        // `inbox.has_declared` tells the SQL function `prune` not to record the retention, because
        // `sync_retentions` does that. The function would record this run's retention for every
        // pruned consumer, including other deployments' consumers.
        let settings = format!("{INDEX_ORDER_SETTINGS}; SET LOCAL inbox.has_declared = yes");
        ddl::run_or_roll_back(self.connection, &settings).await
    }
}
