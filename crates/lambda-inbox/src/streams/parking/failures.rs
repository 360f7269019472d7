//! Records failures in the parking table. The database decides whether each record is redelivered
//! or gets the status `stored` or `parked`, and this module applies that decision. The [parent
//! module](super) explains the statuses.

use super::state::{ParkingState, TrackedRecord};
use super::stored_record;
use super::table::query_on_worker;
use crate::batch::Batch;
use crate::deadline::Deadline;
use crate::error::Outage;
use crate::outcome::{Outcome, VerdictDetail};
use crate::postgres::Worker;
use crate::record::Record;
use crate::settings::Settings;
use crate::{metrics, process};
use lambda_inbox_store::{Cause, FailedRecord, Neighbours, ParkedRow, Parking};
use std::time::Duration;

/// The reason that is recorded when a record has to wait behind earlier records of its group.
pub(super) const WAITS_BEHIND_GROUP_REASON: &str =
    "the record is queued behind an earlier record of its group";

/// A record older than this is considered about to expire. Kinesis and DynamoDB may discard a
/// record after 24 hours, and the event source mapping in our deployment template discards a
/// DynamoDB record after 23 hours.
const EXPIRING_AGE: Duration = Duration::from_secs(20 * 60 * 60);

/// A record that must be written to the table, and why.
pub(super) type Failure<'a> = (TrackedRecord<'a>, Cause);

/// Writes the failed records at `positions` to the table, before later records in their groups run.
/// Records without a row id are left for `finish_batch`. If the write fails, the records keep
/// blocking their groups and the batch is redelivered.
pub(crate) async fn record_failures(
    worker: &mut Worker<'_>,
    positions: &[usize],
    states: &[ParkingState],
) {
    let batch = worker.batch;
    let mut failures: Vec<Failure<'_>> = positions
        .iter()
        .map(|&position| TrackedRecord::at(position, batch, states))
        .filter(|tracked| tracked.state.row_id.is_some())
        .filter_map(|tracked| Some((tracked, failure_cause(tracked, &batch.deadline)?)))
        .collect();
    if !failures.is_empty() {
        // First confirm that the worker's earlier commits are on disk. If one was lost, its record
        // must be redelivered and blocks the rest of its group.
        worker.confirm_unflushed().await;
        failures.retain(|(tracked, _)| !worker.is_group_blocked(tracked.record));
    }
    if failures.is_empty() {
        return;
    }
    let (records, rows) = failure_rows(&failures, batch);
    let result = query_on_worker(worker, &Parking::Note(&rows)).await;
    apply_decisions(&records, result, &batch.settings);
}

/// Classifies a record's failure, so that the database can decide whether to park the record.
/// Returns `None` if the verdict does not count as a failure. For example, an outage or a
/// concurrent delivery says nothing about the record itself.
pub(super) fn failure_cause(tracked: TrackedRecord<'_>, deadline: &Deadline) -> Option<Cause> {
    let TrackedRecord { record, state } = tracked;
    let verdict = record.verdict.get()?;
    if !verdict.needs_redelivery() || state.is_recorded() {
        return None;
    }
    match verdict.detail {
        // The failure may not be this record's fault. For a record from the parking table, the
        // attempt is not counted: its reservation is released later, and it runs first in its group
        // next time. For any other record, the attempt is counted, so that a bulk handler retries
        // the record in a smaller set.
        VerdictDetail::FailedInSet
        | VerdictDetail::Stopped {
            is_exempt_from_parking: true,
            ..
        } => {
            return (!state.is_from_table).then_some(Cause::NotRun);
        }
        // For a record from the table, an early timeout is not counted. The database counts
        // `CutShort` as a failure for a `due` record, but retries a `stored` record on its own.
        VerdictDetail::Stopped { running_time, .. } if state.is_from_table => {
            if running_time < deadline.handler_time() / 3 {
                return None;
            }
            if running_time < deadline.handler_time() * 4 / 5 {
                return Some(Cause::CutShort);
            }
        }
        VerdictDetail::Stopped { .. }
        | VerdictDetail::None
        | VerdictDetail::Outage
        | VerdictDetail::Skipped
        | VerdictDetail::HandlerBug => {}
    }
    match verdict.outcome {
        Outcome::Poison | Outcome::Mismatch => Some(Cause::Hopeless),
        Outcome::Failed | Outcome::Unknown => Some(Cause::Failed),
        Outcome::Processed
        | Outcome::Ignored
        | Outcome::Duplicate
        | Outcome::Busy
        | Outcome::NotStarted => None,
    }
}

/// Returns whether the record's source may soon discard it, because the source limits the number of
/// deliveries or the record is older than `EXPIRING_AGE`. The record's age is used only if AWS set
/// its timestamp, because a producer can choose any value.
pub(super) fn is_expiring(record: &Record, settings: &Settings) -> bool {
    let now = settings.timing.clock.now();
    let sent_at = record.raw.sent_at;
    let age = sent_at.and_then(|sent_at| now.duration_since(sent_at).ok());
    let is_old = age.is_some_and(|age| age > EXPIRING_AGE);
    record.raw.stream().is_some_and(|stream| {
        stream.has_delivery_limit() || (stream.system.has_aws_timestamp() && is_old)
    })
}

/// Returns whether any record in the batch has committed and, if so, whether in this delivery or an
/// earlier one. Such a commit shows that the consumer works, so a failing record is probably itself
/// at fault.
pub(super) fn committed_neighbours(records: &[Record]) -> Option<Neighbours> {
    let has_outcome = |outcome| {
        records
            .iter()
            .any(|record| record.outcome() == Some(outcome))
    };
    if has_outcome(Outcome::Processed) {
        Some(Neighbours::Processed)
    } else if has_outcome(Outcome::Duplicate) {
        Some(Neighbours::Duplicate)
    } else {
        None
    }
}

/// Builds a record's row for the parking table.
pub(super) fn failure_row<'a>(
    tracked: TrackedRecord<'a>,
    cause: Cause,
    neighbours: Option<Neighbours>,
    settings: &Settings,
) -> Option<FailedRecord<'a>> {
    let TrackedRecord { record, state } = tracked;
    let stream = record.raw.stream()?;
    let verdict = record.verdict.get();
    let reason = if cause == Cause::Behind && !state.is_held_back {
        Some(WAITS_BEHIND_GROUP_REASON)
    } else {
        verdict.and_then(|verdict| verdict.reason.as_deref())
    };
    Some(FailedRecord {
        id: state.row_id,
        source: &stream.source,
        message_id: stream.id.as_deref(),
        key: record.entry.as_ref().map(|entry| entry.key.id()),
        group: record.group.as_deref(),
        reason: reason.unwrap_or_default(),
        record: stored_record::to_json(stream).into_bytes(),
        cause,
        sqlstate: verdict.and_then(|verdict| verdict.sqlstate.as_deref()),
        neighbours,
        is_expiring: is_expiring(record, settings),
        patience: settings.parking_policy,
    })
}

/// Builds the rows for several failures, and returns them with their records in the same order.
pub(super) fn failure_rows<'a>(
    failures: &[Failure<'a>],
    batch: &Batch,
) -> (Vec<TrackedRecord<'a>>, Vec<FailedRecord<'a>>) {
    let neighbours = committed_neighbours(&batch.records);
    let with_row = |&(tracked, cause): &Failure<'a>| {
        let row = failure_row(tracked, cause, neighbours, &batch.settings)?;
        Some((tracked, row))
    };
    failures.iter().filter_map(with_row).unzip()
}

/// Updates the records' states from the rows that the database returned, and logs each parked
/// record.
pub(super) fn apply_decisions(
    records: &[TrackedRecord<'_>],
    result: Result<Vec<ParkedRow>, Outage>,
    settings: &Settings,
) {
    let consumer = settings.consumer.as_str();
    let rows = result.unwrap_or_else(|Outage(reason)| {
        tracing::warn!(
            consumer,
            reason,
            "a failure could not be noted in the parking table, so the record is not parked yet"
        );
        Vec::new()
    });
    for (TrackedRecord { record, state }, row) in records.iter().zip(rows) {
        state.update(&row);
        let is_parked = row.is_in_the_table && !row.is_stored;
        if !is_parked {
            continue;
        }
        metrics::increment(metrics::PARKED, consumer);
        let message_id = record.id().unwrap_or_default();
        if process::is_event_file_mode() {
            println!("{message_id}: parked: see `inboxctl parked`");
        } else {
            tracing::error!(consumer, message_id, "record parked: see `inboxctl parked`");
        }
    }
}
