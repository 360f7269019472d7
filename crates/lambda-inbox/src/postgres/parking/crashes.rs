//! Finds a record that kills the process, as by running out of memory. Nothing can be noted after that, so we note starts.
//!
//! A new process follows each one that was killed. So only a process's first batch of each shard gets a note, which is deleted when the batch ends.
//! If we find such a note, the batch is *watched*: its records run one at a time, each with a note that is deleted when it ends.
//! A note may also stay because of an outage. So only starts in such a first batch count. After three, the record is
//! parked with the same patience as for failures.
//!
//! Starts are counted in a row of their own, so that they do not add up with the record's failures.

use super::note::{note, noted, patience};
use super::table::ask_between;
use crate::error::Outage;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::database::Database;
use crate::postgres::worker::Worker;
use crate::record::Record;
use crate::settings::Settings;
use crate::source::item::Item;
use lambda_inbox_store::{FailedRecord, ParkedRow, Parking};
use std::sync::PoisonError;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use uuid::Uuid;

const BATCH_BEGAN: &str = "its batch has begun in a new process, and has not ended";
const NEVER_ENDED: &str =
    "it has started alone and has not ended: it may kill the process, as by running out of memory";

/// After so many starts that have not ended, a record may be parked. A broker that gives up soon leaves time for one less.
const STARTS_MAX: u32 = 3;

/// The id of the row for a record's starts, from that of the row for its failures.
pub(super) fn row_id(of_failures: Uuid) -> Uuid {
    Uuid::from_u128(of_failures.as_u128() ^ 1)
}

/// Decides whether the batch is watched. If not, returns the note that the first batch of a process gets.
pub(super) fn of_the_batch<'a>(
    database: &Database,
    records: &'a mut [Record],
) -> Option<FailedRecord<'a>> {
    let runs = |it: &Record| it.row.id.is_some() && it.refusal.is_none();
    let first = records.iter().position(runs)?;
    let is_new_process = is_first_of_its_shard(&records[first].raw.origin.as_ref()?.item, database);
    let is_open = |it: &Record| it.row.start.before.is_some() && !it.row.start.is_parked;
    if records.iter().any(is_open) {
        for Record { row, .. } in records {
            (row.start.is_watched, row.start.counts) = (true, is_new_process);
        }
        return None;
    }
    let first = records.get(first).filter(|_| is_new_process)?;
    let item = &first.raw.origin.as_ref()?.item;
    first.row.start.is_noted.store(true, Relaxed);
    Some(note(
        row_id(first.row.id?),
        first,
        item,
        BATCH_BEGAN,
        Some(Duration::MAX),
    ))
}

/// A new process may get another shard's batch before the one that has killed its predecessor.
fn is_first_of_its_shard(item: &Item, database: &Database) -> bool {
    let shard = item.id.as_deref().and_then(|id| item.system.shard(id));
    let shard = format!("{} {}", item.queue, shard.unwrap_or_default());
    let mut seen = database
        .shards_seen
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    let is_first = !seen.contains(&shard);
    seen.extend(is_first.then_some(shard));
    is_first
}

/// The note that keeps a batch watched if some of its records have not started. The one that kills may be among them.
pub(super) fn of_the_rest(records: &[Record]) -> Option<FailedRecord<'_>> {
    let waits = |it: &&Record| {
        let verdict = it
            .verdict
            .get()
            .filter(|_| it.row.start.is_watched && it.goes_back());
        verdict.is_some_and(|it| it.outcome == Outcome::NotStarted && !it.is_outage())
    };
    let record = records.iter().find(waits)?;
    let (id, item) = (row_id(record.row.id?), &record.raw.origin.as_ref()?.item);
    let is_noted = record.row.start.before.is_some();
    (!is_noted).then(|| note(id, record, item, BATCH_BEGAN, Some(Duration::MAX)))
}

/// Notes that a record of a watched batch starts. Returns whether it may run; if not, it is parked and has its verdict.
pub(crate) async fn begin(worker: &mut Worker<'_>, position: usize) -> bool {
    let batch = worker.batch;
    let (record, settings) = (&batch.records[position], &*batch.settings);
    let (true, Some(id), Some(origin)) = (
        record.row.start.is_watched,
        record.row.id,
        &record.raw.origin,
    ) else {
        return true;
    };
    let (item, start) = (&origin.item, &record.row.start);
    let before = start.before.unwrap_or(0);
    let most = STARTS_MAX - u32::from(item.is_given_up_soon());
    let patience = match start.counts && before >= most {
        true => patience(record, item, settings),
        false => Duration::MAX,
    };
    let note = note(row_id(id), record, item, NEVER_ENDED, Some(patience));
    // We set the count and do not add to it, so that two deliveries at once count as one.
    let what = Parking::Start(&note, before.saturating_add(start.counts.into()));
    start.is_noted.store(true, Relaxed);
    let rows = warn(ask_between(worker, &what).await, settings);
    let is_parked = rows.iter().any(|it| it.is_parked);
    if is_parked {
        batch.decide(position, Verdict::failed(NEVER_ENDED));
        noted(&[record], Ok(rows), settings);
    }
    !is_parked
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
        if record.row.start.before.is_some() && !record.goes_back() {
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
