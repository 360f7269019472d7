//! Runs many messages at once. One poison message, or one that never finishes, must not fail ten thousand others.
//!
//! New messages run as one set, which gets all the time if nothing else waits. Messages that were received before run
//! apart from them, in sets that get four times smaller with each receive. A set that fails or takes too long is
//! halved, down to single messages, which then get their verdict.

use super::record_set::RecordSet;
use super::retry::{self, HandlerKind};
use super::worker::Worker;
use super::{duplicates, parking};
use crate::batch::Batch;
use crate::batch::turns::{self, SUSPECT_FROM};
use crate::error::Outage;
use crate::outcome::Verdict;
use crate::record::Record;
use lambda_inbox_store::Store;
use std::collections::{HashMap, VecDeque};
use tokio::time::Instant;

/// Sets get this many times smaller with each receive.
const SMALLER: usize = 4;

/// Runs a handler that takes all messages of a batch: a function, or one SQL statement.
pub(crate) async fn run(
    store: &Store,
    handler: &dyn HandlerKind,
    batch: &Batch,
) -> Result<(), Outage> {
    let Some(mut worker) = Worker::up_to(batch.records.len().min(1), store, batch)
        .await
        .pop()
    else {
        return Ok(());
    };
    worker.connect(true).await?;
    let mut waves = waves(&batch.records);
    let is_whole = batch.records.iter().any(|it| it.raw.origin.is_some());
    if is_whole && (waves.len() > 1 || batch.records.iter().any(|it| it.receive_count > 1)) {
        duplicates::skip_duplicates(&mut worker).await;
        waves = self::waves(&batch.records);
    }
    while let Some(wave) = waves.pop_front() {
        let mut search = Search::new(sets(&worker, &wave));
        while let Some(mut set) = search.take() {
            // A set's time says little about the next set, and a set that was stopped must be halved. So patience refuses none.
            if !batch.deadline.may_start() {
                let verdict = set.last_verdict.take();
                let verdict = verdict.unwrap_or_else(|| Verdict::too_late(batch));
                set.give_up(batch, &verdict);
                continue;
            }
            let later = waves.front().filter(|it| is_waiting(it, batch, &set));
            let waiting = search.waiting + usize::from(later.is_some());
            set.limit = Some((latest(batch, &set, waiting), waiting));
            if let Err(setback) = handler.attempt(&mut worker, &mut set).await {
                let parts = retry::run(setback, handler, &mut worker, set).await?;
                search.add(parts, batch.turns.was_any_stopped());
            }
        }
        parking::note_failures(&mut worker, &wave).await;
        for position in wave {
            worker.stop_group_if_failed(&batch.records[position]);
        }
    }
    worker.leave().await;
    Ok(())
}

/// The sets of a wave that have yet to run.
///
/// Both halves run before either is halved, because one of them is often good. Then the newest parts come first, so that some get
/// small enough to commit before the time ends. After a hang, new parts come last.
/// What remains of a set without its named messages is probably good, so it runs at once.
struct Search {
    siblings: VecDeque<RecordSet>,
    stack: VecDeque<Vec<RecordSet>>,
    waiting: usize,
}

impl Search {
    fn new(siblings: VecDeque<RecordSet>) -> Self {
        Self {
            waiting: siblings.len(),
            siblings,
            stack: VecDeque::new(),
        }
    }

    fn take(&mut self) -> Option<RecordSet> {
        while self.siblings.is_empty() {
            self.siblings = self.stack.pop_back()?.into();
        }
        self.waiting -= 1;
        self.siblings.pop_front()
    }

    fn add(&mut self, mut parts: Vec<RecordSet>, has_any_hung: bool) {
        self.waiting += parts.len();
        match has_any_hung {
            true => self.stack.push_front(parts),
            false if parts.len() == 1 => self.siblings.push_front(parts.remove(0)),
            false => self.stack.push_back(parts),
        }
    }
}

/// Whether a later wave wants a turn. A single message is not stopped for those that cannot run without it.
fn is_waiting(next_wave: &[usize], batch: &Batch, set: &RecordSet) -> bool {
    let [only] = set.positions[..] else {
        return true;
    };
    let only = &batch.records[only];
    let is_behind_it = |it: &Record| {
        it.group.is_some() && it.group == only.group || it.entry().key == only.entry().key
    };
    let mut next = next_wave.iter().map(|&it| &batch.records[it]);
    next.any(|it| it.is_pending() && !is_behind_it(it))
}

/// A set gets at most half of the remaining time, so that its parts and other sets can still run. A new set or a single message
/// gets all of it if nothing else waits. If there is a deadline, only the rule for time limits a single message.
fn latest(batch: &Batch, set: &RecordSet, waiting: usize) -> Instant {
    let has_all = match set.positions.len() {
        1 => waiting == 0 || batch.deadline.total().is_some(),
        _ => waiting == 0 && set.is_new,
    };
    let (now, until) = (Instant::now(), batch.deadline.handler_until());
    match has_all {
        true => until,
        false => now + until.saturating_duration_since(now) / 2,
    }
}

/// Splits the records into waves that run one after the other. A record is in a later wave than all before it that have its key
/// or its group. So no handler has to keep an order within a set.
fn waves(records: &[Record]) -> VecDeque<Vec<usize>> {
    let mut waves = VecDeque::new();
    let (mut of_key, mut of_group) = (HashMap::with_capacity(records.len()), HashMap::new());
    let open = records.iter().enumerate();
    for (position, record) in open.filter(|(_, it)| it.verdict.get().is_none()) {
        // The first wave that is free for each.
        let key = record
            .entry
            .as_ref()
            .map(|it| of_key.entry(&it.key).or_insert(0));
        // A handler names failed messages by their ids, and a producer for RabbitMQ may use one twice.
        let id = record.raw.origin.as_ref().and(record.id());
        let group = record
            .group
            .as_deref()
            .or(id)
            .map(|it| of_group.entry(it).or_insert(0));
        let wave = key
            .iter()
            .chain(&group)
            .map(|free| **free)
            .max()
            .unwrap_or(0);
        key.into_iter()
            .chain(group)
            .for_each(|free| *free = wave + 1);
        match waves.get_mut(wave) {
            Some(positions) => Vec::push(positions, position),
            None => waves.push_back(vec![position]),
        }
    }
    waves
}

/// Groups messages with different keys into their first sets, by receive count.
fn sets(worker: &Worker<'_>, positions: &[usize]) -> VecDeque<RecordSet> {
    let (batch, all) = (worker.batch, positions.len());
    // Other sources than SQS count no receives, so the records of a wave share the highest count that we know.
    let records = positions.iter().map(|&it| &batch.records[it]);
    let counted = records.filter(|it| it.raw.origin.is_some() && it.rejection.is_none());
    let shared = counted.map(|it| it.receive_count).max();
    let mut open = Vec::with_capacity(all);
    for &position in positions {
        let record = &batch.records[position];
        if let Some(rejection) = &record.rejection {
            batch.set_verdict(position, rejection.clone());
        } else if worker.is_behind_a_failure(record) {
            batch.set_verdict(position, Verdict::behind_a_failure());
        } else {
            open.push((shared.unwrap_or(record.receive_count), position));
        }
    }
    // Suspects change their order. Otherwise the same messages would be with or behind one that never ends each time.
    let suspects: Vec<_> = open.extract_if(.., |it| it.0 >= SUSPECT_FROM).collect();
    let id = |position: usize| batch.records[position].id().unwrap_or_default();
    let described: Vec<_> = suspects.iter().map(|it| (it.0, id(it.1))).collect();
    open.extend(turns::order(&described).into_iter().map(|it| suspects[it]));
    open.sort_by_key(|it| it.0);
    let mut sets = VecDeque::new();
    for alike in open.chunk_by(|a, b| a.0 == b.0) {
        let smaller = SMALLER.saturating_pow(alike[0].0.saturating_sub(1));
        for set in alike.chunks(all.div_ceil(smaller)) {
            let mut positions: Vec<usize> = set.iter().map(|it| it.1).collect();
            positions.sort_unstable();
            sets.push_back(RecordSet::new(batch, positions));
        }
    }
    sets
}
