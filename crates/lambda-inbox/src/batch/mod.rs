//! One invocation: its records, which of them may run at once, and their verdicts.
//!
//! A lane is a list of records that run one after the other on one connection, in the order of arrival. Records with the
//! same key share a lane, so that the second copy of a message waits for the first. So do records of the same group.
//! We do not drop a copy up front, because it may succeed after the first has failed.

mod engine;
mod report;
mod response;
pub(crate) mod span;
pub(crate) mod supervise;
pub(crate) mod turns;
mod verdicts;

pub(crate) use self::engine::Engine;
pub(crate) use self::response::response;

use self::report::report;
use self::turns::{SUSPECT_FROM, Turn, Turns};
use crate::deadline::Deadline;
use crate::error::{InboxError, Outage};
use crate::metrics;
use crate::outbox::Published;
use crate::outcome::Verdict;
use crate::record::Record;
use crate::settings::{OutagePolicy, Settings};
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;
use tracing::Span;

/// The state of one invocation. Nothing of it is kept after the response.
pub(crate) struct Batch {
    pub(crate) settings: Arc<Settings>,
    pub(crate) deadline: Deadline,
    /// In the order of arrival. A record's index is its position.
    pub(crate) records: Vec<Record>,
    pub(crate) span: Span,
    pub(crate) turns: Turns,
    /// What its handlers have put into the outbox.
    pub(crate) published: Arc<Published>,
    /// The lanes that no worker has taken.
    lanes: Mutex<VecDeque<VecDeque<usize>>>,
    /// How many records are in these lanes.
    waiting: AtomicUsize,
}

impl Batch {
    pub(crate) fn new(settings: Arc<Settings>, deadline: Deadline, records: Vec<Record>) -> Self {
        Self {
            span: span::batch(&settings.consumer, &records),
            published: Published::new(&settings.table),
            settings,
            deadline,
            records,
            turns: Turns::default(),
            lanes: Mutex::default(),
            waiting: AtomicUsize::new(0),
        }
    }

    /// It is the same in all records.
    pub(crate) fn queue_arn(&self) -> Option<&str> {
        self.records
            .iter()
            .find_map(|it| it.raw.event_source_arn.as_deref())
    }

    /// Whether its records were parked, and run again. They never share a set, because one failure parks a record again.
    pub(crate) fn are_due(&self) -> bool {
        self.records.first().is_some_and(|it| it.row.is_due)
    }

    /// Whether its records run one at a time, because one of them may kill the process.
    pub(crate) fn is_watched(&self) -> bool {
        self.records
            .first()
            .is_some_and(|it| it.row.start.is_watched)
    }

    /// Sorts the records into lanes, and returns how many there are.
    ///
    /// Lanes with the highest receive count come first. Otherwise a batch that runs out of time could leave the same
    /// records behind each time, until they land in the dead-letter queue untouched. But records received [`SUSPECT_FROM`]
    /// times or more come last, in random order: one that never ends must not take the time of the same others each time.
    /// So do records that may kill the process.
    pub(crate) fn make_lanes(&self) -> usize {
        let mut lanes = lanes(&self.records);
        let random = RandomState::new();
        let place = |(index, lane): (usize, &VecDeque<usize>)| {
            let records = lane.iter().map(|&position| &self.records[position]);
            let receives = records.filter(|it| it.refusal.is_none()).map(|it| {
                match it.row.start.is_suspect() {
                    true => SUSPECT_FROM,
                    false => it.receives,
                }
            });
            match receives.max().unwrap_or_default() {
                SUSPECT_FROM.. => (SUSPECT_FROM, Some(random.hash_one(index)), index),
                receives => (SUSPECT_FROM - 1 - receives, None, index),
            }
        };
        let mut order: Vec<_> = lanes.iter().enumerate().map(place).collect();
        order.sort_unstable();
        self.waiting.store(self.records.len(), Relaxed);
        *self.lanes() = order
            .iter()
            .map(|it| std::mem::take(&mut lanes[it.2]))
            .collect();
        self.lanes().len()
    }

    /// The next lane; empty if none is left.
    pub(crate) fn take_lane(&self) -> VecDeque<usize> {
        let lane = self.lanes().pop_front().unwrap_or_default();
        self.waiting.fetch_sub(lane.len(), Relaxed);
        lane
    }

    /// Gives a lane back that was not begun.
    pub(crate) fn put_lane(&self, lane: VecDeque<usize>) {
        if !lane.is_empty() {
            self.waiting.fetch_add(lane.len(), Relaxed);
            self.lanes().push_front(lane);
        }
    }

    /// The first `count` records that wait for a worker, without the lanes that the other workers take next.
    pub(crate) fn next_waiting(&self, count: usize) -> Vec<usize> {
        let lanes = self.lanes();
        let later = lanes.iter().skip(self.settings.connections.get() - 1);
        later.flatten().copied().take(count).collect()
    }

    /// How many records wait for a worker.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    /// When to stop the handler of a single message, if `waiting` others want a worker.
    pub(crate) fn stop_at(&self, turn: Turn, waiting: usize, is_suspect: bool) -> Instant {
        let for_this_worker = waiting.div_ceil(self.settings.connections.get());
        let turn_ends = is_suspect.then(|| {
            self.turns
                .suspect_until(turn, for_this_worker, &self.deadline)
        });
        self.deadline
            .stop_at(turn.began, waiting, turn_ends.flatten())
    }

    /// Gives a record its verdict, unless it has one. Logs it and calls the outcome hook.
    pub(crate) fn decide(&self, position: usize, verdict: Verdict) {
        let record = &self.records[position];
        record.verdict.get_or_init(|| {
            report(&self.settings, position, record, &verdict);
            verdict
        });
    }

    /// Gives a verdict to the records that did not run, because there was no connection or no time. Counts all outcomes.
    pub(crate) fn close(&self, outage: Option<Outage>) {
        let untouched = outage.map_or_else(Verdict::no_time, Verdict::outage);
        let records = self.records.iter().enumerate();
        for (position, record) in records.filter(|(_, it)| it.verdict.get().is_none()) {
            self.decide(
                position,
                record.refusal.as_ref().unwrap_or(&untouched).clone(),
            );
        }
        metrics::count(
            &self.settings.consumer,
            self.verdicts().map(|it| it.outcome),
        );
    }

    /// Why the invocation must fail as a whole, if it must.
    pub(crate) fn check(&self) -> Result<(), InboxError> {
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

    /// Like [`check`](Self::check), for a source that takes no single record back.
    pub(crate) fn check_whole(&self) -> Result<(), InboxError> {
        let mut open = self.records.iter().filter(|it| it.goes_back());
        let Some(first) = open.next() else {
            return Ok(());
        };
        self.check()?;
        let reason = first.verdict.get().and_then(|it| it.reason.as_deref());
        Err(InboxError::Incomplete {
            consumer: self.settings.consumer.clone(),
            count: open.count() + 1,
            message_id: first.id().unwrap_or_default().to_owned(),
            reason: reason.unwrap_or_default().to_owned(),
        })
    }

    pub(crate) fn verdicts(&self) -> impl Iterator<Item = &Verdict> {
        self.records.iter().filter_map(|it| it.verdict.get())
    }

    fn lanes(&self) -> MutexGuard<'_, VecDeque<VecDeque<usize>>> {
        self.lanes.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
