//! The parking table, `inbox_parked`, which takes the place of a dead-letter queue for streams.
//!
//! Each failure is counted in the record's row. The SQL function `judge_record` then decides
//! whether the source must redeliver the batch, or whether the record waits in the table instead. A
//! record with the status `stored` is retried automatically. A record with the status `parked`
//! waits until an operator queues it for a retry, which changes its status to `due`.
//!
//! The records of a *group*, such as those with the same partition key, run in order. Later ones
//! may overtake a parked record, but only after its row is on disk. So a record with a group is
//! parked only if `overtake` is enabled, or if an operator skips it.
//!
//! # The rule
//! It is the same in all three languages, and `tests/conformance/parking` tests it.
//!
//! 1. A record is parked after three failures and `LAMBDA_INBOX_PARK_AFTER_S`. It is parked
//!    immediately if it can never succeed: its body cannot be decoded, it has no key, it is a
//!    mismatch, or the handler's error is permanent. A record whose group must wait is stored
//!    instead, which fires `WaitingRecordsAlarm` rather than `ParkedAlarm`.
//! 2. At most five records are parked between two successes. No record is parked for a missing
//!    table, column or privilege, a full disk or a lock timeout, unless other records are still
//!    committing.
//! 3. After an hour or 500 failures, a record is stored, and rules 1 and 2 may park it later. A
//!    longer `LAMBDA_INBOX_PARK_AFTER_S` replaces that hour.
//!
//! A record is stored sooner if other records are committing, so that the stream does not wait for
//! each bad one. It is stored after three failures if its source would soon discard it, which
//! applies on ActiveMQ, on RabbitMQ quorum queues, and to Kinesis or DynamoDB records that are 20
//! hours old.
//!
//! A record that crashes the process or blocks the thread also counts as failing (see [`crashes`]).
//! In a bulk handler, a record is only parked for its own failure, never for that of its set, and
//! parked and stored records are rerun one at a time. Streams with the same name count as one
//! source, even in different accounts.
//!
//! Retried records run in order within their group, although retrying one by its id overtakes the
//! parked records before it. If one fails again, the retried records behind it are parked again
//! too. The prune keeps the key of a parked record, so that a retry cannot process it twice.
//!
//! # Limitations
//! - A stored record waits 30 seconds if it fails while others commit or if it needs more time, and
//!   a few minutes if it crashes the process. `inboxctl parked retry` ends the wait. After such a
//!   crash, Lambda redelivers that invocation's batch.
//! - A slow or hanging record stays stored if no batch leaves it four fifths of the function's
//!   time. It then slows down its stream until an operator invokes the function.
//! - While a group is waiting in the table, each of its new records is stored there immediately,
//!   which takes up space in the database.
//! - If a batch cannot finish within ActiveMQ's six redeliveries, its last records are stored.
//!   After two function timeouts, ActiveMQ may move a batch to its DLQ before that happens.
//! - Amazon MQ has no groups, so new messages do not wait for stored ones. While nothing commits,
//!   only the first 100 stored messages are tried.
//! - The inbox does not know a Kafka topic's retention, or any lower limits on the event source
//!   mapping. `inboxctl doctor` checks the mapping.
//! - If Lambda bisects a batch in the middle of an aggregated Kinesis record, a part is redelivered
//!   with a different number. With the default key, its `failing` row then remains until an
//!   operator drops it.
//!
//! # Why this rule
//! A retry limit discards a batch's good records along with the bad one, and cannot distinguish
//! poison from an outage. Nor can a list of SQLSTATEs, because most bad releases fail outside of
//! SQL. The evidence is instead the consumer's latest key, which shows whether other records
//! succeed and costs a healthy batch nothing. Five records may be parked without it, because a
//! blocked group can only show that the consumer works by overtaking its first record. Storing
//! every failed record immediately would copy a busy stream into the database.

mod close;
pub(super) mod crashes;
mod failures;
mod state;
pub(crate) mod stored_record;
mod table;

pub(super) use self::close::finish_batch;
pub(crate) use self::crashes::SeenShards;
pub(super) use self::failures::record_failures;
pub(super) use self::state::{ParkingState, TrackedRecord, pair_with_states};
pub(super) use self::table::reserve_time;

use self::failures::WAITS_BEHIND_GROUP_REASON;
use self::state::CrashState;
use self::table::{query, query_deadline};
use super::events::to_record;
use crate::deadline::Deadline;
use crate::error::Outage;
use crate::outcome::{Verdict, VerdictDetail};
use crate::postgres::Database;
use crate::record::Record;
use crate::settings::Settings;
use lambda_inbox_connect::facts::{MANAGED_TIMEOUT_MAX, TIMEOUT_MAX};
use lambda_inbox_store::{ParkedRow, Parking};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// The clock skew that is tolerated when checking whether the invocation's remaining time is
/// plausible.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

/// The UUID namespace of row ids. The Node and Python packages use the same one.
const ROW_NAMESPACE: Uuid = Uuid::from_u128(0x6c61_6d62_6461_5d69_8e62_6f78_0000_0002);

/// The result of looking up a batch in the parking table before it runs.
pub(super) struct Lookup {
    /// The state of each record, by its position.
    pub(super) states: Vec<ParkingState>,
    /// Whether the consumer has any records with the status `stored` or `due`.
    pub(super) has_waiting_records: bool,
}

/// Reads the failure history of a batch's records. If a record is already `parked` or `stored`, or
/// must wait behind earlier records of its group, its `rejection` is set so that it does not run.
pub(super) async fn look_up(
    database: &Database,
    seen_shards: &SeenShards,
    records: &mut [Record],
    deadline: &Deadline,
    is_bulk: bool,
) -> Result<Lookup, Outage> {
    let settings = &*database.settings;
    let mut states = Vec::with_capacity(records.len());
    let mut ids = Vec::new();
    for record in records.iter() {
        let mut state = ParkingState::default();
        state.row_id = row_id(record, settings);
        if let Some(id) = state.row_id {
            ids.extend([id, crashes::start_row_id(id)]);
        }
        states.push(state);
    }
    let request = Parking::FailedBefore(&ids);
    let rows = query(database, &request, deadline.pre_handler_until()).await?;
    for (record, state) in records.iter_mut().zip(&mut states) {
        apply_history(record, state, &rows);
    }
    // The query returns a row without an id to signal that some records are `stored` or `due`.
    let has_waiting_records = rows.iter().any(|row| row.id.is_none());
    if has_waiting_records {
        hold_back_groups(database, records, &mut states, deadline).await?;
    }
    let start = crashes::plan_batch(settings, seen_shards, records, &mut states, is_bulk);
    if let Some((row, count)) = start {
        let request = Parking::Start(&row, count);
        let result = query(database, &request, deadline.pre_handler_until()).await;
        crashes::rows_or_warn(result, settings);
    }
    Ok(Lookup {
        states,
        has_waiting_records,
    })
}

/// Updates a record and its state from its failure row and its [start row](crashes), if they exist.
fn apply_history(record: &mut Record, state: &mut ParkingState, rows: &[ParkedRow]) {
    let find_row = |id: Uuid| rows.iter().find(|row| row.id == Some(id));
    let failure_row = state.row_id.and_then(find_row);
    let start_row = state.row_id.map(crashes::start_row_id).and_then(find_row);
    state.crash = CrashState::new(start_row);
    if let Some(row) = failure_row {
        state.had_row = true;
        record.receive_count = row.failures.saturating_add(1);
    }
    let mut own_rows = failure_row.into_iter().chain(start_row);
    if own_rows.any(|row| row.is_in_the_table) {
        record.entry = None;
        let verdict = Verdict::not_started(
            "an earlier delivery has parked it or stored it for a retry: see `inboxctl parked`",
        );
        record.rejection = Some(verdict.with_detail(VerdictDetail::Skipped));
    }
}

/// Prevents a record from running if its group has `stored` or `due` records. [`finish_batch`] then
/// adds the record to the parking table, behind the others.
async fn hold_back_groups(
    database: &Database,
    records: &mut [Record],
    states: &mut [ParkingState],
    deadline: &Deadline,
) -> Result<(), Outage> {
    fn source_and_group(record: &Record) -> Option<(&str, &str)> {
        Some((&record.raw.stream()?.source, record.group.as_deref()?))
    }
    let groups: BTreeSet<_> = records.iter().filter_map(source_and_group).collect();
    let groups = Vec::from_iter(groups);
    if groups.is_empty() {
        return Ok(());
    }
    let request = Parking::GroupsWaiting(&groups);
    let rows = query(database, &request, deadline.pre_handler_until()).await?;
    let waiting_groups: BTreeSet<_> = groups
        .into_iter()
        .zip(rows)
        .filter(|(_, row)| row.is_stored)
        .map(|(group, _)| group)
        .collect();
    for (record, state) in records.iter().zip(states.iter_mut()) {
        let is_waiting = source_and_group(record).is_some_and(|id| waiting_groups.contains(&id));
        let rejection = record.rejection.as_ref();
        state.is_held_back = is_waiting && rejection.is_none_or(Verdict::needs_redelivery);
    }
    for (record, state) in records.iter_mut().zip(states) {
        if state.is_held_back {
            record.rejection = Some(Verdict::not_started(WAITS_BEHIND_GROUP_REASON));
        }
    }
    Ok(())
}

/// Returns the sources that have `stored` or `due` records.
pub(super) async fn waiting_sources(
    database: &Database,
    deadline: &Deadline,
) -> Result<Vec<String>, Outage> {
    let rows = query(database, &Parking::Sources, deadline.pre_handler_until()).await?;
    let source_name = |row: &ParkedRow| String::from_utf8_lossy(&row.record).into_owned();
    Ok(rows.iter().map(source_name).collect())
}

/// Reserves and returns the next `stored` or `due` records of one source. The result is empty if
/// there are none, or if the table cannot be read. `is_repeated_batch` means that an earlier
/// invocation already completed the current batch (see `Parking::Take`).
pub(super) async fn reserve_waiting_records(
    database: &Database,
    source: &str,
    is_repeated_batch: bool,
    deadline: &Deadline,
) -> (Vec<Record>, Vec<ParkingState>) {
    let mut time_left = query_deadline(deadline).saturating_duration_since(Instant::now());
    // If the remaining time exceeds even the maximum timeout on Lambda Managed Instances, the local
    // clock must be behind. Shorten the reservation, because after a crash the records would stay
    // reserved for all of that time.
    if time_left > MANAGED_TIMEOUT_MAX + CLOCK_TOLERANCE {
        time_left = TIMEOUT_MAX;
    }
    let request = Parking::Take {
        source,
        time: time_left + Duration::from_secs(1),
        is_repeat: is_repeated_batch,
        patience: database.settings.parking_policy,
    };
    let result = query(database, &request, deadline.pre_handler_until()).await;
    let rows = result.unwrap_or_else(|Outage(reason)| {
        let consumer = database.settings.consumer.as_str();
        tracing::warn!(
            consumer,
            reason,
            "could not read the parked records that are due for a retry"
        );
        Vec::new()
    });
    rows.into_iter()
        .enumerate()
        .map(|(position, row)| record_from_row(&row, position))
        .unzip()
}

/// Rebuilds a record and its state from a row of the parking table.
fn record_from_row(row: &ParkedRow, position: usize) -> (Record, ParkingState) {
    let json = str::from_utf8(&row.record).ok();
    let stream = json.and_then(stored_record::from_json);
    let is_readable = stream.is_some();
    let mut record = to_record(stream.unwrap_or_default(), position);
    if !is_readable {
        record.rejection = Some(Verdict::poison("its stored record cannot be read"));
    }
    let mut state = ParkingState::default();
    state.row_id = row.id;
    state.had_row = true;
    state.is_from_table = true;
    (record, state)
}

/// Returns the id of the row that counts a record's failures. The id is derived from values that
/// stay the same across deliveries. It includes the inbox key in place of the source's own id if
/// that id is unreliable. Returns `None` if the record lacks whichever of the two is needed.
pub(crate) fn row_id(record: &Record, settings: &Settings) -> Option<Uuid> {
    let stream = record.raw.stream()?;
    let key = record.entry.as_ref().map(|entry| &entry.key);
    // If the source can repeat ids and the key is scoped to that source (such as `kafka:TOPIC`),
    // prefer the key. It may include a content hash, which distinguishes records with the same id.
    let has_default_scope = key.is_some_and(|key| key.source() == stream.source);
    let prefers_key = has_default_scope && stream.system.may_repeat_keys();
    let id = if stream.system.has_unique_ids() && !prefers_key {
        stream.id.as_deref()?
    } else {
        key?.id()
    };
    let data = match stream.data.as_deref() {
        Some(data) if stream.system.has_stable_body() => data,
        Some(_) | None => "",
    };
    let name = format!("{}\n{}\n{id}\n{data}", settings.consumer, stream.source);
    Some(Uuid::new_v5(&ROW_NAMESPACE, name.as_bytes()))
}
