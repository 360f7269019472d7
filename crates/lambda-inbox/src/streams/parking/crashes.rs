//! Finds a record that crashes the process, for example by running out of memory.
//!
//! Nothing can be written after a crash, so a *start row* is written to the parking table before a
//! batch runs, and deleted afterwards. A leftover start row therefore suggests a crash. After a
//! crash, the batch is redelivered to a new process, so each process only needs to write a start
//! row for its first batch from each shard.
//!
//! If a batch has a leftover start row, it is normally *isolated*: its records run one at a time,
//! each with its own start row. That row counts the record's unfinished starts, separately from its
//! ordinary failures. After three unfinished starts, the record is treated as failed.
//!
//! An outage can also leave a start row behind, but does not crash the process. To avoid mistaking
//! an outage for a crash, the count increases only in a process's first batch from the shard.

use super::failures::{apply_decisions, committed_neighbours, failure_row};
use super::state::{ParkingState, TrackedRecord};
use super::table::query_on_worker;
use crate::error::Outage;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::Worker;
use crate::record::Record;
use crate::settings::Settings;
use crate::source::stream_record::StreamRecord;
use lambda_inbox_store::{Cause, FailedRecord, ParkedRow, Parking};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};
use uuid::Uuid;

const BATCH_BEGAN_REASON: &str = "the record's batch started in a new process and has not ended";
const NEVER_ENDED_REASON: &str = "the record has started alone and has not ended: it may kill the \
     process, for example by running out of memory";
const KEEPS_CRASHING_REASON: &str =
    "the batch keeps crashing the process, and the broker would soon discard this record";

/// A record may be parked once it has started this many times without finishing. The limit is one
/// lower if the broker discards messages after a few deliveries.
const STARTS_MAX: u32 = 3;

/// If the source does not identify its shards, a new process writes a start row for this many
/// batches, as if each came from a new shard.
const INITIAL_BATCH_COUNT: usize = 10;

/// The shards and partitions that this process has received batches from.
#[derive(Default)]
pub(crate) struct SeenShards(Mutex<Vec<String>>);

impl SeenShards {
    /// Adds the shard of a record, and returns whether it is new. Shards are tracked separately,
    /// because a new process may receive batches from other shards before it receives the batch
    /// that crashed the previous process.
    fn insert(&self, stream: &StreamRecord, row_id: Uuid) -> bool {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let shard = match stream.id.as_deref().and_then(|id| stream.system.shard(id)) {
            Some(shard) => format!("{} {shard}", stream.queue),
            None if seen.len() < INITIAL_BATCH_COUNT => row_id.to_string(),
            None => stream.queue.clone(),
        };
        let is_new = !seen.contains(&shard);
        if is_new {
            seen.push(shard);
        }
        is_new
    }
}

/// Derives the id of a record's start row from the id of its *failure row*, which counts its
/// ordinary failures.
pub(super) fn start_row_id(failure_row_id: Uuid) -> Uuid {
    Uuid::from_u128(failure_row_id.as_u128() ^ 1)
}

/// Decides whether the batch runs normally, runs isolated, or moves to the parking table without
/// running. If it runs normally and needs a start row, returns that row and the start count to
/// write to it.
pub(super) fn plan_batch<'a>(
    settings: &Settings,
    seen_shards: &SeenShards,
    records: &'a mut [Record],
    states: &'a mut [ParkingState],
    is_bulk: bool,
) -> Option<(FailedRecord<'a>, u32)> {
    let will_run = |record: &Record, state: &ParkingState| {
        state.row_id.is_some() && record.rejection.is_none()
    };
    let first = (0..records.len()).find(|&index| will_run(&records[index], &states[index]))?;
    let stream = records[first].raw.stream()?;
    let has_delivery_limit = stream.has_delivery_limit();
    let is_new_shard = seen_shards.insert(stream, states[first].row_id?);
    let highest_start_count = states
        .iter()
        .filter(|state| !state.crash.was_parked_or_stored)
        .filter_map(|state| state.crash.unfinished_starts)
        .max();
    let total_starts: u32 = states
        .iter()
        .filter_map(|state| state.crash.unfinished_starts)
        .sum();
    let has_crashed = highest_start_count.is_some();
    if has_crashed && total_starts >= STARTS_MAX && has_delivery_limit {
        // The broker could discard the batch before every bad record is found, so move the records
        // to the parking table and continue the search from there.
        for (record, state) in records.iter_mut().zip(states) {
            if will_run(record, state) {
                state.is_held_back = true;
                record.rejection = Some(Verdict::not_started(KEEPS_CRASHING_REASON));
            }
        }
        return None;
    }
    // A bulk handler gets a second normal attempt, because isolation slows it down considerably
    // and most crashes are not caused by a record.
    let gets_second_chance = is_bulk && highest_start_count == Some(0) && !has_delivery_limit;
    if has_crashed && !gets_second_chance {
        for state in states {
            state.crash.is_isolated = true;
            state.crash.is_start_counted = is_new_shard;
        }
        return None;
    }
    if !is_new_shard && !gets_second_chance {
        return None;
    }
    let tracked = TrackedRecord {
        record: &records[first],
        state: &states[first],
    };
    tracked
        .state
        .crash
        .start_row_needs_delete
        .store(true, Relaxed);
    let row = start_row(tracked, BATCH_BEGAN_REASON, settings)?;
    Some((row, u32::from(gets_second_chance)))
}

/// If some records of an isolated batch did not start, returns a start row for the first of them,
/// unless that record already has one. The row keeps the batch isolated on its next delivery,
/// because one of those records may be the one that crashes the process.
pub(super) fn row_for_unstarted<'a>(
    records: &[TrackedRecord<'a>],
    settings: &Settings,
) -> Option<FailedRecord<'a>> {
    let is_unstarted =
        |verdict: &Verdict| verdict.outcome == Outcome::NotStarted && !verdict.is_outage();
    let &unstarted = records.iter().find(|tracked| {
        tracked.state.crash.is_isolated
            && tracked.needs_redelivery()
            && tracked.record.verdict.get().is_some_and(is_unstarted)
    })?;
    if unstarted.state.crash.unfinished_starts.is_some() {
        return None;
    }
    start_row(unstarted, BATCH_BEGAN_REASON, settings)
}

/// Writes the start row of a record in an isolated batch. Returns `false` if the record must not
/// run, because it has had too many unfinished starts and now waits in the parking table.
pub(crate) async fn write_start_row(
    worker: &mut Worker<'_>,
    position: usize,
    state: &ParkingState,
) -> bool {
    if !state.crash.is_isolated {
        return true;
    }
    let batch = worker.batch;
    let settings = &*batch.settings;
    let record = &batch.records[position];
    let tracked = TrackedRecord { record, state };
    let Some(mut row) = start_row(tracked, NEVER_ENDED_REASON, settings) else {
        return true;
    };
    let earlier_starts = state.crash.unfinished_starts.unwrap_or(0);
    let stream = record.raw.stream();
    let starts_max = STARTS_MAX - u32::from(stream.is_some_and(StreamRecord::has_delivery_limit));
    if state.crash.is_start_counted && earlier_starts >= starts_max {
        row.cause = Cause::Failed;
        row.neighbours = committed_neighbours(&batch.records);
    }
    // The count is set rather than incremented, so that two concurrent deliveries count once.
    let count = earlier_starts.saturating_add(u32::from(state.crash.is_start_counted));
    state.crash.start_row_needs_delete.store(true, Relaxed);
    let result = query_on_worker(worker, &Parking::Start(&row, count)).await;
    let rows = rows_or_warn(result, settings);
    let is_parked_or_stored = rows.iter().any(|row| row.is_in_the_table);
    if is_parked_or_stored {
        batch.set_verdict(position, Verdict::failed(NEVER_ENDED_REASON));
        apply_decisions(&[tracked], Ok(rows), settings);
    }
    !is_parked_or_stored
}

/// Deletes the start row of a record that has finished, so that the record is not blamed if the
/// next one crashes the process.
pub(crate) async fn delete_start_row(worker: &mut Worker<'_>, state: &ParkingState) {
    if state.crash.is_isolated
        && let Some(id) = state.row_id
    {
        let request = Parking::Release {
            committed: &[],
            not_run: &[],
            ended: &[start_row_id(id)],
        };
        // If this fails, the row is deleted after the batch.
        let result = query_on_worker(worker, &request).await;
        state
            .crash
            .start_row_needs_delete
            .store(result.is_err(), Relaxed);
    }
}

/// Returns the ids of the rows to delete after a batch:
///
/// - The start row and failure row of each completed record that had a leftover start row.
/// - Any start row that this invocation wrote and has not deleted yet.
///
/// The DELETE skips rows whose status is `stored`, `due` or `parked`.
pub(super) fn obsolete_rows(records: &[TrackedRecord<'_>]) -> Vec<Uuid> {
    let mut ids = Vec::new();
    for tracked in records {
        let crash = &tracked.state.crash;
        let Some(id) = tracked.state.row_id else {
            continue;
        };
        if crash.unfinished_starts.is_some() && !tracked.needs_redelivery() {
            ids.extend([id, start_row_id(id)]);
        } else if crash.start_row_needs_delete.load(Relaxed) {
            ids.push(start_row_id(id));
        }
    }
    ids
}

/// Returns the rows that the database sent back for a start row. If the write failed, logs a
/// warning and returns an empty list, so that the records still run.
pub(super) fn rows_or_warn(
    result: Result<Vec<ParkedRow>, Outage>,
    settings: &Settings,
) -> Vec<ParkedRow> {
    result.unwrap_or_else(|Outage(reason)| {
        let consumer = settings.consumer.as_str();
        tracing::warn!(
            consumer,
            reason,
            "the start of an attempt could not be noted in the parking table"
        );
        Vec::new()
    })
}

fn start_row<'a>(
    tracked: TrackedRecord<'a>,
    reason: &'a str,
    settings: &Settings,
) -> Option<FailedRecord<'a>> {
    Some(FailedRecord {
        id: Some(start_row_id(tracked.state.row_id?)),
        reason,
        ..failure_row(tracked, Cause::Started, None, settings)?
    })
}
