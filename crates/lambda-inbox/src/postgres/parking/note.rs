//! The note of a failure or of a start, and what the table answers to it.

use crate::error::Outage;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::record::Record;
use crate::settings::Settings;
use crate::{metrics, process};
use lambda_inbox_store::{Cause, FailedRecord, Neighbours, ParkedRow};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

pub(super) const BEHIND: &str = "it waits behind an earlier record of its group, and runs after it";

/// Kinesis and DynamoDB may discard a record after 24 hours, and the template's mapping gives it up after 23.
const AGE_MAX: Duration = Duration::from_secs(20 * 60 * 60);

/// Whether its source would soon discard it. A producer's time says nothing about that.
pub(super) fn is_expiring(record: &Record, settings: &Settings) -> bool {
    let now = settings.timing.clock.now();
    let age = record
        .raw
        .sent_at
        .and_then(|it| now.duration_since(it).ok());
    let item = record.raw.origin.as_ref().map(|it| &it.item);
    item.is_some_and(|it| {
        it.is_given_up_soon() || it.system.has_a_true_time() && age > Some(AGE_MAX)
    })
}

/// `None` unless the record has run and failed. Another delivery or an outage says nothing about it.
pub(super) fn cause(record: &Record) -> Option<Cause> {
    let is_new = |it: &&Verdict| it.needs_redelivery() && !record.row.is_noted.load(Relaxed);
    let verdict = record.verdict.get().filter(is_new)?;
    match verdict.outcome {
        // Without a note it is given back, and is the first of its group next time.
        _ if record.row.is_due
            && matches!(
                verdict.detail,
                VerdictDetail::Hurried | VerdictDetail::Shared
            ) =>
        {
            None
        }
        _ if record.row.is_due && verdict.detail == VerdictDetail::CutShort => {
            Some(Cause::CutShort)
        }
        // The count makes the next sets smaller.
        _ if verdict.detail == VerdictDetail::Shared => Some(Cause::NotRun),
        Outcome::Poison | Outcome::Mismatch => Some(Cause::Hopeless),
        Outcome::Failed | Outcome::Unknown => Some(Cause::Failed),
        Outcome::Processed
        | Outcome::Ignored
        | Outcome::Duplicate
        | Outcome::Busy
        | Outcome::NotStarted => None,
    }
}

/// What has committed of a batch.
pub(super) fn neighbours(records: &[Record]) -> Option<Neighbours> {
    let has = |outcome| {
        records
            .iter()
            .any(|it| it.verdict.get().is_some_and(|it| it.outcome == outcome))
    };
    match has(Outcome::Processed) {
        true => Some(Neighbours::Processed),
        false => has(Outcome::Duplicate).then_some(Neighbours::Duplicate),
    }
}

pub(super) fn note<'a>(
    record: &'a Record,
    cause: Cause,
    neighbours: Option<Neighbours>,
    settings: &Settings,
) -> Option<FailedRecord<'a>> {
    let (item, verdict) = (&record.raw.origin.as_ref()?.item, record.verdict.get());
    Some(FailedRecord {
        id: record.row.id,
        source: &item.source,
        message_id: item.id.as_deref(),
        key: record.entry.as_ref().map(|it| it.key.id()),
        group: record.group.as_deref(),
        reason: match cause == Cause::Behind && !record.row.is_behind {
            true => BEHIND,
            false => verdict
                .and_then(|it| it.reason.as_deref())
                .unwrap_or_default(),
        },
        record: item.to_json().into_bytes(),
        cause,
        sqlstate: verdict.and_then(|it| it.sqlstate.as_deref()),
        neighbours,
        is_expiring: is_expiring(record, settings),
        patience: settings.patience,
    })
}

/// The notes for these records, and the records in the same order.
pub(super) fn notes<'a>(
    picked: Vec<(&'a Record, Cause)>,
    batch: &[Record],
    settings: &Settings,
) -> (Vec<&'a Record>, Vec<FailedRecord<'a>>) {
    let neighbours = neighbours(batch);
    let with_note = |(it, cause)| Some((it, note(it, cause, neighbours, settings)?));
    picked.into_iter().filter_map(with_note).unzip()
}

pub(super) fn noted(
    records: &[&Record],
    rows: Result<Vec<ParkedRow>, Outage>,
    settings: &Settings,
) {
    let consumer = settings.consumer.as_str();
    let rows = rows.unwrap_or_else(|Outage(reason)| {
        tracing::warn!(
            consumer,
            reason,
            "a failure could not be noted, so its record is not parked yet"
        );
        Vec::new()
    });
    for (record, row) in records.iter().zip(rows) {
        record.row.is_noted.store(true, Relaxed);
        record
            .row
            .is_in_the_table
            .store(row.is_in_the_table, Relaxed);
        record.row.is_stored.store(row.is_stored, Relaxed);
        if row.is_in_the_table && !row.is_stored {
            metrics::increment(metrics::PARKED, consumer);
            let message_id = record.id().unwrap_or_default();
            match process::runs_a_file() {
                true => println!("{message_id}: parked: see `inboxctl parked`"),
                false => {
                    tracing::error!(consumer, message_id, "record parked: see `inboxctl parked`");
                }
            }
        }
    }
}
