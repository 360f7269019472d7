//! Processes a stream batch with the Postgres engine, and uses the engine's hooks to add
//! [parking](super::parking), which sets failing records aside in a table.

use super::parking::{self, ParkingState, TrackedRecord, crashes};
use crate::batch::turns::RANDOM_ORDER_RECEIVE_COUNT;
use crate::batch::{Batch, Engine};
use crate::bulk::process_in_sets;
use crate::error::Outage;
use crate::postgres::one_by_one::{process_lanes, process_one_by_one};
use crate::postgres::{PostgresEngine, RecordHooks, Worker, checks, duplicates};
use futures_util::future::BoxFuture;

/// The engine for one batch of a stream.
pub(super) struct StreamEngine<'a> {
    pub(super) postgres: &'a PostgresEngine,
    pub(super) is_bulk: bool,
    /// The parking state of each record, by its position in the batch.
    pub(super) states: &'a [ParkingState],
}

impl Engine for StreamEngine<'_> {
    fn name(&self) -> &'static str {
        self.postgres.name()
    }

    fn rolls_back(&self) -> bool {
        self.postgres.rolls_back()
    }

    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        let store = &self.postgres.database.store;
        let handler = &*self.postgres.handler;
        Box::pin(async move {
            Box::pin(checks::check_before_batch(&self.postgres.database, batch)).await?;
            if self.needs_duplicate_lookup()
                && let Some(mut worker) = Worker::single(store, batch).await
            {
                duplicates::skip_duplicates(&mut worker).await;
                worker.finish().await;
            }
            // Records that are retried from the parking table each get their own transaction,
            // because a single failure can park them again. With a bulk handler, they also run on a
            // single worker, because a bulk handler must not run concurrently.
            let is_from_table = self.states.iter().any(|state| state.is_from_table);
            if self.is_isolated() || (self.is_bulk && is_from_table) {
                Box::pin(self.process_on_one_worker(batch)).await
            } else if self.is_bulk {
                Box::pin(process_in_sets(store, handler, batch, self)).await
            } else {
                Box::pin(process_one_by_one(store, handler, batch, self)).await
            }
        })
    }

    fn post_commit<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            parking::finish_batch(&self.postgres.database, batch, self.states).await;
            self.postgres.post_commit(batch).await;
        })
    }
}

impl StreamEngine<'_> {
    /// Returns whether duplicates must be identified before any record runs. If a group has records
    /// waiting in the parking table, its incoming records are queued behind them, and without the
    /// lookup that would include redelivered records that have already committed. The lookup also
    /// shows whether other records in the batch have already committed, which affects whether a
    /// failing record is parked.
    fn needs_duplicate_lookup(&self) -> bool {
        self.states.iter().any(|state| {
            let has_failed_before = state.had_row && !state.is_from_table;
            state.is_held_back || (has_failed_before && !self.is_bulk)
        })
    }

    /// Returns whether the records run one at a time, because one of them may crash the process.
    fn is_isolated(&self) -> bool {
        self.states.iter().any(|state| state.crash.is_isolated)
    }

    async fn process_on_one_worker(&self, batch: &Batch) -> Result<(), Outage> {
        // Records that are suspected of crashing the process run last, in random order.
        let lane_count = batch.make_lanes_by(|position| {
            if self.states[position].crash.has_crashed_in_isolation() {
                RANDOM_ORDER_RECEIVE_COUNT
            } else {
                batch.records[position].receive_count
            }
        });
        if lane_count == 0 {
            return Ok(());
        }
        let Some(mut worker) = Worker::single(&self.postgres.database.store, batch).await else {
            return Ok(());
        };
        worker.connect(true).await?;
        if self.is_isolated() {
            duplicates::skip_duplicates(&mut worker).await;
        }
        process_lanes(&*self.postgres.handler, worker, self).await
    }
}

impl RecordHooks for StreamEngine<'_> {
    async fn before_record(&self, worker: &mut Worker<'_>, position: usize) -> bool {
        crashes::write_start_row(worker, position, &self.states[position]).await
    }

    async fn after_record(&self, worker: &mut Worker<'_>, position: usize) {
        crashes::delete_start_row(worker, &self.states[position]).await;
    }

    async fn on_records_finished(&self, worker: &mut Worker<'_>, positions: &[usize]) {
        parking::record_failures(worker, positions, self.states).await;
    }

    fn blocks_group(&self, batch: &Batch, position: usize) -> bool {
        TrackedRecord::at(position, batch, self.states).blocks_group()
    }
}
