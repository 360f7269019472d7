//! Updates the parking table after a batch has run. The [parent module](super) explains the
//! statuses `stored` and `parked`.

use super::crashes;
use super::failures::{Failure, apply_decisions, failure_cause, failure_rows, is_expiring};
use super::state::{ParkingState, TrackedRecord, pair_with_states};
use super::table::{query, query_deadline};
use crate::batch::Batch;
use crate::deadline::Deadline;
use crate::error::Outage;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::Database;
use crate::settings::Settings;
use lambda_inbox_store::{Cause, Parking};
use std::collections::HashSet;
use tokio::time::Instant;

/// The maximum number of records to store per statement. A large batch is stored in chunks, so that
/// the next delivery can continue where this one ran out of time.
const STORE_CHUNK_SIZE: usize = 500;

/// Makes the batch's remaining changes to the parking table. For example, it saves records that
/// must wait for earlier records in their group, or that are about to expire from their source. It
/// also deletes obsolete rows.
pub(crate) async fn finish_batch(database: &Database, batch: &Batch, states: &[ParkingState]) {
    let settings = &*database.settings;
    let records = pair_with_states(&batch.records, states);
    let until = query_deadline(&batch.deadline);
    if !states.iter().any(|state| state.is_from_table) {
        write_failures(
            database,
            batch,
            &expiring_records(&records, settings),
            until,
        )
        .await;
        for chunk in records_to_store(&records).chunks(STORE_CHUNK_SIZE) {
            write_failures(database, batch, chunk, until).await;
            if chunk.iter().any(|(tracked, _)| tracked.needs_redelivery()) {
                break;
            }
        }
        let failures = failed_without_row_id(&records, &batch.deadline);
        write_failures(database, batch, &failures, until).await;
        let count = states.iter().filter(|state| state.is_stored()).count();
        if count > 0 {
            let consumer = settings.consumer.as_str();
            tracing::warn!(
                consumer,
                count,
                "records are stored and will be retried automatically: see `inboxctl parked`"
            );
        }
    }
    release_rows(database, &records, until).await;
    if let Some(row) = crashes::row_for_unstarted(&records, settings) {
        let result = query(database, &Parking::Start(&row, 0), until).await;
        crashes::rows_or_warn(result, settings);
    }
}

async fn write_failures(
    database: &Database,
    batch: &Batch,
    failures: &[Failure<'_>],
    until: Instant,
) {
    if !failures.is_empty() {
        let (records, rows) = failure_rows(failures, batch);
        let result = query(database, &Parking::Note(&rows), until).await;
        apply_decisions(&records, result, &database.settings);
    }
}

/// Returns the records that did not run and are about to expire from their source. Only the first
/// unfinished record of each group is included, so that no later record is stored ahead of it.
fn expiring_records<'a>(records: &[TrackedRecord<'a>], settings: &Settings) -> Vec<Failure<'a>> {
    let mut seen_groups = HashSet::new();
    let mut expiring = Vec::new();
    for &tracked in records.iter().filter(|tracked| tracked.blocks_group()) {
        let TrackedRecord { record, state } = tracked;
        let group = record.group.as_deref();
        let is_first_of_group = group.is_none_or(|group| seen_groups.insert(group));
        let needs_row = state.row_id.is_some() && !state.is_held_back && !state.is_recorded();
        if is_first_of_group && needs_row && is_expiring(record, settings) {
            expiring.push((tracked, Cause::NotRun));
        }
    }
    expiring
}

/// Returns the unfinished records that must wait in the table. A record must wait if it was held
/// back (see `ParkingState::is_held_back`), or if any record in its group was held back or is now
/// `stored` or `due`.
fn records_to_store<'a>(records: &[TrackedRecord<'a>]) -> Vec<Failure<'a>> {
    let waiting_groups: HashSet<&str> = records
        .iter()
        .filter(|tracked| tracked.state.is_held_back || tracked.state.is_stored())
        .filter_map(|tracked| tracked.record.group.as_deref())
        .collect();
    let must_wait = |tracked: &TrackedRecord<'_>| {
        let group = tracked.record.group.as_deref();
        tracked.state.is_held_back || group.is_some_and(|group| waiting_groups.contains(group))
    };
    records
        .iter()
        .filter(|tracked| tracked.needs_redelivery() && must_wait(tracked))
        .map(|&tracked| (tracked, Cause::Behind))
        .collect()
}

/// Returns the failed records that have no stable row id. Each write inserts a new row for such a
/// record, so a redelivery would add it to the table twice. The result is therefore empty if the
/// batch must be redelivered anyway because of another record.
fn failed_without_row_id<'a>(
    records: &[TrackedRecord<'a>],
    deadline: &Deadline,
) -> Vec<Failure<'a>> {
    let mut failures = Vec::new();
    for &tracked in records.iter().filter(|tracked| tracked.needs_redelivery()) {
        match failure_cause(tracked, deadline) {
            Some(cause) if tracked.state.row_id.is_none() => failures.push((tracked, cause)),
            Some(_) | None => return Vec::new(),
        }
    }
    failures
}

/// Deletes the rows of completed records. If this invocation reserved a record in the table for a
/// retry but did not run it, the reservation is released.
async fn release_rows(database: &Database, records: &[TrackedRecord<'_>], until: Instant) {
    let is_skipped_mismatch =
        |verdict: &Verdict| verdict.outcome == Outcome::Mismatch && !verdict.needs_redelivery();
    let mut committed = Vec::new();
    let mut not_run = Vec::new();
    for TrackedRecord { record, state } in records.iter().filter(|tracked| tracked.state.had_row) {
        if record.is_committed() || record.verdict.get().is_some_and(is_skipped_mismatch) {
            committed.extend(state.row_id);
        } else if state.is_from_table && !state.is_recorded() {
            not_run.extend(state.row_id);
        }
    }
    let obsolete = crashes::obsolete_rows(records);
    if committed.is_empty() && not_run.is_empty() && obsolete.is_empty() {
        return;
    }
    let request = Parking::Release {
        committed: &committed,
        not_run: &not_run,
        ended: &obsolete,
    };
    if let Err(Outage(reason)) = query(database, &request, until).await {
        let consumer = database.settings.consumer.as_str();
        tracing::warn!(
            consumer,
            reason,
            "could not update the parking table, so `inboxctl parked` may list records that have \
             committed"
        );
    }
}
