//! A worker processes records one after the other on one connection.
//!
//! It takes a lane (records that must run in order) from the batch, and takes another when that one
//! is empty. Each transaction covers a [set](RecordSet) of records, usually just one. To save a
//! round trip, the worker sends the claim of the next record (its BEGIN and key insert) together
//! with the COMMIT of the current one, and carries the result over to the next attempt.

use super::record_set::{RecordSet, TimeLimit};
use crate::batch::Batch;
use crate::batch::timekeeper::Turn;
use crate::batch::turns::SUSPECT_RECEIVE_COUNT;
use crate::error::Outage;
use crate::metrics;
use crate::outcome::Verdict;
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{
    CarriedOver, Claim, ClaimOrConnection, ClaimResult, Connection, Entry, ErrorKind, Failure,
    Hints, Limits, Next, RowClaim, Settled, Slot, Store, StoreError,
};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tracing::Span;

/// `Worker::connect` retries a connection attempt only if it fails within this time. The retry
/// times out after 5 s, so both attempts together take less than 6 s.
const CONNECT_RETRY_WITHIN: Duration = Duration::from_secs(1);

/// When a claim finds a duplicate, it also reads the keys of up to this many upcoming records.
/// Duplicates tend to arrive together, and reading each one separately could cost a WAL flush,
/// because a duplicate is acknowledged only once its row is durable.
const UPCOMING_MAX: usize = 100;

/// A verdict that is not final yet, because its row has committed but may not be on disk. See
/// [`flush`](super::flush).
pub(super) struct Unflushed {
    pub(super) position: usize,
    pub(super) verdict: Verdict,
    /// Whether the claim found the row, instead of inserting it.
    pub(super) is_existing: bool,
    /// The message's span, which stays open until the verdict is final.
    pub(super) span: Span,
}

/// One database connection, and the state of the records that run on it during one invocation.
pub(crate) struct Worker<'a> {
    pub(crate) batch: &'a Batch,
    /// The message groups that have a failed record. Later records in these groups must not run.
    failed_groups: HashSet<&'a str>,
    /// The verdicts that are waiting for a flush to disk.
    pub(super) unflushed: Vec<Unflushed>,
    /// The verdicts of duplicates that are waiting for [`check_duplicates`](Self::check_duplicates).
    pub(super) unchecked: Vec<Unflushed>,
    /// What the previous set left for the next one: its connection, or the claim that was sent with
    /// its COMMIT.
    pub(super) carried_over: CarriedOver,
    /// The permit to use one of the store's limited number of connections.
    slot: Slot,
    /// Whether the next attempt must open a new connection instead of reusing one.
    needs_new_connection: bool,
    /// The positions of the records that remain in the current lane.
    lane: VecDeque<usize>,
}

impl<'a> Worker<'a> {
    /// Creates one worker for each free connection, but no more than `wanted`. The list is empty if
    /// there is no work, or no time to start it.
    ///
    /// This waits only for the first connection, and holds no other while it waits, so that two
    /// invocations in one execution environment cannot block each other.
    pub(crate) async fn create_up_to(wanted: usize, store: &Store, batch: &'a Batch) -> Vec<Self> {
        let wanted = wanted.min(batch.worker_count);
        if wanted == 0 || !batch.deadline.may_start() {
            return Vec::new();
        }
        if store.free_slots() < wanted {
            batch.was_short_of_connections.store(true, Relaxed);
        }
        let Ok(first_slot) = timeout_at(batch.deadline.pre_handler_until(), store.slot()).await
        else {
            return Vec::new();
        };
        let slots = std::iter::once(first_slot).chain(std::iter::from_fn(|| store.try_slot()));
        let workers = slots.take(wanted).map(|slot| Self {
            batch,
            failed_groups: HashSet::new(),
            unflushed: Vec::new(),
            unchecked: Vec::new(),
            carried_over: CarriedOver::Connection(None),
            slot,
            needs_new_connection: false,
            lane: VecDeque::new(),
        });
        workers.collect()
    }

    /// Creates the only worker of a batch, or returns `None` if there is no time for one.
    pub(crate) async fn single(store: &Store, batch: &'a Batch) -> Option<Self> {
        Self::create_up_to(1, store, batch).await.pop()
    }

    /// Obtains a connection before the worker takes any record. `is_first` says whether this is the
    /// batch's first worker. Any other worker that fails to connect just stops, and its error is
    /// not reported as an outage.
    ///
    /// The first worker retries once after a quick failure, which may have been a brief
    /// interruption. After a slow failure or a configuration error, a retry would fail in the same
    /// way.
    pub(crate) async fn connect(&mut self, is_first: bool) -> Result<(), Outage> {
        let started = Instant::now();
        let result = match self.connection().await {
            Err(error)
                if is_first
                    && error.kind() != ErrorKind::Setup
                    && started.elapsed() < CONNECT_RETRY_WITHIN =>
            {
                self.require_new_connection();
                self.connection().await
            }
            result => result,
        };
        let connection = result.map_err(|error| Outage(chain(&error)))?;
        self.return_connection(Some(connection));
        Ok(())
    }

    /// Returns the previous set's connection if there is one, and otherwise an idle or a new
    /// connection. The caller hands it back with [`return_connection`](Self::return_connection).
    pub(crate) async fn connection(&mut self) -> Result<Connection, StoreError> {
        self.connection_until(self.batch.deadline.pre_handler_until())
            .await
    }

    /// Like [`connection`](Self::connection), but with an explicit deadline for connecting.
    pub(crate) async fn connection_until(
        &mut self,
        until: Instant,
    ) -> Result<Connection, StoreError> {
        if std::mem::take(&mut self.needs_new_connection) {
            return self.slot.fresh_connection(until).await;
        }
        match self.take_connection().await {
            Some(connection) => Ok(connection),
            None => self.slot.connection(until).await,
        }
    }

    pub(super) fn store(&self) -> Store {
        self.slot.store()
    }

    /// Stores a connection for the next set. If it is `None`, the next set obtains another
    /// connection.
    pub(crate) fn return_connection(&mut self, connection: Option<Connection>) {
        self.carried_over = CarriedOver::Connection(connection);
    }

    /// Keeps the connection after a failed statement if it is still usable, and returns the error.
    pub(crate) fn recover_connection(&mut self, failure: Failure) -> StoreError {
        self.return_connection(failure.connection);
        failure.error
    }

    /// Closes the current connection, and makes the next attempt open a new one even if an idle
    /// connection is available.
    pub(super) fn require_new_connection(&mut self) {
        self.return_connection(None);
        self.needs_new_connection = true;
    }

    /// Runs a query outside of any claim. After a connection error, it retries once on a new
    /// connection. `query` returns the connection if it is still usable.
    pub(super) async fn query_with_retry<T, F>(
        &mut self,
        until: Instant,
        query: impl Fn(Connection) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = (Option<Connection>, Result<T, StoreError>)>,
    {
        let mut may_retry = true;
        loop {
            let (connection, result) = match Box::pin(self.connection_until(until)).await {
                Ok(connection) => Box::pin(query(connection)).await,
                Err(error) => (None, Err(error)),
            };
            self.return_connection(connection);
            match result {
                Err(error) if may_retry && error.kind() == ErrorKind::Connection => {
                    may_retry = false
                }
                result => return result,
            }
            self.require_new_connection();
        }
    }

    /// Finalizes the verdicts that are still waiting, and leaves the connection open for the next
    /// invocation.
    pub(crate) async fn finish(mut self) {
        self.confirm_unflushed().await;
        self.check_duplicates().await;
        if let Some(connection) = self.take_connection().await {
            connection.keep();
        }
    }

    /// Returns whether the claim of this set was already sent with the previous COMMIT.
    pub(super) fn was_claimed_in_advance(&self, set: &RecordSet) -> bool {
        let CarriedOver::Claimed(entry, _) = &self.carried_over else {
            return false;
        };
        let [position] = set.positions[..] else {
            return false;
        };
        Arc::ptr_eq(self.batch.records[position].entry(), entry)
    }

    /// Claims a set: begins a transaction and inserts the keys. No round trip is needed if an
    /// earlier one already produced the result.
    pub(crate) async fn claim(&mut self, set: &RecordSet) -> Result<ClaimResult, StoreError> {
        if self.was_claimed_in_advance(set)
            && let CarriedOver::Claimed(_, claimed) = self.take_carried_over()
        {
            return Ok(claimed);
        }
        // An earlier claim may have read ahead and already found the rows of all these records.
        if let Some(rows) = set
            .records(self.batch)
            .map(|record| record.existing_row.get().cloned())
            .collect()
        {
            let claim_or_connection = ClaimOrConnection::Connection(self.take_connection().await);
            return Ok(ClaimResult {
                rows,
                claim_or_connection,
            });
        }

        let entries: Vec<_> = set
            .records(self.batch)
            .map(Record::entry)
            .cloned()
            .collect();
        let (upcoming_positions, upcoming_entries): (Vec<_>, Vec<_>) = self.upcoming().unzip();
        let hints = Hints {
            are_new: set.is_new,
            upcoming: &upcoming_entries,
        };
        let limits = Limits {
            claim_wait: set.claim_wait,
            ..self.batch.deadline.limits()
        };
        let connection = self.connection().await?;
        let started = Instant::now();
        let result = connection.claim(&entries, hints, &limits).await;
        metrics::record_claim_duration(&self.batch.settings.consumer, started.elapsed());
        let claimed = result.map_err(|failure| self.recover_connection(*failure))?;

        // If the record was a duplicate, the result also includes the rows of the upcoming records.
        let upcoming_rows = claimed.rows.iter().skip(entries.len());
        for (position, row) in upcoming_positions.into_iter().zip(upcoming_rows) {
            if matches!(row, RowClaim::Existing { .. }) {
                let record = &self.batch.records[position];
                record.existing_row.get_or_init(|| row.clone());
                self.batch.stop_waiting(position);
            }
        }
        Ok(claimed)
    }

    /// Returns the positions and entries of the records that are likely to run next.
    ///
    /// Non-ASCII keys are omitted. If the database's encoding could not represent one of their
    /// characters, the claim of an unrelated message would fail.
    fn upcoming(&self) -> impl Iterator<Item = (usize, Arc<Entry>)> {
        let positions = self
            .lane
            .iter()
            .copied()
            .chain(self.batch.peek_waiting_positions(UPCOMING_MAX));
        positions
            .take(UPCOMING_MAX)
            .filter_map(|position| Some((position, self.batch.records[position].entry.clone()?)))
            .filter(|(_, entry)| entry.key.source().is_ascii() && entry.key.id().is_ascii())
    }

    /// Returns the deadline for a set's handler, which leaves time for the records that are still
    /// waiting.
    pub(crate) fn stop_time(&self, set: &RecordSet, turn: Turn) -> Instant {
        let batch = self.batch;
        let lowest_receive_count = set.records(batch).map(|record| record.receive_count).min();
        let mut contention = batch.contention(lowest_receive_count.unwrap_or_default());
        if let Some(TimeLimit { latest, waiting }) = set.time_limit {
            contention.waiting = waiting;
            contention.workers = 1;
            return batch.timekeeper.stop_time(turn, contention).min(latest);
        }
        // If this handler is stopped, the worker may need a new connection to confirm the unflushed
        // verdicts. Reserve time for that by counting one more waiting message.
        contention.waiting += usize::from(!self.unflushed.is_empty());
        batch.timekeeper.stop_time(turn, contention)
    }

    /// Settles a set: verifies that the open transaction is still the one that the claim began, and
    /// commits it. If possible, the next record is claimed in the same round trip.
    pub(super) async fn settle(&mut self, claim: Claim, set: &RecordSet) -> Settled {
        let limits = self.batch.deadline.limits();
        let is_lane_finished = self.lane.is_empty();
        // With `LAMBDA_INBOX_ONE_FLUSH`, this COMMIT can defer its flush to the next COMMIT.
        // Deferring puts both messages at some risk: the current verdict is not final until the
        // next handler has finished, and that handler may get less time, because some is reserved
        // for confirming this commit. So do not defer if either message is on its third or later
        // delivery, because it may soon move to the dead-letter queue.
        let has_low_receive_count = |record: &Record| record.receive_count < SUSPECT_RECEIVE_COUNT;
        let next = self.peek_next_record().map(|next| Next {
            entry: Arc::clone(next.entry()),
            limits,
            may_defer_flush: has_low_receive_count(next)
                && set.records(self.batch).all(has_low_receive_count),
        });
        let settled = claim.settle(self.batch.deadline.settle_until(), next).await;
        if is_lane_finished && !matches!(settled, Settled::Committed(_) | Settled::Unflushed(_)) {
            // The set may be retried, so release the lane that `peek_next_record` took in advance.
            // Another worker can then process that lane in the meantime.
            self.batch.put_lane(std::mem::take(&mut self.lane));
        }
        settled
    }

    /// Removes and returns the position of the next record in the lane. If the lane is empty and
    /// there is enough time, the worker takes another lane first.
    pub(crate) fn next_position(&mut self) -> Option<usize> {
        self.fill_lane();
        self.lane.pop_front()
    }

    /// Returns whether an earlier record of this record's message group has failed.
    pub(crate) fn is_group_blocked(&self, record: &Record) -> bool {
        let group = record.group.as_deref();
        group.is_some_and(|group| self.failed_groups.contains(group))
    }

    /// Prevents the later records of this record's message group from running.
    pub(crate) fn block_group(&mut self, record: &'a Record) {
        self.failed_groups.extend(record.group.as_deref());
    }

    /// Takes another lane from the batch if the current one is empty and there is enough time.
    fn fill_lane(&mut self) {
        if self.lane.is_empty() && self.batch.timekeeper.may_start() {
            self.lane = self.batch.take_lane();
        }
    }

    /// Returns the next record without removing it from the lane, but only if it is going to be
    /// claimed.
    fn peek_next_record(&mut self) -> Option<&'a Record> {
        self.fill_lane();
        let next = &self.batch.records[*self.lane.front()?];
        let may_run = self.batch.timekeeper.may_start() && !self.is_group_blocked(next);
        (may_run && next.is_pending()).then_some(next)
    }

    /// Returns the previous set's connection, outside of any transaction. If a claim was made in
    /// advance, it is no longer needed and is rolled back.
    async fn take_connection(&mut self) -> Option<Connection> {
        match self.take_carried_over() {
            CarriedOver::Connection(connection) => connection,
            CarriedOver::Claimed(_, claimed) => match claimed.claim_or_connection {
                ClaimOrConnection::Claim(claim) => {
                    claim.roll_back(self.batch.deadline.settle_until()).await
                }
                ClaimOrConnection::Connection(connection) => connection,
            },
        }
    }

    fn take_carried_over(&mut self) -> CarriedOver {
        std::mem::replace(&mut self.carried_over, CarriedOver::Connection(None))
    }
}
