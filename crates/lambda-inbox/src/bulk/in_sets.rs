//! Processes a batch in sets of messages that share a transaction. One message that fails or
//! hangs must not fail ten thousand others.
//!
//! New messages run as one set, which may use all of the time if nothing else is waiting.
//! Redelivered messages run separately, in sets that become four times smaller with each receive. A
//! set that fails or takes too long is repeatedly split in half, until the bad message runs alone
//! and can be reported.
//!
//! Records with the same key or group must not share a set, so the batch is first divided into
//! **waves**, which run one after the other. Each wave has at most one record per key and per
//! group.

use super::split::{QueuedSet, Splitter, give_up_on_set};
use crate::batch::Batch;
use crate::batch::turns::{self, SUSPECT_RECEIVE_COUNT};
use crate::error::Outage;
use crate::outcome::Verdict;
use crate::postgres::one_by_one::finish_records;
use crate::postgres::{
    PostgresHandler, RecordHooks, RecordSet, TimeLimit, Worker, duplicates, retry_attempt,
};
use crate::record::Record;
use lambda_inbox_store::Store;
use std::collections::{HashMap, VecDeque};
use tokio::time::Instant;

/// Sets become this many times smaller with each receive.
const SHRINK_FACTOR: usize = 4;

/// Processes all records of a batch on one connection, wave by wave and set by set.
pub(crate) async fn process_in_sets(
    store: &Store,
    handler: &dyn PostgresHandler,
    batch: &Batch,
    hooks: &impl RecordHooks,
) -> Result<(), Outage> {
    if batch.records.is_empty() {
        return Ok(());
    }
    let Some(mut worker) = Worker::single(store, batch).await else {
        return Ok(());
    };
    worker.connect(true).await?;
    let mut waves = split_into_waves(&batch.records);
    let is_redelivered = batch.records.iter().any(|record| record.receive_count > 1);
    if !batch.is_from_sqs() && (waves.len() > 1 || is_redelivered) {
        duplicates::skip_duplicates(&mut worker).await;
        waves = split_into_waves(&batch.records);
    }
    let mut splitter = Splitter::new(batch);
    while let Some(wave) = waves.pop_front() {
        let mut queue = SetQueue::new(initial_sets(&worker, &wave));
        while let Some(mut queued) = queue.pop() {
            let set = &mut queued.set;
            // Check only the deadline. `batch.timekeeper` would also consider how long earlier
            // handlers took, but one set's duration says little about the next one's, and the
            // halves of a stopped set must get a chance to run.
            if !batch.deadline.may_start() {
                let verdict = set.last_verdict.take();
                let verdict = verdict.unwrap_or_else(|| Verdict::could_not_start(batch));
                give_up_on_set(batch, set, &verdict);
                continue;
            }
            let is_next_wave_waiting = waves
                .front()
                .is_some_and(|next_wave| must_leave_time_for(next_wave, batch, set));
            let waiting = queue.len + usize::from(is_next_wave_waiting);
            set.time_limit = Some(time_limit(batch, set, waiting));
            if let Err(error) = handler.attempt(&mut worker, set).await {
                let end = retry_attempt(error, handler, &mut worker, set).await?;
                queue.push(
                    splitter.split(queued, end),
                    batch.timekeeper.was_any_stopped(),
                );
            }
        }
        finish_records(&mut worker, &wave, hooks).await;
    }
    worker.finish().await;
    Ok(())
}

/// The sets in the current wave that are waiting to run.
///
/// - After a split, both halves are tried before their own halves, because one of the two often
///   succeeds.
/// - Otherwise, the most recent split runs first, so that some sets become small enough to commit
///   before time runs out.
/// - If the handler reported specific messages as failed, the rest of their set runs immediately,
///   because it will probably succeed.
/// - Once any handler has been stopped for taking too long, every set that is added runs after
///   those that are already waiting.
struct SetQueue {
    /// The sets that run next, such as the wave's initial sets or the two halves of one split.
    siblings: VecDeque<QueuedSet>,
    /// The other sets, with one entry for each split. The last entry runs first.
    stack: VecDeque<Vec<QueuedSet>>,
    len: usize,
}

impl SetQueue {
    fn new(siblings: VecDeque<QueuedSet>) -> Self {
        Self {
            len: siblings.len(),
            siblings,
            stack: VecDeque::new(),
        }
    }

    fn pop(&mut self) -> Option<QueuedSet> {
        while self.siblings.is_empty() {
            self.siblings = self.stack.pop_back()?.into();
        }
        self.len -= 1;
        self.siblings.pop_front()
    }

    fn push(&mut self, mut sets: Vec<QueuedSet>, was_any_stopped: bool) {
        self.len += sets.len();
        if was_any_stopped {
            self.stack.push_front(sets);
        } else if sets.len() == 1 {
            self.siblings.push_front(sets.remove(0));
        } else {
            self.stack.push_back(sets);
        }
    }
}

/// Returns whether `set` must leave time for the next wave. This is true unless `set` is a single
/// message and all pending records in that wave share its key or group, in which case they have to
/// wait for it anyway.
fn must_leave_time_for(next_wave: &[usize], batch: &Batch, set: &RecordSet) -> bool {
    let [position] = set.positions[..] else {
        return true;
    };
    let running = &batch.records[position];
    let depends_on_running = |record: &Record| {
        let is_in_same_group = record.group.is_some() && record.group == running.group;
        is_in_same_group || record.entry().key == running.entry().key
    };
    next_wave
        .iter()
        .map(|&position| &batch.records[position])
        .any(|record| record.is_pending() && !depends_on_running(record))
}

/// Gives a set at most half of the remaining time, so that there is time left for other sets, and
/// for retrying this one in halves. `waiting` is the number of queued sets, plus one if the next
/// wave needs time too.
///
/// There are two exceptions. If nothing else is waiting, a single message or an unsplit set of new
/// messages gets all of the time. If Lambda has set a deadline, a single message is limited only by
/// the usual [scheduling rules](turns), even while others are waiting.
fn time_limit(batch: &Batch, set: &RecordSet, waiting: usize) -> TimeLimit {
    let gets_all_time = match set.positions.len() {
        1 => waiting == 0 || batch.deadline.total().is_some(),
        _ => waiting == 0 && set.is_new,
    };
    let now = Instant::now();
    let until = batch.deadline.handler_until();
    let latest = if gets_all_time {
        until
    } else {
        now + until.saturating_duration_since(now) / 2
    };
    TimeLimit { latest, waiting }
}

/// Splits the records that have no verdict yet into waves, which run one after the other.
///
/// A record is in a later wave than every earlier record with the same key or group, so a handler
/// never has to preserve ordering within a set.
fn split_into_waves(records: &[Record]) -> VecDeque<Vec<usize>> {
    let mut waves: VecDeque<Vec<usize>> = VecDeque::new();
    // For each key and group, the first wave that does not contain it yet.
    let mut next_wave_of_key = HashMap::with_capacity(records.len());
    let mut next_wave_of_group = HashMap::new();
    for (position, record) in records.iter().enumerate() {
        if record.verdict.get().is_some() {
            continue;
        }
        let key = record.entry.as_ref().map(|entry| &entry.key);
        // Treat the id of an ungrouped stream or broker record as its group, so that a set never
        // contains the same id twice. A handler reports failed messages by id, and a RabbitMQ
        // producer may reuse one.
        let stream_id = record.id().filter(|_| !record.raw.is_from_sqs());
        let group = record.group.as_deref().or(stream_id);
        let next_for_key = key.map(|key| next_wave_of_key.entry(key).or_insert(0));
        let next_for_group = group.map(|group| next_wave_of_group.entry(group).or_insert(0));
        let wave = next_for_key
            .as_deref()
            .max(next_for_group.as_deref())
            .copied();
        let wave = wave.unwrap_or(0);
        for next_wave in next_for_key.into_iter().chain(next_for_group) {
            *next_wave = wave + 1;
        }
        match waves.get_mut(wave) {
            Some(positions) => positions.push(position),
            None => waves.push_back(vec![position]),
        }
    }
    waves
}

/// A record that is about to be assigned to a set.
#[derive(Clone, Copy)]
struct Candidate {
    position: usize,
    receive_count: u32,
}

/// Groups the records of a wave into sets by their receive count. Records that must not run get
/// their verdicts instead.
fn initial_sets(worker: &Worker<'_>, wave: &[usize]) -> VecDeque<QueuedSet> {
    let batch = worker.batch;
    // Streams provide no receive count, so the inbox derives one from the failures that it has
    // recorded. All stream records in the wave use the highest of these counts.
    let stream_receive_count = wave
        .iter()
        .map(|&position| &batch.records[position])
        .filter(|record| !record.raw.is_from_sqs() && record.rejection.is_none())
        .map(|record| record.receive_count)
        .max();
    let mut candidates = Vec::with_capacity(wave.len());
    for &position in wave {
        let record = &batch.records[position];
        if let Some(rejection) = &record.rejection {
            batch.set_verdict(position, rejection.clone());
        } else if worker.is_group_blocked(record) {
            batch.set_verdict(position, Verdict::group_blocked());
        } else {
            candidates.push(Candidate {
                position,
                receive_count: stream_receive_count.unwrap_or(record.receive_count),
            });
        }
    }
    reorder_suspects(batch, &mut candidates);
    candidates.sort_by_key(|candidate| candidate.receive_count);
    let mut sets = VecDeque::new();
    for same_count in candidates.chunk_by(|left, right| left.receive_count == right.receive_count) {
        let redeliveries = same_count[0].receive_count.saturating_sub(1);
        let set_size = wave
            .len()
            .div_ceil(SHRINK_FACTOR.saturating_pow(redeliveries));
        for members in same_count.chunks(set_size) {
            let mut positions: Vec<_> = members.iter().map(|member| member.position).collect();
            positions.sort_unstable();
            sets.push_back(QueuedSet::new(RecordSet::new(batch, positions)));
        }
    }
    sets
}

/// Reorders the messages that are on their third or a later receive. Otherwise, a message that
/// hangs would block the same messages in every delivery.
fn reorder_suspects(batch: &Batch, candidates: &mut Vec<Candidate>) {
    let suspects: Vec<_> = candidates
        .extract_if(.., |candidate| {
            candidate.receive_count >= SUSPECT_RECEIVE_COUNT
        })
        .collect();
    let counts_and_ids: Vec<_> = suspects
        .iter()
        .map(|suspect| {
            let id = batch.records[suspect.position].id();
            (suspect.receive_count, id.unwrap_or_default())
        })
        .collect();
    let order = turns::order(&counts_and_ids);
    candidates.extend(order.into_iter().map(|index| suspects[index]));
}
