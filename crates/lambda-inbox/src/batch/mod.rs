//! The state of one invocation: its records, which of them may run at once, and their verdicts
//! (each record's outcome and the reason for it).
//!
//! A **lane** is a list of records that must run one after the other, in the order of arrival. A
//! **worker** processes one lane at a time, so only records of different lanes run concurrently.
//! Records share a lane if they belong to the same FIFO message group or have the same key. If a
//! batch contains a message twice, the second copy therefore waits for the first. It is not dropped
//! up front, because it may succeed if the first copy fails.

mod engine;
mod report;
mod response;
pub(crate) mod span;
pub(crate) mod supervise;
pub(crate) mod timekeeper;
pub(crate) mod turns;
mod verdicts;
#[cfg(any(feature = "dynamodb", feature = "redis"))]
mod without_connection;

pub(crate) use self::engine::Engine;
pub(crate) use self::response::partial_batch_response;

use self::report::report_verdict;
use self::timekeeper::Timekeeper;
use self::turns::{Contention, KeyStatus, LookedUpMessage};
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

/// The records of one invocation and the state that its workers share. None of it outlives the
/// invocation.
pub(crate) struct Batch {
    pub(crate) settings: Arc<Settings>,
    pub(crate) deadline: Deadline,
    /// The records in the order of arrival. A record's index here is called its **position**.
    pub(crate) records: Vec<Record>,
    /// The tracing span of the batch, which is the parent of each message's span.
    pub(crate) span: Span,
    /// Decides whether a handler may start, and when it is stopped.
    pub(crate) timekeeper: Arc<Timekeeper>,
    /// The maximum number of messages that run at once.
    pub(crate) worker_count: usize,
    /// What the handlers have written to the outbox.
    pub(crate) published: Arc<Published>,
    /// Whether other invocations held connections that this one needed.
    pub(crate) was_short_of_connections: AtomicBool,
    /// Whether the engine has checked the deployment before this batch.
    pub(crate) was_deployment_checked: AtomicBool,
    /// The lanes that no worker has taken yet, each as a list of positions.
    lanes: Mutex<VecDeque<VecDeque<usize>>>,
    /// The positions of the records that are still waiting to start. Time is reserved for each of
    /// them, so the running handlers are stopped sooner.
    waiting: Mutex<HashSet<usize>>,
}

impl Batch {
    /// Creates a batch without lanes. `rolls_back` is true if stopping a handler undoes its work.
    pub(crate) fn new(
        settings: Arc<Settings>,
        deadline: Deadline,
        records: Vec<Record>,
        rolls_back: bool,
    ) -> Self {
        let receive_counts: Vec<_> = records.iter().map(|record| record.receive_count).collect();
        let is_sqs = records.iter().all(|record| record.raw.is_from_sqs());
        let allows_long_turns = turns::allows_long_turns(rolls_back, is_sqs, &receive_counts);
        Self {
            worker_count: turns::worker_count(is_sqs, &receive_counts, settings.connections.get()),
            timekeeper: Arc::new(Timekeeper::new(deadline.clone(), allows_long_turns)),
            span: span::batch_span(&settings.consumer, &records),
            published: Published::new(settings.table.schema.clone()),
            settings,
            deadline,
            records,
            was_short_of_connections: AtomicBool::new(false),
            was_deployment_checked: AtomicBool::new(false),
            lanes: Mutex::default(),
            waiting: Mutex::default(),
        }
    }

    /// Returns whether the batch is from SQS, rather than from a stream or a message broker.
    pub(crate) fn is_from_sqs(&self) -> bool {
        self.records.iter().all(|record| record.raw.is_from_sqs())
    }

    /// Returns the ARN of the source queue, which is the same for all records.
    pub(crate) fn queue_arn(&self) -> Option<&str> {
        self.records
            .iter()
            .find_map(|record| record.raw.event_source_arn.as_deref())
    }

    /// Returns whether the engine must look up all keys before it runs any handler, and pass the
    /// results to [`acknowledge_duplicates_first`](Self::acknowledge_duplicates_first).
    pub(crate) fn needs_lookup_first(&self) -> bool {
        turns::needs_lookup_first(self.records.iter().map(|record| record.receive_count))
    }

    /// Marks records as duplicates if an earlier delivery has already finished them. The other
    /// redelivered records may be [postponed](turns::postponed_positions) to their next delivery.
    /// `statuses` has one item for each record.
    ///
    /// Duplicates can only be acknowledged by returning a response. If one message's handler
    /// crashes or blocks in every invocation, there is never a response, so even the batch's
    /// committed messages would end up in the dead-letter queue. Postponing the unfinished records
    /// lets this invocation respond.
    pub(crate) fn acknowledge_duplicates_first(&self, statuses: &[KeyStatus]) {
        let messages: Vec<_> = self
            .records
            .iter()
            .zip(statuses)
            .map(|(record, &status)| LookedUpMessage {
                receive_count: record.receive_count,
                group: record.group.as_deref(),
                status,
            })
            .collect();
        for position in turns::finished_positions(&messages) {
            self.set_verdict(position, Verdict::duplicate());
        }
        let mut postponed = turns::postponed_positions(&messages);
        postponed.retain(|&position| self.records[position].is_pending());
        if !postponed.is_empty() {
            tracing::warn!(
                consumer = self.settings.consumer.as_str(),
                held = postponed.len(),
                "finished messages were redelivered twice, so an earlier invocation probably \
                 timed out or crashed; they are acknowledged first, and the other redelivered \
                 messages run at their next delivery"
            );
        }
        for position in postponed {
            self.set_verdict(position, Verdict::postponed());
        }
    }

    /// Groups the records into lanes, queues the lanes in [run order](turns::order), and returns
    /// the number of lanes. A lane is left out if all of its records have a verdict.
    pub(crate) fn make_lanes(&self) -> usize {
        self.make_lanes_by(|position| self.records[position].receive_count)
    }

    /// Like [`make_lanes`](Self::make_lanes), but lets the caller override the receive counts that
    /// determine the order. `receive_count` maps a record's position to its count.
    pub(crate) fn make_lanes_by(&self, receive_count: impl Fn(usize) -> u32) -> usize {
        let mut lanes = split_into_lanes(&self.records);
        lanes.retain(|lane| {
            lane.iter()
                .any(|&position| self.records[position].verdict.get().is_none())
        });
        let count_and_id = |lane: &VecDeque<usize>| {
            let receive_counts = lane
                .iter()
                .filter(|&&position| self.records[position].rejection.is_none())
                .map(|&position| receive_count(position));
            let last_id = lane.back().and_then(|&last| self.records[last].id());
            let highest_count = receive_counts.max().unwrap_or_default();
            (highest_count, last_id.unwrap_or_default())
        };
        let counts_and_ids: Vec<_> = lanes.iter().map(count_and_id).collect();
        // The order is reversed because `put_lane` adds to the front of the queue.
        for index in turns::order(&counts_and_ids).into_iter().rev() {
            self.put_lane(std::mem::take(&mut lanes[index]));
        }
        lanes.len()
    }

    /// Removes the next lane from the queue and returns it, or an empty lane if none is left. Its
    /// records no longer count as waiting.
    pub(crate) fn take_lane(&self) -> VecDeque<usize> {
        let lane = lock(&self.lanes).pop_front().unwrap_or_default();
        for &position in &lane {
            self.stop_waiting(position);
        }
        lane
    }

    /// Puts a lane that has not started at the front of the queue.
    pub(crate) fn put_lane(&self, lane: VecDeque<usize>) {
        if !lane.is_empty() {
            self.start_waiting(lane.iter().copied());
            lock(&self.lanes).push_front(lane);
        }
    }

    /// Returns the positions of up to `count` queued records that the calling worker is likely to
    /// run next. It skips one lane for each of the other workers, assuming that they take those
    /// first.
    pub(crate) fn peek_waiting_positions(&self, count: usize) -> Vec<usize> {
        let lanes = lock(&self.lanes);
        let later_lanes = lanes.iter().skip(self.worker_count - 1);
        later_lanes.flatten().copied().take(count).collect()
    }

    /// Counts the records at `positions` as waiting, so that time is reserved for them. A record is
    /// skipped if it is already known that its handler will not run.
    pub(crate) fn start_waiting(&self, positions: impl Iterator<Item = usize>) {
        let pending = positions.filter(|&position| self.records[position].is_pending());
        lock(&self.waiting).extend(pending);
    }

    /// Stops reserving time for a record, for example because it is known to be a duplicate.
    pub(crate) fn stop_waiting(&self, position: usize) {
        lock(&self.waiting).remove(&position);
    }

    /// Returns how many records are waiting and how many workers there are, which determines how
    /// long a running record may take. `receive_count` is the running record's count.
    pub(crate) fn contention(&self, receive_count: u32) -> Contention {
        Contention {
            receive_count,
            waiting: lock(&self.waiting).len(),
            workers: self.worker_count,
        }
    }

    /// Sets a record's verdict, logs it, and calls the outcome hook. The first verdict is final, so
    /// a later one for the same record is ignored.
    pub(crate) fn set_verdict(&self, position: usize, verdict: Verdict) {
        let record = &self.records[position];
        self.stop_waiting(position);
        record.verdict.get_or_init(|| {
            report_verdict(&self.settings, position, record, &verdict);
            verdict
        });
    }

    /// Sets a verdict for each record that has none, and adds all outcomes to the metrics.
    ///
    /// A record that was rejected up front gets that rejection as its verdict. All others are
    /// reported as not started, either because of `outage` or because no time or connection was
    /// available.
    pub(crate) fn complete_verdicts(&self, outage: Option<Outage>) {
        let not_started = outage.map_or_else(|| Verdict::could_not_start(self), Verdict::outage);
        for (position, record) in self.records.iter().enumerate() {
            if record.verdict.get().is_none() {
                let verdict = record.rejection.as_ref().unwrap_or(&not_started);
                self.set_verdict(position, verdict.clone());
            }
        }
        let outcomes = self.verdicts().map(|verdict| verdict.outcome);
        metrics::count_outcomes(&self.settings.consumer, outcomes);
    }

    /// Checks whether the invocation may return a partial batch response, or must fail as a whole.
    ///
    /// # Errors
    /// - [`InboxError::Unidentified`] if a record has no message id. The response could not list
    ///   that record, so Lambda would delete it.
    /// - [`InboxError::Outage`] if the database was unusable, no record can be acknowledged, and
    ///   the policy is [`OutagePolicy::FailInvocation`].
    pub(crate) fn check_invocation(&self) -> Result<(), InboxError> {
        let consumer = self.settings.consumer.clone();
        let without_id = self.records.iter().filter(|record| record.id().is_none());
        let count = without_id.count();
        if count > 0 {
            return Err(InboxError::Unidentified { consumer, count });
        }
        if let Some(outage) = self.verdicts().find(|verdict| verdict.is_outage())
            && self.settings.outage_policy == OutagePolicy::FailInvocation
            && !self.records.iter().any(Record::is_committed)
        {
            metrics::increment(metrics::OUTAGES, consumer.as_str());
            let source = Outage(outage.reason.clone().unwrap_or_default().into_owned());
            return Err(InboxError::Outage { consumer, source });
        }
        Ok(())
    }

    /// Returns the verdicts that have been set so far.
    pub(crate) fn verdicts(&self) -> impl Iterator<Item = &Verdict> {
        self.records
            .iter()
            .filter_map(|record| record.verdict.get())
    }
}

/// Locks a mutex, even if a panic has poisoned it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Splits the records into lanes, so that records with the same key or the same group share one.
fn split_into_lanes(records: &[Record]) -> Vec<VecDeque<usize>> {
    // A lane is identified by the position of its first record. Initially, each record has its own
    // lane.
    let mut lane_of: Vec<usize> = (0..records.len()).collect();
    let mut first_with_key = HashMap::new();
    let mut first_in_group = HashMap::new();
    for (position, record) in records.iter().enumerate() {
        let key = record.entry.as_ref().map(|entry| &entry.key);
        let group = record.group.as_deref();
        let same_key = key.map(|key| *first_with_key.entry(key).or_insert(position));
        let same_group = group.map(|group| *first_in_group.entry(group).or_insert(position));
        // The record joins the lane of any earlier record with the same key or group. If that gives
        // it two different lanes, they are merged.
        for related in same_key.into_iter().chain(same_group) {
            let earlier_lane = lane_of[related].min(lane_of[position]);
            let later_lane = lane_of[related].max(lane_of[position]);
            if earlier_lane == later_lane {
                continue;
            }
            for lane in &mut lane_of[later_lane..=position] {
                if *lane == later_lane {
                    *lane = earlier_lane;
                }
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
