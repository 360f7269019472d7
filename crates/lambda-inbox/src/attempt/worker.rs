//! A worker: one connection, and the records that run on it one after the other.

use super::set::Set;
use crate::batch::prepare::Job;
use crate::batch::{Batch, NoConnection};
use crate::metrics;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{
    After, Claim, Claimed, Connection, Entry, ErrorKind, Failure, Held, Limits, Next, Settled,
    Slot, StoreError,
};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Retry a failed connect only if it failed faster than this. Both attempts together then take about 5 s.
const AGAIN_WITHIN: Duration = Duration::from_secs(1);

/// We wait for the roll-back of a stopped handler for the time that it ran divided by this, but at least
/// [`ROLL_BACK_MIN`], which is about what a new connection costs.
const ROLL_BACK_PART: u32 = 10;
const ROLL_BACK_MIN: Duration = Duration::from_millis(20);

pub(crate) struct Worker<'a> {
    pub(super) batch: &'a Batch<'a>,
    slot: Slot,
    place: Place,
    lane: VecDeque<Job>,
    /// How many of its claims have met another delivery's.
    pub(super) busy_claims: u32,
    /// Message groups whose later messages must not run.
    stopped: HashSet<Arc<str>>,
}

/// Which connection the next set uses.
#[derive(Default)]
enum Place {
    /// A kept connection, or a new one.
    #[default]
    Any,
    /// A new connection.
    New,
    /// The connection of the previous set.
    Idle(Connection),
    /// The claim of this message. It was sent together with the previous COMMIT.
    Claimed(Arc<Entry>, Claimed),
}

impl<'a> Worker<'a> {
    /// Makes a worker for each free connection, at most `wanted` and at most one for each lane. Waits for the first
    /// connection only, and holds none while it waits, so that two invocations in one environment cannot block each
    /// other. Empty if there is nothing to do or no time for it.
    pub(super) async fn hire(batch: &'a Batch<'a>, wanted: usize) -> Vec<Self> {
        let wanted = wanted.min(batch.settings.connections.get());
        let wanted = batch.count_lanes(wanted);
        if wanted == 0 || !batch.deadline.may_start() {
            return Vec::new();
        }
        let store = &batch.settings.store;
        let Ok(first) = timeout_at(batch.deadline.before_handler(), store.slot()).await else {
            return Vec::new();
        };
        let slots = std::iter::once(first).chain(std::iter::from_fn(|| store.try_slot()));
        let workers = slots.take(wanted).map(|slot| Self::new(batch, slot));
        workers.collect()
    }

    fn new(batch: &'a Batch<'a>, slot: Slot) -> Self {
        Self {
            batch,
            slot,
            place: Place::Any,
            lane: VecDeque::new(),
            busy_claims: 0,
            stopped: HashSet::new(),
        }
    }

    /// Gets a connection before any record is taken. Only the `first` worker of an invocation must have one; the others
    /// are optional.
    ///
    /// If connecting fails at once, we retry once, because the problem may have been short. If it failed slowly, or
    /// somebody has to fix the setup, a retry would fail the same way.
    pub(super) async fn connect(&mut self, first: bool) -> Result<(), NoConnection> {
        let began = Instant::now();
        let connection = match self.connection().await {
            Err(error)
                if first && error.kind() != ErrorKind::Setup && began.elapsed() < AGAIN_WITHIN =>
            {
                self.renew();
                self.connection().await
            }
            connection => connection,
        };
        let connection = connection.map_err(|error| NoConnection(chain(&error)))?;
        self.place = Place::Idle(connection);
        Ok(())
    }

    /// The connection of the previous set, a kept one, or a new one.
    pub(super) async fn connection(&mut self) -> Result<Connection, StoreError> {
        let until = self.batch.deadline.before_handler();
        match std::mem::take(&mut self.place) {
            Place::Idle(connection) => Ok(connection),
            Place::New => self.slot.fresh_connection(until).await,
            Place::Any | Place::Claimed(..) => self.slot.connection(until).await,
        }
    }

    /// Takes a connection back for the next set.
    pub(super) fn put_back(&mut self, connection: Option<Connection>) {
        self.place = connection.map_or(Place::Any, Place::Idle);
    }

    /// Closes the connection; the next set gets another.
    pub(super) fn discard(&mut self) {
        self.place = Place::Any;
    }

    /// The next set gets a new connection, even if one is kept.
    pub(super) fn renew(&mut self) {
        self.place = Place::New;
    }

    /// Keeps the connection for the next invocation.
    pub(super) async fn leave(mut self) {
        self.forget_claim().await;
        if let Place::Idle(connection) = self.place {
            connection.keep();
        }
    }

    /// Opens a transaction and claims a set in it, unless the set was already claimed with the previous COMMIT.
    pub(super) async fn claim(&mut self, set: &Set) -> Result<Claimed, StoreError> {
        let entries = set.entries();
        if let Place::Claimed(entry, _) = &self.place
            && is_alone(entry, &entries)
            && let Place::Claimed(_, claimed) = std::mem::take(&mut self.place)
        {
            return Ok(claimed);
        }
        self.forget_claim().await;
        let limits = Limits {
            claim_wait: set.claim_wait,
            ..self.batch.deadline.limits()
        };
        let connection = self.connection().await?;
        let started = Instant::now();
        let claimed = connection.claim(&entries, &limits).await;
        metrics::claim_duration(&self.batch.settings.consumer, started.elapsed());
        claimed.map_err(|failure| {
            let Failure { error, connection } = *failure;
            self.put_back(connection);
            error
        })
    }

    /// Gives up a claim that was made in advance and is not needed.
    async fn forget_claim(&mut self) {
        let (held, place) = match std::mem::take(&mut self.place) {
            Place::Claimed(_, claimed) => (Some(claimed.held), Place::Any),
            place @ (Place::Any | Place::New | Place::Idle(_)) => (None, place),
        };
        self.place = place;
        match held {
            Some(Held::Claim(claim)) => {
                self.roll_back(claim).await;
            }
            Some(Held::Nothing(connection)) => self.put_back(connection),
            None => {}
        }
    }

    /// Commits a claim, and claims the next message in the same round trip.
    pub(super) async fn settle(&mut self, claim: Claim) -> Settled {
        let limits = self.batch.deadline.limits();
        let is_new_lane = self.lane.is_empty();
        let next = self.next_entry().map(|entry| Next { entry, limits });
        let settled = claim.settle(self.batch.deadline.settle_until(), next).await;
        if is_new_lane && !matches!(settled, Settled::Committed(_)) {
            // The message did not commit and may run again. So another worker can take the next lane.
            self.batch.put_lane(std::mem::take(&mut self.lane));
        }
        settled
    }

    /// Takes the connection, or the next claim, from a settled claim.
    pub(super) fn go_on(&mut self, after: After) {
        match after {
            After::Connection(connection) => self.put_back(connection),
            After::Claimed(entry, claimed) => self.place = Place::Claimed(entry, claimed),
        }
    }

    /// Rolls a claim back.
    pub(super) async fn roll_back(&mut self, claim: Claim) {
        let connection = claim.roll_back(self.batch.deadline.settle_until()).await;
        self.put_back(connection);
    }

    /// Rolls back after a handler was stopped. If its statement still runs, no answer comes, and waiting for one takes
    /// the time of the other messages. So we soon close the connection, and the server rolls back.
    pub(super) async fn roll_back_stopped(&mut self, claim: Claim, ran: Duration) {
        let soon = Instant::now() + (ran / ROLL_BACK_PART).max(ROLL_BACK_MIN);
        let until = soon.min(self.batch.deadline.settle_until());
        self.put_back(claim.roll_back(until).await);
    }

    /// The next record of this worker's lane, or of the next lane if there is time for one.
    pub(super) fn next_job(&mut self) -> Option<Job> {
        self.fill_lane();
        self.lane.pop_front()
    }

    /// The other records of the lane.
    pub(super) fn rest_of_lane(&mut self) -> VecDeque<Job> {
        std::mem::take(&mut self.lane)
    }

    fn fill_lane(&mut self) {
        if self.lane.is_empty() && self.batch.deadline.may_start() {
            let lane = self.batch.next_lane();
            self.lane
                .extend(lane.into_iter().flat_map(|lane| lane.jobs));
        }
    }

    /// The record that runs next, if it is certain to run.
    fn next_entry(&mut self) -> Option<Arc<Entry>> {
        if !self.batch.deadline.may_start() {
            return None;
        }
        self.fill_lane();
        let next = self.lane.front()?;
        let entry = &next.prepared.as_ref().ok()?.entry;
        (!self.is_stopped(next.group.as_ref())).then(|| Arc::clone(entry))
    }

    /// Stops later messages of this group from running.
    pub(super) fn stop_group(&mut self, group: Option<Arc<str>>) {
        self.stopped.extend(group);
    }

    pub(super) fn is_stopped(&self, group: Option<&Arc<str>>) -> bool {
        group.is_some_and(|group| self.stopped.contains(group))
    }
}

fn is_alone(entry: &Arc<Entry>, entries: &[Arc<Entry>]) -> bool {
    matches!(entries, [one] if Arc::ptr_eq(one, entry))
}
