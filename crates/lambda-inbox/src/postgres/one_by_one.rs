//! Runs each message by itself: a worker for each connection, and one message after the other on it.

use super::parking::crashes;
use super::record_set::RecordSet;
use super::retry::{HandlerKind, RetryEnd, retry_attempt};
use super::worker::Worker;
use super::{duplicates, parking};
use crate::batch::{Batch, span};
use crate::error::Outage;
use crate::outcome::Verdict;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use lambda_inbox_store::Store;

/// A worker for each connection takes lanes until none is left or the time is up.
pub(crate) async fn run(
    store: &Store,
    handler: &dyn HandlerKind,
    batch: &Batch,
    takes_many: bool,
) -> Result<(), Outage> {
    let lanes = batch.make_lanes();
    // A handler of many messages does not expect to run twice at once.
    let wanted = match takes_many || batch.is_watched() {
        true => lanes.min(1),
        false => lanes,
    };
    let workers = Worker::up_to(wanted, store, batch).await;
    // Not `join_all`, which polls every worker whenever one of them can continue.
    let mut workers: FuturesUnordered<_> = workers
        .into_iter()
        .enumerate()
        .map(|(index, worker)| run_worker(handler, worker, index == 0))
        .collect();
    let mut ran = Ok(());
    while let Some(ended) = workers.next().await {
        ran = ran.and(ended);
    }
    ran
}

async fn run_worker(
    handler: &dyn HandlerKind,
    mut worker: Worker<'_>,
    is_first: bool,
) -> Result<(), Outage> {
    let batch = worker.batch;
    // It connects before it takes a lane, so that a worker without a connection leaves them to the first.
    if let Err(outage) = worker.connect(is_first).await {
        return if is_first { Err(outage) } else { Ok(()) };
    }
    if batch.is_watched() {
        duplicates::skip_duplicates(&mut worker).await;
    }
    let mut ran = Ok(());
    while ran.is_ok()
        && let Some(position) = worker.next_position()
    {
        let record = &batch.records[position];
        if let Some(rejection) = &record.rejection {
            batch.set_verdict(position, rejection.clone());
        } else if worker.is_behind_a_failure(record) {
            batch.set_verdict(position, Verdict::behind_a_failure());
        } else if !batch.turns.may_start() {
            batch.set_verdict(position, Verdict::too_late(batch));
        } else if record.verdict.get().is_none() && crashes::begin(&mut worker, position).await {
            ran = span::around(record, run_message(handler, &mut worker, position)).await;
            if ran.is_ok() {
                crashes::end(&mut worker, position).await;
            }
        }
        if ran.is_ok() {
            parking::note_failures(&mut worker, &[position]).await;
        }
        worker.stop_group_if_failed(record);
    }
    match ran {
        Ok(()) => worker.leave().await,
        // After an outage the connection is not kept.
        Err(_) => worker.confirm().await,
    }
    ran
}

async fn run_message(
    handler: &dyn HandlerKind,
    worker: &mut Worker<'_>,
    position: usize,
) -> Result<(), Outage> {
    let batch = worker.batch;
    let mut set = RecordSet::new(batch, vec![position]);
    let Err(error) = handler.attempt(worker, &mut set).await else {
        return Ok(());
    };
    match retry_attempt(error, handler, worker, &mut set).await {
        Ok(RetryEnd::Failed(verdict) | RetryEnd::Busy(verdict) | RetryEnd::Abandoned(verdict)) => {
            set.set_verdicts(batch, |_| Some(verdict.clone()));
            Ok(())
        }
        // The last two occur only if several records share a transaction.
        Ok(RetryEnd::Decided | RetryEnd::RolledBackWithOthers | RetryEnd::ConnectionLostTwice) => {
            Ok(())
        }
        Err(outage) => {
            batch.set_verdict(position, Verdict::outage(outage.clone()));
            Err(outage)
        }
    }
}
