//! One invocation: its records, which of them may run at once, and their verdicts.
//!
//! A lane is a list of records that run one after the other on one connection, in the order of arrival. Records with the
//! same key share a lane, so that the second copy of a message waits for the first. So do records of the same group.
//! We do not drop a copy up front, because it may succeed after the first has failed.

mod engine;
#[cfg(any(feature = "dynamodb", feature = "redis"))]
mod own_turn;
mod report;
mod response;
pub(crate) mod span;
pub(crate) mod supervise;
pub(crate) mod timekeeper;
pub(crate) mod turns;
mod verdicts;

pub(crate) use self::engine::Engine;
pub(crate) use self::response::partial_batch_response;

use self::report::report;
use self::timekeeper::Timekeeper;
use self::turns::{Contention, KeyStatus, Seen};
use crate::deadline::Deadline;
use crate::error::{InboxError, Outage};
use crate::metrics;
use crate::outbox::Published;
use crate::outcome::Verdict;
use crate::record::Record;
use crate::settings::{OutagePolicy, Settings};
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tracing::Span;

/// The state of one invocation. Nothing of it is kept after the response.
pub(crate) struct Batch {
    pub(crate) settings: Arc<Settings>,
    pub(crate) deadline: Deadline,
    /// In the order of arrival. A record's index is its position.
    pub(crate) records: Vec<Record>,
    pub(crate) span: Span,
    pub(crate) turns: Timekeeper,
    /// How many of its messages may run at once.
    pub(crate) workers: usize,
    /// What its handlers have put into the outbox.
    pub(crate) published: Arc<Published>,
    /// Whether other invocations held connections that this one needed.
    pub(crate) was_short_of_connections: AtomicBool,
    /// The lanes that no worker has taken.
    lanes: Mutex<VecDeque<VecDeque<usize>>>,
    /// The records in these lanes whose handler may have to run.
    waiting: Mutex<HashSet<usize>>,
}

impl Batch {
    pub(crate) fn new(
        settings: Arc<Settings>,
        deadline: Deadline,
        records: Vec<Record>,
        rolls_back: bool,
    ) -> Self {
        let receives: Vec<_> = records.iter().map(|it| it.receive_count).collect();
        let is_sqs = records.iter().all(|it| it.raw.is_from_sqs());
        let is_patient = turns::is_patient(rolls_back, is_sqs, &receives);
        Self {
            workers: turns::at_once(is_sqs, &receives, settings.connections.get()),
            turns: Timekeeper::new(deadline.clone(), is_patient),
            span: span::batch(&settings.consumer, &records),
            published: Published::new(settings.table.schema.clone()),
            settings,
            deadline,
            records,
            was_short_of_connections: AtomicBool::new(false),
            lanes: Mutex::default(),
            waiting: Mutex::default(),
        }
    }

    /// Whether the batch is from SQS, rather than from a stream or a broker.
    pub(crate) fn is_from_sqs(&self) -> bool {
        self.records.iter().all(|record| record.raw.is_from_sqs())
    }

    /// It is the same in all records.
    pub(crate) fn queue_arn(&self) -> Option<&str> {
        self.records
            .iter()
            .find_map(|it| it.raw.event_source_arn.as_deref())
    }

    /// Whether the engine must look up all keys and call [`acknowledge_first`](Self::acknowledge_first).
    pub(crate) fn needs_lookup_first(&self) -> bool {
        turns::needs_lookup_first(self.records.iter().map(|record| record.receive_count))
    }

    /// Gives their verdicts to the finished records, and to those that are held for them. `found` has an item for each record.
    ///
    /// Only a response acknowledges. If one handler ends each invocation, finished records would follow it to the dead-letter queue.
    pub(crate) fn acknowledge_first(&self, found: &[KeyStatus]) {
        let seen = self.records.iter().zip(found).map(|(record, &found)| Seen {
            receives: record.receive_count,
            group: record.group.as_deref(),
            found,
        });
        let seen: Vec<_> = seen.collect();
        for position in turns::finished(&seen) {
            self.set_verdict(position, Verdict::duplicate());
        }
        let mut held = turns::held(&seen);
        held.retain(|&it| self.records[it].is_pending());
        if !held.is_empty() {
            tracing::warn!(
                consumer = self.settings.consumer.as_str(),
                held = held.len(),
                "finished messages have come back twice, so an earlier invocation has probably timed out or crashed; they \
                 are acknowledged first, and the other messages that have come back run at their next delivery"
            );
        }
        for position in held {
            self.set_verdict(position, Verdict::deferred());
        }
    }

    /// Sorts the records into lanes, and returns how many there are. A lane whose records all have a verdict is left out.
    pub(crate) fn make_lanes(&self) -> usize {
        self.make_lanes_by(|position| self.records[position].receive_count)
    }

    /// Like [`make_lanes`](Self::make_lanes), but orders the lanes as if each record had the
    /// receive count that `receive_count` returns for its position.
    pub(crate) fn make_lanes_by(&self, receive_count: impl Fn(usize) -> u32) -> usize {
        let mut lanes = lanes(&self.records);
        lanes.retain(|lane| {
            lane.iter()
                .any(|&it| self.records[it].verdict.get().is_none())
        });
        let describe = |lane: &VecDeque<usize>| {
            let receives = lane
                .iter()
                .filter(|&&position| self.records[position].rejection.is_none())
                .map(|&position| receive_count(position));
            let id = lane.back().and_then(|&last| self.records[last].id());
            (receives.max().unwrap_or_default(), id.unwrap_or_default())
        };
        let described: Vec<_> = lanes.iter().map(describe).collect();
        for index in turns::order(&described).into_iter().rev() {
            self.put_lane(std::mem::take(&mut lanes[index]));
        }
        lanes.len()
    }

    /// The next lane; empty if none is left.
    pub(crate) fn take_lane(&self) -> VecDeque<usize> {
        let lane = lock(&self.lanes).pop_front().unwrap_or_default();
        for &position in &lane {
            self.stop_waiting(position);
        }
        lane
    }

    /// Gives a lane back that was not begun.
    pub(crate) fn put_lane(&self, lane: VecDeque<usize>) {
        if !lane.is_empty() {
            self.start_waiting(lane.iter().copied());
            lock(&self.lanes).push_front(lane);
        }
    }

    /// The first `count` records that wait for a worker, without the lanes that the other workers take next.
    pub(crate) fn next_waiting(&self, count: usize) -> Vec<usize> {
        let lanes = lock(&self.lanes);
        let later = lanes.iter().skip(self.workers - 1);
        later.flatten().copied().take(count).collect()
    }

    /// Those of these records that are open wait for a worker from now on.
    pub(crate) fn start_waiting(&self, positions: impl Iterator<Item = usize>) {
        lock(&self.waiting).extend(positions.filter(|&it| self.records[it].is_pending()));
    }

    /// No handler is stopped for this record from now on, for example because it is known to be a duplicate.
    pub(crate) fn stop_waiting(&self, position: usize) {
        lock(&self.waiting).remove(&position);
    }

    /// Who wants to run now, as seen by a record whose lane a worker has taken.
    pub(crate) fn contention(&self, receives: u32) -> Contention {
        Contention {
            receives,
            waiting: lock(&self.waiting).len(),
            workers: self.workers,
        }
    }

    /// Gives a record its verdict, unless it has one. Logs it and calls the outcome hook.
    pub(crate) fn set_verdict(&self, position: usize, verdict: Verdict) {
        let record = &self.records[position];
        self.stop_waiting(position);
        record.verdict.get_or_init(|| {
            report(&self.settings, position, record, &verdict);
            verdict
        });
    }

    /// Gives a verdict to the records that did not run, because there was no connection or no time. Counts all outcomes.
    pub(crate) fn complete_verdicts(&self, outage: Option<Outage>) {
        let untouched = outage.map_or_else(|| Verdict::could_not_start(self), Verdict::outage);
        let records = self.records.iter().enumerate();
        for (position, record) in records.filter(|(_, it)| it.verdict.get().is_none()) {
            self.set_verdict(
                position,
                record.rejection.as_ref().unwrap_or(&untouched).clone(),
            );
        }
        metrics::count(
            &self.settings.consumer,
            self.verdicts().map(|it| it.outcome),
        );
    }

    /// Why the invocation must fail as a whole, if it must.
    pub(crate) fn check_invocation(&self) -> Result<(), InboxError> {
        let consumer = self.settings.consumer.clone();
        let count = self.records.iter().filter(|it| it.id().is_none()).count();
        if count > 0 {
            return Err(InboxError::Unidentified { consumer, count });
        }
        if let Some(outage) = self.verdicts().find(|verdict| verdict.is_outage())
            && self.settings.outage == OutagePolicy::FailInvocation
            && !self.records.iter().any(Record::is_committed)
        {
            metrics::increment(metrics::OUTAGES, consumer.as_str());
            let source = Outage(outage.reason.clone().unwrap_or_default().into_owned());
            return Err(InboxError::Outage { consumer, source });
        }
        Ok(())
    }

    pub(crate) fn verdicts(&self) -> impl Iterator<Item = &Verdict> {
        self.records.iter().filter_map(|it| it.verdict.get())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Puts records with the same key or the same group into one lane.
fn lanes(records: &[Record]) -> Vec<VecDeque<usize>> {
    // A lane is named by the position of its first record.
    let mut lane_of: Vec<usize> = (0..records.len()).collect();
    let (mut first_of_key, mut first_of_group) = (HashMap::new(), HashMap::new());
    for (position, record) in records.iter().enumerate() {
        let (entry, group) = (record.entry.as_ref(), record.group.as_deref());
        let same_key = entry.map(|it| *first_of_key.entry(&it.key).or_insert(position));
        let same_group = group.map(|it| *first_of_group.entry(it).or_insert(position));
        // It joins the lanes of both. If these differ, they become one.
        for earlier in same_key.into_iter().chain(same_group) {
            let (a, b) = (lane_of[earlier], lane_of[position]);
            let (into, from) = (a.min(b), a.max(b));
            if into != from {
                let moved = lane_of[from..=position]
                    .iter_mut()
                    .filter(|it| **it == from);
                moved.for_each(|lane| *lane = into);
            }
        }
    }
    let mut lanes = vec![VecDeque::new(); records.len()];
    for (position, lane) in lane_of.into_iter().enumerate() {
        lanes[lane].push_back(position);
    }
    lanes.retain(|lane| !lane.is_empty());
    lanes
}
