//! Sources other than SQS take no single record back, and most never give one up. So we count a record's failures in a table, and
//! park it there if it goes on failing. It then counts as done, and its group goes on.
//!
//! A record is overtaken in its group only after its row is on disk.

pub(super) mod crashes;
mod note;
mod table;

use self::note::{note, noted, patience};
use self::table::{ask, ask_between};
use super::database::Database;
use super::worker::Worker;
use crate::deadline::Deadline;
use crate::error::Outage;
use crate::outcome::{Mark, Outcome, Verdict};
use crate::record::Record;
use crate::record::parked_row::Start;
use crate::settings::Settings;
use crate::source::item::Item;
use lambda_inbox_store::{FailedRecord, ParkedRow, Parking};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// The namespace of the rows' ids. The packages have the same.
const ROWS: Uuid = Uuid::from_u128(0x6c61_6d62_6461_5d69_8e62_6f78_0000_0002);

/// Finds out which records have failed before, and keeps those from running that are parked. Returns whether others are due.
pub(crate) async fn look_up(
    database: &Database,
    records: &mut [Record],
    deadline: &Deadline,
) -> Result<bool, Outage> {
    let settings = &*database.settings;
    for record in records.iter_mut() {
        record.row.id = row_id(record, settings);
    }
    let mut ids = Vec::new();
    for id in records.iter().filter_map(|it| it.row.id) {
        ids.extend([id, crashes::row_id(id)]);
    }
    let rows = ask(
        database,
        &Parking::FailedBefore(&ids),
        deadline.before_handler(),
    )
    .await?;
    let find = |id: Option<Uuid>| id.and_then(|id| rows.iter().find(|row| row.id == Some(id)));
    for record in records.iter_mut() {
        let (row, start) = (
            find(record.row.id),
            find(record.row.id.map(crashes::row_id)),
        );
        record.row.start = Start::new(start);
        if let Some(row) = row {
            record.row.was_there = true;
            record.receives = row.failures.saturating_add(1);
        }
        if row.into_iter().chain(start).any(|it| it.is_parked) {
            record.entry = None;
            let verdict =
                Verdict::not_started("an earlier delivery has parked it: see `inboxctl parked`");
            record.refusal = Some(verdict.marked(Mark::Skipped));
        }
    }
    if let Some(note) = crashes::of_the_batch(database, records) {
        crashes::warn(
            ask(
                database,
                &Parking::Start(&note, 0),
                deadline.before_handler(),
            )
            .await,
            settings,
        );
    }
    Ok(rows.iter().any(|row| row.id.is_none()))
}

/// The next records that a person wants to run again.
pub(crate) async fn take_due(database: &Database, deadline: &Deadline) -> Vec<Record> {
    let time = deadline
        .park_until()
        .saturating_duration_since(Instant::now());
    let what = Parking::TakeDue(time + Duration::from_secs(1));
    let rows = ask(database, &what, deadline.before_handler()).await;
    let rows = rows.unwrap_or_else(|Outage(reason)| {
        let consumer = database.settings.consumer.as_str();
        tracing::warn!(
            consumer,
            reason,
            "parked records are due, and could not be read"
        );
        Vec::new()
    });
    let record = |(position, row): (usize, ParkedRow)| {
        let item = str::from_utf8(&row.record).ok().and_then(Item::from_json);
        let is_readable = item.is_some();
        let mut record = Record::of_item(item.unwrap_or_default(), position);
        if !is_readable {
            record.refusal = Some(Verdict::poison("its stored record cannot be read"));
        }
        (record.row.id, record.row.was_there, record.row.is_due) = (row.id, true, true);
        record
    };
    rows.into_iter().enumerate().map(record).collect()
}

/// Notes which of these records have failed, before their groups go on. If that does not work, they stay failed.
pub(crate) async fn note_failures(worker: &mut Worker<'_>, positions: &[usize]) {
    let batch = worker.batch;
    let records = positions.iter().map(|&it| &batch.records[it]);
    let failed = records.filter(|it| it.row.id.is_some() && !worker.is_behind_a_failure(it));
    let (records, failed) = failures(&failed.collect::<Vec<_>>(), &batch.settings);
    if failed.is_empty() {
        return;
    }
    let rows = ask_between(worker, &Parking::Note(&failed)).await;
    noted(&records, rows, &batch.settings);
}

/// After a batch: deletes the rows of records that have committed after all.
///
/// A record without a row's id gets a new one each time. So it is parked last, and only if the batch does not come again.
pub(crate) async fn close(database: &Database, records: &[Record], deadline: &Deadline) {
    let (settings, until) = (&*database.settings, deadline.park_until());
    let (mut committed, mut not_run) = (Vec::new(), Vec::new());
    for record in records.iter().filter(|it| it.row.was_there) {
        if record.is_committed() || record.verdict.get().is_some_and(is_a_skipped_mismatch) {
            committed.extend(record.row.id);
        } else if record.row.is_due && !record.row.is_noted.load(Relaxed) {
            not_run.extend(record.row.id);
        }
    }
    let ended = crashes::ended(records);
    let release = Parking::Release {
        committed: &committed,
        not_run: &not_run,
        ended: &ended,
    };
    if !(committed.is_empty() && not_run.is_empty() && ended.is_empty())
        && let Err(Outage(reason)) = ask(database, &release, until).await
    {
        let consumer = settings.consumer.as_str();
        tracing::warn!(
            consumer,
            reason,
            "`inboxctl parked` may list records that have committed"
        );
    }
    if let Some(note) = crashes::of_the_rest(records) {
        crashes::warn(
            ask(database, &Parking::Start(&note, 0), until).await,
            settings,
        );
    }
    for pick in [never_started, nameless] {
        let (picked, failed) = failures(&pick(records), settings);
        if !failed.is_empty() {
            let rows = ask(database, &Parking::Note(&failed), until).await;
            noted(&picked, rows, settings);
        }
    }
}

/// The records that no worker has reached. They count for a broker that gives up soon.
fn never_started(records: &[Record]) -> Vec<&Record> {
    let waits = |it: &Verdict| it.outcome == Outcome::NotStarted;
    let counted = records.iter().filter(|it| it.row.id.is_some());
    counted
        .filter(|it| it.verdict.get().is_some_and(waits))
        .collect()
}

/// The records that are still open, if all of them have failed and none has a row's id.
fn nameless(records: &[Record]) -> Vec<&Record> {
    let mut open: Vec<&Record> = records.iter().filter(|it| it.goes_back()).collect();
    let has_failed = |it: &Verdict| !matches!(it.outcome, Outcome::NotStarted | Outcome::Busy);
    let is_last = |it: &&Record| it.row.id.is_none() && it.verdict.get().is_some_and(has_failed);
    if !open.iter().all(is_last) {
        open.clear();
    }
    open
}

fn is_a_skipped_mismatch(verdict: &Verdict) -> bool {
    verdict.outcome == Outcome::Mismatch && !verdict.goes_back()
}

/// It is made of what is the same in each delivery. If the source's id may be missing or repeated, the inbox's key stands in for it.
pub(crate) fn row_id(record: &Record, settings: &Settings) -> Option<Uuid> {
    let item = &record.raw.origin.as_ref()?.item;
    let id = match item.system.has_true_ids() {
        true => item.id.as_deref()?,
        false => record.entry.as_ref()?.key.id(),
    };
    let data = item
        .data
        .as_deref()
        .filter(|_| item.system.has_fixed_bodies());
    let data = data.unwrap_or_default();
    let name = format!("{}\n{}\n{id}\n{data}", settings.consumer, item.source);
    Some(Uuid::new_v5(&ROWS, name.as_bytes()))
}

/// Those of the records that have a failure to note, and the notes.
fn failures<'a>(
    records: &[&'a Record],
    settings: &Settings,
) -> (Vec<&'a Record>, Vec<FailedRecord<'a>>) {
    let unnoted = records.iter().filter(|it| !it.row.is_noted.load(Relaxed));
    unnoted
        .filter_map(|&it| Some((it, failure(it, settings)?)))
        .unzip()
}

/// `None` unless the record itself has failed. Another delivery or an outage says nothing about it. Nor does lack of time, but a
/// broker that gives up soon counts that delivery too.
fn failure<'a>(record: &'a Record, settings: &Settings) -> Option<FailedRecord<'a>> {
    let item = &record.raw.origin.as_ref()?.item;
    let verdict = record.verdict.get().filter(|it| it.goes_back())?;
    let is_counted = item.is_given_up_soon() && !record.row.is_due && record.row.id.is_some();
    let last = item.system.last_delivery(&item.headers);
    let if_not_at_fault = match is_counted && last.is_some_and(|last| record.receives >= last) {
        true => Duration::ZERO,
        false => Duration::MAX,
    };
    let patience = match verdict.outcome {
        // Any note parks a record that is due. Without one it stays due, and is the first of its group next time.
        _ if verdict.mark == Mark::Hurried && record.row.is_due => return None,
        _ if verdict.mark == Mark::Shared => Some(if_not_at_fault),
        Outcome::NotStarted if is_counted && !verdict.is_outage() => Some(if_not_at_fault),
        Outcome::Poison | Outcome::Mismatch => None,
        // Without an id, we cannot count its failures.
        Outcome::Failed | Outcome::Unknown if record.row.id.is_none() => None,
        Outcome::Failed | Outcome::Unknown => Some(patience(record, item, settings)),
        Outcome::Processed
        | Outcome::Ignored
        | Outcome::Duplicate
        | Outcome::Busy
        | Outcome::NotStarted => return None,
    };
    let id = record.row.id.unwrap_or_else(Uuid::now_v7);
    let reason = verdict.reason.as_deref().unwrap_or_default();
    Some(note(id, record, item, reason, patience))
}
