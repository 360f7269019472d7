//! The per-record state that an invocation keeps for the parking table. The [parent module](super)
//! explains the statuses `stored`, `parked` and `due`.

use crate::batch::Batch;
use crate::record::Record;
use lambda_inbox_store::ParkedRow;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use uuid::Uuid;

/// The state of a record's *failure row*, which counts its failures.
#[derive(Default)]
pub(crate) struct ParkingState {
    /// The id of the row. It is `None` if the record has neither a unique id nor a key, and so
    /// cannot be distinguished from another record with the same body.
    pub(crate) row_id: Option<Uuid>,
    /// Whether the row existed before this batch.
    pub(crate) had_row: bool,
    /// Whether the record was read from the parking table, rather than delivered by its source.
    pub(crate) is_from_table: bool,
    /// Whether the record moves to the parking table without running, because earlier records of
    /// its group are waiting in the table or because its batch keeps crashing the process.
    pub(crate) is_held_back: bool,
    pub(crate) crash: CrashState,
    is_recorded: AtomicBool,
    is_parked_or_stored: AtomicBool,
    is_stored: AtomicBool,
}

impl ParkingState {
    /// Returns whether this invocation has written the record's result to the table.
    pub(crate) fn is_recorded(&self) -> bool {
        self.is_recorded.load(Relaxed)
    }

    /// Returns whether this invocation has moved the record to the table, so that its source does
    /// not need to deliver it again.
    pub(crate) fn is_parked_or_stored(&self) -> bool {
        self.is_parked_or_stored.load(Relaxed)
    }

    /// Returns whether the record's status was `stored` or `due` when this invocation wrote its
    /// row, which means that it is retried automatically. A `parked` record waits for an operator
    /// instead.
    pub(crate) fn is_stored(&self) -> bool {
        self.is_stored.load(Relaxed)
    }

    /// Updates the state from the row that the database returned when the record's result was
    /// written.
    pub(super) fn update(&self, row: &ParkedRow) {
        self.is_recorded.store(true, Relaxed);
        self.is_parked_or_stored.store(row.is_in_the_table, Relaxed);
        self.is_stored.store(row.is_stored, Relaxed);
    }
}

/// The state of a record's [start row](super::crashes), which counts how often it has started
/// without finishing.
#[derive(Default)]
pub(crate) struct CrashState {
    /// The number of unfinished starts before this batch, or `None` if there was no start row.
    pub(super) unfinished_starts: Option<u32>,
    /// Whether the start row was already stored, due or parked before this batch, normally because
    /// of repeated crashes.
    pub(super) was_parked_or_stored: bool,
    /// Whether the batch runs one record at a time, because an earlier delivery never finished.
    pub(crate) is_isolated: bool,
    /// Whether this attempt increments `unfinished_starts`. The count increases only in the first
    /// batch that a process receives from a shard, so that an outage is not mistaken for a crash.
    pub(super) is_start_counted: bool,
    /// Whether this invocation has written a start row that it has not deleted yet.
    pub(super) start_row_needs_delete: AtomicBool,
}

impl CrashState {
    pub(super) fn new(row: Option<&ParkedRow>) -> Self {
        Self {
            unfinished_starts: row.map(|row| row.failures),
            was_parked_or_stored: row.is_some_and(|row| row.is_in_the_table),
            ..Self::default()
        }
    }

    /// Returns whether a process has crashed while only this record was running. With a bulk
    /// handler and a source that has no delivery limit, this is also true for the first record of a
    /// batch that has crashed twice.
    pub(crate) fn has_crashed_in_isolation(&self) -> bool {
        self.unfinished_starts.is_some_and(|starts| starts > 0)
    }
}

/// A record together with its parking state.
#[derive(Clone, Copy)]
pub(crate) struct TrackedRecord<'a> {
    pub(crate) record: &'a Record,
    pub(crate) state: &'a ParkingState,
}

impl<'a> TrackedRecord<'a> {
    pub(crate) fn at(position: usize, batch: &'a Batch, states: &'a [ParkingState]) -> Self {
        Self {
            record: &batch.records[position],
            state: &states[position],
        }
    }

    /// Returns whether the stream must deliver the record again. Use this instead of
    /// [`Record::needs_redelivery`], which is also true for a record that is now in the table.
    pub(crate) fn needs_redelivery(self) -> bool {
        self.record.needs_redelivery() && !self.state.is_parked_or_stored()
    }

    /// Returns whether this record blocks the later records in its group. A parked record blocks
    /// them only if this invocation retried it from the table (as `stored` or `due`) and then
    /// parked it.
    pub(crate) fn blocks_group(self) -> bool {
        let has_failed_retry = self.state.is_from_table && self.state.is_parked_or_stored();
        self.needs_redelivery() || self.state.is_stored() || has_failed_retry
    }
}

/// Pairs each record with the state at the same position.
pub(crate) fn pair_with_states<'a>(
    records: &'a [Record],
    states: &'a [ParkingState],
) -> Vec<TrackedRecord<'a>> {
    records
        .iter()
        .zip(states)
        .map(|(record, state)| TrackedRecord { record, state })
        .collect()
}
