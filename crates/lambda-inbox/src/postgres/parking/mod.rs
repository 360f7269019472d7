//! Sources other than SQS take no single record back. So we note a record's failures in a table, and a function in SQL decides
//! whether its batch comes again, or whether the record is stored or parked there. The guide's `parking.md` has the rule.
//!
//! A record is overtaken in its group only after its row is on disk.

mod close;
pub(super) mod crashes;
mod note;
mod table;

pub(crate) use self::close::close;

use self::note::{BEHIND, cause, noted, notes};
use self::table::{ask, ask_between};
use super::database::Database;
use super::worker::Worker;
use crate::deadline::Deadline;
use crate::error::Outage;
use crate::outcome::{Verdict, VerdictDetail};
use crate::record::Record;
use crate::record::parked_row::Start;
use crate::settings::Settings;
use crate::source::stream_record::StreamRecord;
use lambda_inbox_connect::facts::{MANAGED_TIMEOUT_MAX, TIMEOUT_MAX};
use lambda_inbox_store::{ParkedRow, Parking};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// If the clock is behind by no more than this, a function with the longest timeout still keeps its records.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

/// The namespace of the rows' ids. The packages have the same.
const ROWS: Uuid = Uuid::from_u128(0x6c61_6d62_6461_5d69_8e62_6f78_0000_0002);

/// Finds out which records have failed before, and keeps those from running that are in the table or must wait behind one.
/// Returns whether records are stored or due.
pub(crate) async fn look_up(
    database: &Database,
    records: &mut [Record],
    deadline: &Deadline,
    takes_many: bool,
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
            record.receive_count = row.failures.saturating_add(1);
        }
        if row.into_iter().chain(start).any(|it| it.is_in_the_table) {
            record.entry = None;
            let verdict = Verdict::not_started(
                "an earlier delivery has parked it, or stored it: see `inboxctl parked`",
            );
            record.rejection = Some(verdict.with_detail(VerdictDetail::Skipped));
        }
    }
    let are_waiting = rows.iter().any(|row| row.id.is_none());
    if are_waiting {
        hold_groups(database, records, deadline).await?;
    }
    if let Some((note, count)) = crashes::of_the_batch(database, records, takes_many) {
        crashes::warn(
            ask(
                database,
                &Parking::Start(&note, count),
                deadline.before_handler(),
            )
            .await,
            settings,
        );
    }
    Ok(are_waiting)
}

/// Keeps a record from running if its group has stored or due records. [`close()`] stores it behind them.
async fn hold_groups(
    database: &Database,
    records: &mut [Record],
    deadline: &Deadline,
) -> Result<(), Outage> {
    fn group_of(record: &Record) -> Option<(&str, &str)> {
        Some((
            &record.raw.origin.as_ref()?.item.source,
            record.group.as_deref()?,
        ))
    }
    let groups = Vec::from_iter(records.iter().filter_map(group_of).collect::<BTreeSet<_>>());
    if groups.is_empty() {
        return Ok(());
    }
    let rows = ask(
        database,
        &Parking::GroupsWaiting(&groups),
        deadline.before_handler(),
    )
    .await?;
    let waiting = groups.into_iter().zip(rows).filter(|it| it.1.is_stored);
    let waiting: BTreeSet<_> = waiting.map(|it| it.0).collect();
    let are_behind: Vec<_> = records
        .iter()
        .map(|it| group_of(it).is_some_and(|it| waiting.contains(&it)))
        .collect();
    for (record, is_behind) in records.iter_mut().zip(are_behind) {
        if is_behind
            && record
                .rejection
                .as_ref()
                .is_none_or(Verdict::needs_redelivery)
        {
            record.row.is_behind = true;
            record.rejection = Some(Verdict::not_started(BEHIND));
        }
    }
    Ok(())
}

/// The sources that have stored or due records. `None` on tables before version 22.
pub(crate) async fn waiting_sources(
    database: &Database,
    deadline: &Deadline,
) -> Result<Option<Vec<String>>, Outage> {
    let rows = ask(database, &Parking::Sources, deadline.before_handler()).await?;
    let name = |row: ParkedRow| {
        String::from_utf8(row.record)
            .ok()
            .filter(|it| !it.is_empty())
    };
    Ok(rows.into_iter().map(name).collect())
}

/// The next stored or due records of a source, or of all.
pub(crate) async fn take_due(
    database: &Database,
    source: Option<&str>,
    is_repeat: bool,
    deadline: &Deadline,
) -> Vec<Record> {
    let time = deadline
        .park_until()
        .saturating_duration_since(Instant::now());
    // More time than any function has means that the clock is behind. If we died, the records would stay reserved for that long.
    let time = match time > MANAGED_TIMEOUT_MAX + CLOCK_TOLERANCE {
        true => TIMEOUT_MAX,
        false => time,
    };
    let what = Parking::Take {
        source,
        time: time + Duration::from_secs(1),
        is_repeat,
        patience: database.settings.patience,
    };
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
        let item = str::from_utf8(&row.record)
            .ok()
            .and_then(StreamRecord::from_json);
        let is_readable = item.is_some();
        let mut record = Record::from_stream(item.unwrap_or_default(), position);
        if !is_readable {
            record.rejection = Some(Verdict::poison("its stored record cannot be read"));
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
    let failed = records.filter(|it| it.row.id.is_some());
    let mut failed: Vec<_> = failed.filter_map(|it| Some((it, cause(it)?))).collect();
    if !failed.is_empty() {
        // The records before them need their verdicts first.
        worker.confirm().await;
        failed.retain(|it| !worker.is_behind_a_failure(it.0));
    }
    if failed.is_empty() {
        return;
    }
    let (records, notes) = notes(failed, &batch.records, &batch.settings);
    let rows = ask_between(worker, &Parking::Note(&notes)).await;
    noted(&records, rows, &batch.settings);
}

/// It is made of what is the same in each delivery. If the source's id may be missing or repeated, the inbox's key stands in for it.
pub(crate) fn row_id(record: &Record, settings: &Settings) -> Option<Uuid> {
    let item = &record.raw.origin.as_ref()?.item;
    // A key from the content tells records apart that have one id.
    let is_of_its_source = record
        .entry
        .as_ref()
        .is_some_and(|it| it.key.source() == item.source);
    let id =
        match item.system.has_true_ids() && !(is_of_its_source && item.system.may_repeat_keys()) {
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
