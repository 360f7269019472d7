//! A worker: one connection, and the records that run on it one after the other.

use super::record_set::{RecordSet, TimeLimit};
use crate::batch::Batch;
use crate::batch::timekeeper::Turn;
use crate::batch::turns::SUSPECT_FROM;
use crate::error::Outage;
use crate::metrics;
use crate::outcome::Verdict;
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{
    CarriedOver, Claim, ClaimOrConnection, Claimed, Connection, Entry, ErrorKind, Failure, Hints,
    Limits, Next, RowClaim, Settled, Slot, Store, StoreError,
};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tracing::Span;

/// Retry a failed connect only if it failed faster than this. Both attempts together then take about 5 s.
const AGAIN_WITHIN: Duration = Duration::from_secs(1);

/// How many more keys are read with that of a duplicate. Duplicates come together, and a read may end with a flush.
const UPCOMING_MAX: usize = 100;

/// A verdict whose row has committed, and may not be on disk.
pub(super) struct Unflushed {
    pub(super) position: usize,
    pub(super) verdict: Verdict,
    /// The message's own span, which stays open until it has an outcome.
    pub(super) span: Span,
}

pub(crate) struct Worker<'a> {
    pub(crate) batch: &'a Batch,
    /// Groups whose later messages must not run.
    failed_groups: HashSet<&'a str>,
    /// Verdicts that wait for the disk.
    pub(super) unflushed: Vec<Unflushed>,
    /// What the previous set has left: its connection, or the claim that was sent with its COMMIT.
    pub(super) carried_over: CarriedOver,
    /// The right to one of the process's connections.
    slot: Slot,
    needs_new_connection: bool,
    lane: VecDeque<usize>,
}

impl<'a> Worker<'a> {
    /// Makes a worker for each free connection, at most `wanted`. Waits for the first
    /// connection only, and holds none while it waits, so that two invocations in one environment cannot block each
    /// other. Empty if there is nothing to do or no time for it.
    pub(crate) async fn create_up_to(wanted: usize, store: &Store, batch: &'a Batch) -> Vec<Self> {
        let wanted = wanted.min(batch.workers);
        if wanted == 0 || !batch.deadline.may_start() {
            return Vec::new();
        }
        if store.free_slots() < wanted {
            batch.was_short_of_connections.store(true, Relaxed);
        }
        let Ok(first) = timeout_at(batch.deadline.before_handler(), store.slot()).await else {
            return Vec::new();
        };
        let slots = std::iter::once(first).chain(std::iter::from_fn(|| store.try_slot()));
        let workers = slots.take(wanted).map(|slot| Self {
            batch,
            failed_groups: HashSet::new(),
            unflushed: Vec::new(),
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

    /// Gets a connection before any record is taken. Only the `first` worker of an invocation must have one; the others
    /// are optional.
    ///
    /// If connecting fails at once, we retry once, because the problem may have been short. If it failed slowly, or
    /// somebody has to fix the setup, a retry would fail the same way.
    pub(crate) async fn connect(&mut self, first: bool) -> Result<(), Outage> {
        let began = Instant::now();
        let connection = match self.connection().await {
            Err(error)
                if first && error.kind() != ErrorKind::Setup && began.elapsed() < AGAIN_WITHIN =>
            {
                self.require_new_connection();
                self.connection().await
            }
            connection => connection,
        };
        let connection = connection.map_err(|error| Outage(chain(&error)))?;
        self.return_connection(Some(connection));
        Ok(())
    }

    /// The connection of the previous set, a kept one, or a new one.
    pub(crate) async fn connection(&mut self) -> Result<Connection, StoreError> {
        self.connection_until(self.batch.deadline.before_handler())
            .await
    }

    pub(crate) async fn connection_until(
        &mut self,
        until: Instant,
    ) -> Result<Connection, StoreError> {
        if std::mem::take(&mut self.needs_new_connection) {
            return self.slot.fresh_connection(until).await;
        }
        match self.idle_connection().await {
            Some(connection) => Ok(connection),
            None => self.slot.connection(until).await,
        }
    }

    /// Takes a connection back for the next set. With `None`, the next set gets another.
    pub(crate) fn return_connection(&mut self, connection: Option<Connection>) {
        self.carried_over = CarriedOver::Connection(connection);
    }

    /// Takes the connection back after a statement has failed.
    pub(crate) fn recover_connection(&mut self, failure: Failure) -> StoreError {
        self.return_connection(failure.connection);
        failure.error
    }

    /// The next set gets a new connection, even if one is kept.
    pub(super) fn require_new_connection(&mut self) {
        self.return_connection(None);
        self.needs_new_connection = true;
    }

    /// Gives the last verdicts, and keeps the connection for the next invocation.
    pub(crate) async fn finish(mut self) {
        self.confirm_unflushed().await;
        if let Some(connection) = self.idle_connection().await {
            connection.keep();
        }
    }

    /// Whether the set was claimed with the previous COMMIT.
    pub(super) fn has_claimed(&self, set: &RecordSet) -> bool {
        matches!((&self.carried_over, &set.positions[..]), (CarriedOver::Claimed(entry, _), &[only])
            if Arc::ptr_eq(self.batch.records[only].entry(), entry))
    }

    /// Opens a transaction and claims a set in it, unless we have the answer already.
    pub(crate) async fn claim(&mut self, set: &RecordSet) -> Result<Claimed, StoreError> {
        if self.has_claimed(set)
            && let CarriedOver::Claimed(_, claimed) = self.take_carried_over()
        {
            return Ok(claimed);
        }
        if let Some(rows) = set
            .records(self.batch)
            .map(|it| it.stored.get().cloned())
            .collect()
        {
            let claim_or_connection = ClaimOrConnection::Connection(self.idle_connection().await);
            return Ok(Claimed {
                rows,
                claim_or_connection,
            });
        }
        let entries: Vec<_> = set
            .records(self.batch)
            .map(Record::entry)
            .cloned()
            .collect();
        let (later, upcoming): (Vec<_>, Vec<_>) = self.upcoming().unzip();
        let hints = Hints {
            are_new: set.is_new,
            upcoming: &upcoming,
        };
        let limits = Limits {
            claim_wait: set.claim_wait,
            ..self.batch.deadline.limits()
        };
        let connection = self.connection().await?;
        let started = Instant::now();
        let claimed = connection.claim(&entries, hints, &limits).await;
        metrics::claim_duration(&self.batch.settings.consumer, started.elapsed());
        let claimed = claimed.map_err(|failure| self.recover_connection(*failure))?;
        for (position, row) in later
            .into_iter()
            .zip(claimed.rows.iter().skip(entries.len()))
        {
            if matches!(row, RowClaim::Existing { .. }) {
                self.batch.records[position]
                    .stored
                    .get_or_init(|| row.clone());
                self.batch.stop_waiting(position);
            }
        }
        Ok(claimed)
    }

    /// The records that run next. A key outside of ASCII is left out: if the database's encoding lacks a character, it would
    /// fail another message's query.
    fn upcoming(&self) -> impl Iterator<Item = (usize, Arc<Entry>)> {
        let positions = self
            .lane
            .iter()
            .copied()
            .chain(self.batch.next_waiting(UPCOMING_MAX));
        positions
            .take(UPCOMING_MAX)
            .filter_map(|it| Some((it, self.batch.records[it].entry.clone()?)))
            .filter(|(_, entry)| entry.key.source().is_ascii() && entry.key.id().is_ascii())
    }

    /// When to stop a set's handler.
    pub(crate) fn stop_at(&self, set: &RecordSet, turn: Turn) -> Instant {
        let batch = self.batch;
        let receives = set.records(batch).map(|it| it.receive_count).min();
        let mut demand = batch.contention(receives.unwrap_or_default());
        if let Some(TimeLimit { latest, waiting }) = set.time_limit {
            (demand.waiting, demand.workers) = (waiting, 1);
            return batch.turns.stop_at(turn, demand).min(latest);
        }
        // If this handler is stopped, verdicts that wait for the disk may need a new connection. They get the time of one message.
        demand.waiting += usize::from(!self.unflushed.is_empty());
        batch.turns.stop_at(turn, demand)
    }

    /// Commits the claim of a set, and claims the next message in the same round trip.
    pub(super) async fn settle(&mut self, claim: Claim, set: &RecordSet) -> Settled {
        let limits = self.batch.deadline.limits();
        let is_new_lane = self.lane.is_empty();
        // A message that has come back twice must not risk one of its last receives on the next handler. Nor must it give up
        // time so that others can be confirmed.
        let is_young = |record: &Record| record.receive_count < SUSPECT_FROM;
        let next = self.next_record().map(|next| Next {
            entry: Arc::clone(next.entry()),
            limits,
            may_defer_flush: is_young(next) && set.records(self.batch).all(is_young),
        });
        let settled = claim.settle(self.batch.deadline.settle_until(), next).await;
        if is_new_lane && !matches!(settled, Settled::Committed(_) | Settled::Unflushed(_)) {
            // The message did not commit and may run again. So another worker can take the next lane.
            self.batch.put_lane(std::mem::take(&mut self.lane));
        }
        settled
    }

    /// The next record of this worker's lane, or of the next lane if there is time for one.
    pub(crate) fn next_position(&mut self) -> Option<usize> {
        self.fill_lane();
        self.lane.pop_front()
    }

    pub(crate) fn is_group_blocked(&self, record: &Record) -> bool {
        let group = record.group.as_deref();
        group.is_some_and(|group| self.failed_groups.contains(group))
    }

    /// Keeps the later records of this record's group from running.
    pub(crate) fn block_group(&mut self, record: &'a Record) {
        self.failed_groups.extend(record.group.as_deref());
    }

    fn fill_lane(&mut self) {
        if self.lane.is_empty() && self.batch.turns.may_start() {
            self.lane = self.batch.take_lane();
        }
    }

    /// The record that runs next, if it is certain to run.
    fn next_record(&mut self) -> Option<&'a Record> {
        self.fill_lane();
        let next = &self.batch.records[*self.lane.front()?];
        let runs = self.batch.turns.may_start() && !self.is_group_blocked(next);
        (runs && next.is_pending()).then_some(next)
    }

    /// The connection of the previous set. Gives up a claim that was made in advance and is not needed.
    async fn idle_connection(&mut self) -> Option<Connection> {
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
