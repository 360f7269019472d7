//! Deletes expired keys, so that the inbox does not grow without limit.
//!
//! Deleting a key too early would let a redelivery of its message be processed again. So the
//! database's clock determines the cut-off, and every DELETE checks the cut-off again. Work that
//! does not fit before the deadline is left for the next run.
//!
//! The prune runs concurrently with claims: it deletes in short transactions, it skips locked rows,
//! and it takes no table lock that a claim would wait for. `run.rs` has the steps of a run.

mod partitions;
mod report;
mod retention;
mod run;

pub use report::{
    ConsumerPruned, ParkedBacklog, PartitionPruned, PruneReport, Stopped, TablePruned,
    TimeOrderedPruned,
};
pub use retention::{GRACE, Retention};

use crate::schema::{OutdatedSchema, Schema};
use crate::tables::partitions::{PartitionsError, create_missing_partitions};
use crate::tables::time_ordered;
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long to keep waiting after the deadline, so that the server can cancel the running statement
/// and respond.
const RESPONSE_GRACE_PERIOD: Duration = Duration::from_millis(1_200);

/// Deletes the keys, failure log rows and outbox messages that are older than their [`Retention`].
#[derive(Clone, Debug)]
pub struct Pruner {
    schema: Schema,
    retention: Retention,
    batch_rows: u32,
    pause: Duration,
    dry_run: bool,
}

impl Pruner {
    /// The default for the maximum number of rows that one transaction deletes.
    pub const BATCH_ROWS_DEFAULT: u32 = 5_000;

    /// The largest allowed batch size. A larger transaction would hold its locks for too long.
    pub const BATCH_ROWS_MAX: u32 = 100_000;

    /// Returns a builder for a pruner of `schema`.
    pub fn builder(schema: Schema, retention: Retention) -> PrunerBuilder {
        PrunerBuilder(Self {
            schema,
            retention,
            batch_rows: Self::BATCH_ROWS_DEFAULT,
            pause: PAUSE_DEFAULT,
            dry_run: false,
        })
    }

    /// Prunes until no expired rows remain, or until the deadline `until`.
    ///
    /// The run first creates the time-ordered table's upcoming partitions and drops its expired
    /// ones. Then each consumer's keys, the failure log and the outbox take turns, one batch at a
    /// time. If a table is locked, the run leaves it and continues with the others.
    ///
    /// Concurrent runs are safe, because their batches take turns on an advisory lock. A run that
    /// waits two seconds for that lock stops, and reports [`Stopped::AnotherRunner`].
    ///
    /// Close the connection if this future is cancelled or fails, because a transaction may be
    /// open. Batches that have committed stay deleted.
    ///
    /// # Errors
    /// [`PruneError`] if the tables are missing or not migrated, the role lacks a privilege, or the
    /// connection is lost. A lock timeout or the deadline is not an error, and is reported in
    /// [`PruneReport::stopped`].
    pub async fn run(
        &self,
        connection: &mut PgConnection,
        until: Instant,
    ) -> Result<PruneReport, PruneError> {
        let run = run::Run {
            pruner: self,
            connection,
            until,
        };
        timeout_at(until + RESPONSE_GRACE_PERIOD, run.prune())
            .await
            .map_err(|_| PruneError::NoAnswer)?
    }

    /// Creates the time-ordered table's upcoming partitions, if that table exists, and deletes
    /// nothing. A dry run changes nothing. [`Self::run`] includes this step.
    ///
    /// # Errors
    /// [`PruneError`] if a partition cannot be created, or the connection is lost.
    pub async fn create_partitions(&self, connection: &mut PgConnection) -> Result<(), PruneError> {
        let exists = time_ordered::exists(connection, &self.schema).await;
        if exists.map_err(|error| PruneError::new(&self.schema, error))? && !self.dry_run {
            create_missing_partitions(connection, &self.schema).await?;
        }
        Ok(())
    }
}

/// The default delay between batches, which leaves disk and CPU time for claims.
const PAUSE_DEFAULT: Duration = Duration::from_millis(10);

/// Builds a [`Pruner`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is built"]
pub struct PrunerBuilder(Pruner);

impl PrunerBuilder {
    /// Sets the maximum number of rows that one transaction deletes. The default is 5,000.
    ///
    /// A batch also deletes up to four times as many results of calls, so lower this if each
    /// message stores megabytes. On PostgreSQL 15 with two busy cores and a cold cache, pruning
    /// 20,000 incompressible results of 50 KB took 15 to 21 s and wrote 1 GB of WAL.
    pub fn batch_rows(mut self, batch_rows: u32) -> Self {
        self.0.batch_rows = batch_rows;
        self
    }

    /// Sets the delay between two batches. The default is 10 ms.
    pub fn pause(mut self, pause: Duration) -> Self {
        self.0.pause = pause;
        self
    }

    /// Sets whether to only count the expired rows, without changing anything. Counting stops at
    /// one million rows for each consumer and table.
    pub fn dry_run(mut self, dry_run: bool) -> Self {
        self.0.dry_run = dry_run;
        self
    }

    /// Validates the settings and returns the pruner.
    ///
    /// # Errors
    /// [`BatchRowsError`] if the batch size is 0 or above [`Pruner::BATCH_ROWS_MAX`].
    pub fn build(self) -> Result<Pruner, BatchRowsError> {
        match self.0.batch_rows {
            1..=Pruner::BATCH_ROWS_MAX => Ok(self.0),
            rows => Err(BatchRowsError(rows)),
        }
    }
}

/// The batch size is out of range.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0} is not a valid batch size; use 1 to {max} rows", max = Pruner::BATCH_ROWS_MAX)]
pub struct BatchRowsError(u32);

/// The reason why a prune failed. Batches that committed before the failure stay deleted.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum PruneError {
    /// The tables must be migrated first. Nothing was deleted.
    #[error(transparent)]
    Outdated(#[from] OutdatedSchema),
    /// The tables are missing, or the role lacks a privilege.
    #[error(
        "schema {schema} cannot be pruned: run the migrations, check the schema's name and grant the \
         role USAGE on the schema, SELECT, UPDATE and DELETE on its tables, and EXECUTE on its functions prune and prune_log"
    )]
    Setup {
        /// The schema that could not be pruned.
        schema: Schema,
        /// The server's error.
        source: sqlx::Error,
    },
    /// The time-ordered table's partitions could not be created or dropped.
    #[error("the time-ordered table's partitions could not be maintained")]
    Partitions(#[from] PartitionsError),
    /// A statement failed for any other reason.
    #[error("the prune's statement failed")]
    Database(#[source] sqlx::Error),
    /// The database did not respond by the deadline.
    #[error("the database did not respond by the deadline")]
    NoAnswer,
}

lambda_inbox_connect::debug_is_text!(PruneError, BatchRowsError);

impl PruneError {
    /// Classifies a failed statement. A missing table, column, function, privilege or schema is a
    /// setup error.
    fn new(schema: &Schema, source: sqlx::Error) -> Self {
        match lambda_inbox_connect::sqlstate(&source).as_deref() {
            Some("42P01" | "42703" | "42883" | "42501" | "3F000") => Self::Setup {
                schema: schema.clone(),
                source,
            },
            _ => Self::Database(source),
        }
    }
}
