//! The main loop. It starts one worker per connection, and each worker processes one record at a
//! time.

use super::record_set::RecordSet;
use super::retry::{PostgresHandler, RetryEnd, retry_attempt};
use super::worker::Worker;
use crate::batch::{Batch, span};
use crate::error::Outage;
use crate::outcome::Verdict;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use lambda_inbox_store::Store;
use tracing::Span;

/// Hooks that let another module, such as the stream engine, add its own bookkeeping to the loop.
/// SQS needs none, and uses [`NoHooks`].
///
/// A hook that uses the worker's connection always gets it without an open transaction. If the next
/// record was already claimed in advance, that claim is rolled back first.
pub(crate) trait RecordHooks: Sync {
    /// Runs before a record is claimed. If it returns `false`, the record is skipped.
    fn before_record(
        &self,
        _worker: &mut Worker<'_>,
        _position: usize,
    ) -> impl Future<Output = bool> + Send {
        async { true }
    }

    /// Runs after a record's last attempt, unless that attempt ended in an outage. It is not called
    /// for records that run in sets.
    fn after_record(
        &self,
        _worker: &mut Worker<'_>,
        _position: usize,
    ) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Runs when the worker is done with the records at these positions, even if they never
    /// started, and before `blocks_group` is called for them.
    fn on_records_finished(
        &self,
        _worker: &mut Worker<'_>,
        _positions: &[usize],
    ) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Returns whether this finished record blocks the later records in its group.
    fn blocks_group(&self, batch: &Batch, position: usize) -> bool {
        batch.records[position].needs_redelivery()
    }
}

/// The hooks for SQS, which do nothing.
pub(crate) struct NoHooks;

impl RecordHooks for NoHooks {}

/// Processes a batch with concurrent workers. The batch is split into *lanes*, which are lists of
/// records that must run in order. There are no more workers than lanes or free connections.
///
/// # Errors
/// [`Outage`] if a worker found the database unusable. The other workers still run to completion.
pub(crate) async fn process_one_by_one(
    store: &Store,
    handler: &dyn PostgresHandler,
    batch: &Batch,
    hooks: &impl RecordHooks,
) -> Result<(), Outage> {
    let lane_count = batch.make_lanes();
    let workers = Worker::create_up_to(lane_count, store, batch).await;
    // Unlike `join_all`, this polls only the workers that can make progress.
    let mut running: FuturesUnordered<_> = workers
        .into_iter()
        .enumerate()
        .map(|(index, worker)| connect_and_process(handler, worker, index == 0, hooks))
        .collect();
    let mut result = Ok(());
    while let Some(worker_result) = running.next().await {
        result = result.and(worker_result);
    }
    result
}

/// Connects a worker and then processes lanes. Connecting comes first, so that a worker without a
/// connection leaves all lanes to the others. Only the first worker's failure to connect is an
/// error.
async fn connect_and_process(
    handler: &dyn PostgresHandler,
    mut worker: Worker<'_>,
    is_first: bool,
    hooks: &impl RecordHooks,
) -> Result<(), Outage> {
    match worker.connect(is_first).await {
        Ok(()) => process_lanes(handler, worker, hooks).await,
        Err(outage) if is_first => Err(outage),
        Err(_) => Ok(()),
    }
}

/// Processes records on a connected worker until it runs out of lanes or time.
pub(crate) async fn process_lanes(
    handler: &dyn PostgresHandler,
    mut worker: Worker<'_>,
    hooks: &impl RecordHooks,
) -> Result<(), Outage> {
    let batch = worker.batch;
    while let Some(position) = worker.next_position() {
        let record = &batch.records[position];
        if let Some(rejection) = &record.rejection {
            batch.set_verdict(position, rejection.clone());
        } else if worker.is_group_blocked(record) {
            batch.set_verdict(position, Verdict::group_blocked());
        } else if !batch.timekeeper.may_start() {
            batch.set_verdict(position, Verdict::could_not_start(batch));
        } else if record.verdict.get().is_none() && hooks.before_record(&mut worker, position).await
        {
            let result =
                span::in_message_span(record, process_record(handler, &mut worker, position)).await;
            if result.is_err() {
                // The worker stops after an outage, but its earlier commits still need their
                // verdicts.
                worker.confirm_unflushed().await;
                worker.check_duplicates().await;
                return result;
            }
            if record.group.is_some() {
                // The next record of the group must not run if this one is a refused duplicate.
                worker.check_duplicates().await;
            }
            hooks.after_record(&mut worker, position).await;
        }
        finish_records(&mut worker, &[position], hooks).await;
    }
    worker.finish().await;
    Ok(())
}

/// Runs the `on_records_finished` hook for these records, and blocks the message group of each one
/// that failed. This preserves the order of a FIFO queue.
pub(crate) async fn finish_records(
    worker: &mut Worker<'_>,
    positions: &[usize],
    hooks: &impl RecordHooks,
) {
    let batch = worker.batch;
    hooks.on_records_finished(worker, positions).await;
    for &position in positions {
        let record = &batch.records[position];
        // A record without a verdict is waiting for a flush, and `flush.rs` blocks its group if the
        // commit cannot be confirmed.
        if record.verdict.get().is_some() && hooks.blocks_group(batch, position) {
            worker.block_group(record);
        }
    }
}

/// Claims, handles and settles one record, and retries if the error is transient.
async fn process_record(
    handler: &dyn PostgresHandler,
    worker: &mut Worker<'_>,
    position: usize,
) -> Result<(), Outage> {
    let batch = worker.batch;
    let mut set = RecordSet::new(batch, vec![position]);
    let Err(error) = handler.attempt(worker, &mut set).await else {
        // A duplicate's verdict belongs in the message's span, even if it is set later.
        if let Some(last) = worker
            .unchecked
            .last_mut()
            .filter(|last| last.position == position)
        {
            last.span = Span::current();
        }
        return Ok(());
    };
    match retry_attempt(error, handler, worker, &mut set).await {
        Ok(RetryEnd::Failed(verdict) | RetryEnd::Busy(verdict) | RetryEnd::Abandoned(verdict)) => {
            set.set_verdicts(batch, |_| Some(verdict.clone()));
            Ok(())
        }
        // `RolledBackWithOthers` and `ConnectionLostTwice` occur only if several records share a
        // transaction.
        Ok(RetryEnd::Decided | RetryEnd::RolledBackWithOthers | RetryEnd::ConnectionLostTwice) => {
            Ok(())
        }
        Err(outage) => {
            batch.set_verdict(position, Verdict::outage(outage.clone()));
            Err(outage)
        }
    }
}
