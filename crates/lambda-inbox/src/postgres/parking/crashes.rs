//! Finds a record that kills the process, as by running out of memory. Nothing can be noted after that, so we note starts.
//!
//! A new process follows each one that was killed. So only a process's first batch of each shard gets a note, which is deleted when the batch ends.
//! If we find such a note, the batch is *watched*: its records run one at a time, each with a note that is deleted when it ends.
//! A note may also stay because of an outage. So only starts in such a first batch count. After three, the record
//! has failed.
//!
//! Starts are counted in a row of their own, so that they do not add up with the record's failures.

use super::note::{neighbours, note, noted};
use super::table::ask_between;
use crate::error::Outage;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::database::Database;
use crate::postgres::worker::Worker;
use crate::record::Record;
use crate::settings::Settings;
use crate::source::stream_record::StreamRecord;
use lambda_inbox_store::{Cause, FailedRecord, ParkedRow, Parking};
use std::sync::PoisonError;
use std::sync::atomic::Ordering::Relaxed;
use uuid::Uuid;

const BATCH_BEGAN: &str = "its batch has begun in a new process, and has not ended";
const NEVER_ENDED: &str =
    "it has started alone and has not ended: it may kill the process, as by running out of memory";
const KEEPS_ENDING: &str =
    "its batch keeps ending the process, and its broker would soon give it up";

/// After so many starts that have not ended, a record may be parked. A broker that gives up soon leaves time for one less.
const STARTS_MAX: u32 = 3;

/// If the source names no shard, so many of a process's first batches get a note.
const FIRST_BATCHES: usize = 10;

/// The id of the row for a record's starts, from that of the row for its failures.
pub(super) fn row_id(of_failures: Uuid) -> Uuid {
    Uuid::from_u128(of_failures.as_u128() ^ 1)
}

/// Decides whether the batch is watched. If not, returns the note that the first batch of a process gets, and its count.
pub(super) fn of_the_batch<'a>(
    database: &Database,
    records: &'a mut [Record],
    takes_many: bool,
) -> Option<(FailedRecord<'a>, u32)> {
    let runs = |it: &Record| it.row.id.is_some() && it.rejection.is_none();
    let first = records.iter().position(runs)?;
    let item = &records[first].raw.origin.as_ref()?.item;
    let is_new_process = is_first_of_its_shard(item, records[first].row.id?, database);
    let open = records.iter().filter(|it| !it.row.start.is_in_the_table);
    let starts = open.filter_map(|it| it.row.start.before).max();
    let deaths: u32 = records.iter().filter_map(|it| it.row.start.before).sum();
    if starts.is_some() && deaths >= STARTS_MAX && item.is_given_up_soon() {
        // No deliveries are left to find each record that kills, so the search goes on in the table.
        for record in records.iter_mut().filter(|it| runs(it)) {
            record.row.is_behind = true;
            record.rejection = Some(Verdict::not_started(KEEPS_ENDING));
        }
        return None;
    }
    // One record at a time is far slower than a set, and most deaths have no record as their cause.
    let is_excused = takes_many && starts == Some(0) && !item.is_given_up_soon();
    if starts.is_some() && !is_excused {
        for Record { row, .. } in records {
            (row.start.is_watched, row.start.counts) = (true, is_new_process);
        }
        return None;
    }
    let first = records
        .get(first)
        .filter(|_| is_new_process || is_excused)?;
    first.row.start.is_noted.store(true, Relaxed);
    Some((
        start_of(first, BATCH_BEGAN, &database.settings)?,
        is_excused.into(),
    ))
}

/// A new process may get another shard's batch before the one that has killed its predecessor.
fn is_first_of_its_shard(item: &StreamRecord, row: Uuid, database: &Database) -> bool {
    let mut seen = database
        .shards_seen
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    let shard = match item.id.as_deref().and_then(|id| item.system.shard(id)) {
        Some(shard) => format!("{} {shard}", item.queue),
        None if seen.len() < FIRST_BATCHES => row.to_string(),
        None => item.queue.clone(),
    };
    let is_first = !seen.contains(&shard);
    seen.extend(is_first.then_some(shard));
    is_first
}

fn start_of<'a>(
    record: &'a Record,
    reason: &'a str,
    settings: &Settings,
) -> Option<FailedRecord<'a>> {
    Some(FailedRecord {
        id: Some(row_id(record.row.id?)),
        reason,
        ..note(record, Cause::Started, None, settings)?
    })
}

/// The note that keeps a batch watched if some of its records have not started. The one that kills may be among them.
pub(super) fn of_the_rest<'a>(
    records: &'a [Record],
    settings: &Settings,
) -> Option<FailedRecord<'a>> {
    let waits = |it: &&Record| {
        let verdict = it
            .verdict
            .get()
            .filter(|_| it.row.start.is_watched && it.needs_redelivery());
        verdict.is_some_and(|it| it.outcome == Outcome::NotStarted && !it.is_outage())
    };
    let record = records.iter().find(waits)?;
    start_of(record, BATCH_BEGAN, settings).filter(|_| record.row.start.before.is_none())
}

/// Notes that a record of a watched batch starts. Returns whether it may run; if not, it is in the table and has its verdict.
pub(crate) async fn begin(worker: &mut Worker<'_>, position: usize) -> bool {
    let batch = worker.batch;
    let (record, settings) = (&batch.records[position], &*batch.settings);
    let start = &record.row.start;
    let note = start
        .is_watched
        .then(|| start_of(record, NEVER_ENDED, settings));
    let (Some(mut note), Some(origin)) = (note.flatten(), &record.raw.origin) else {
        return true;
    };
    let before = start.before.unwrap_or(0);
    if start.counts && before >= STARTS_MAX - u32::from(origin.item.is_given_up_soon()) {
        (note.cause, note.neighbours) = (Cause::Failed, neighbours(&batch.records));
    }
    // We set the count and do not add to it, so that two deliveries at once count as one.
    let what = Parking::Start(&note, before.saturating_add(start.counts.into()));
    start.is_noted.store(true, Relaxed);
    let rows = warn(ask_between(worker, &what).await, settings);
    let is_in_the_table = rows.iter().any(|it| it.is_in_the_table);
    if is_in_the_table {
        batch.set_verdict(position, Verdict::failed(NEVER_ENDED));
        noted(&[record], Ok(rows), settings);
    }
    !is_in_the_table
}

/// Deletes the note of a record that has ended, so that it is not blamed if the next one kills the process.
pub(crate) async fn end(worker: &mut Worker<'_>, position: usize) {
    let row = &worker.batch.records[position].row;
    if let (true, Some(id)) = (row.start.is_watched, row.id) {
        let release = Parking::Release {
            committed: &[],
            not_run: &[],
            ended: &[row_id(id)],
        };
        // If this fails, we try again after the batch.
        let deleted = ask_between(worker, &release).await;
        row.start.is_noted.store(deleted.is_err(), Relaxed);
    }
}

/// After a batch: the rows that are no longer needed, unless they are parked. A record that is done needs neither of its two.
pub(super) fn ended(records: &[Record]) -> Vec<Uuid> {
    let mut ids = Vec::new();
    for record in records {
        let Some(id) = record.row.id else { continue };
        if record.row.start.before.is_some() && !record.needs_redelivery() {
            ids.extend([id, row_id(id)]);
        } else if record.row.start.is_noted.load(Relaxed) {
            ids.push(row_id(id));
        }
    }
    ids
}

/// The records run even if their start could not be noted.
pub(super) fn warn(rows: Result<Vec<ParkedRow>, Outage>, settings: &Settings) -> Vec<ParkedRow> {
    rows.unwrap_or_else(|Outage(reason)| {
        let consumer = settings.consumer.as_str();
        tracing::warn!(consumer, reason, "a start could not be noted");
        Vec::new()
    })
}
