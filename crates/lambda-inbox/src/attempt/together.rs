//! Runs many messages at once. One poison message, or one that never finishes, must not fail ten thousand others.
//!
//! New messages run as one set, which gets all the time if nothing else waits. Messages that were received before run
//! apart from them, in sets that get four times smaller with each receive. A set that fails or takes too long is
//! halved, down to single messages, which then get their verdict.

use super::retry::{self, Attempt};
use super::worker::{Set, Worker};
use crate::batch::Batch;
use crate::batch::turns::SUSPECT_FROM;
use crate::error::Outage;
use crate::outcome::Verdict;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use tokio::time::Instant;

/// Sets get this many times smaller with each receive.
const SMALLER: usize = 4;

/// Runs a handler that takes all messages of a batch: a function, or one SQL statement.
pub(crate) async fn run(handler: &dyn Attempt, batch: &Batch) -> Result<(), Outage> {
    let Some(mut worker) = Worker::up_to(batch.records.len().min(1), batch).await.pop() else {
        return Ok(());
    };
    worker.connect(true).await?;
    let mut open: Vec<usize> = (0..batch.records.len()).collect();
    while !open.is_empty() {
        let (first, copies) = first_copies(batch, open);
        let mut sets = sets(batch, first);
        while let Some(mut set) = sets.pop_front() {
            if !batch.deadline.may_start() {
                let verdict = set.last_verdict.take().unwrap_or_else(Verdict::no_time);
                set.decide(batch, |_| Some(verdict.clone()));
                continue;
            }
            let sets_waiting = sets.len() + usize::from(!copies.is_empty());
            set.limit = Some((latest(batch, &set, sets_waiting), sets_waiting));
            if let Err(setback) = handler.attempt(&mut worker, &mut set).await {
                sets.extend(retry::run(setback, handler, &mut worker, set).await?);
            }
        }
        open = copies;
    }
    worker.leave().await;
    Ok(())
}

/// A set gets half of the remaining time, so that its parts and other sets can still run. A new set or a single message
/// gets all of it if nothing else waits.
fn latest(batch: &Batch, set: &Set, sets_waiting: usize) -> Instant {
    let has_all = sets_waiting == 0 && (set.is_new || set.positions.len() == 1);
    match has_all {
        true => batch.deadline.handler_until(),
        false => batch.deadline.half_time(Instant::now()),
    }
}

/// Splits records into the first copy of each key and the further copies, which must wait for the first. Keeps the
/// order of arrival.
fn first_copies(batch: &Batch, positions: Vec<usize>) -> (Vec<usize>, Vec<usize>) {
    let mut seen = HashSet::with_capacity(positions.len());
    positions.into_iter().partition(|&position| {
        let entry = batch.records[position].entry.as_ref();
        entry.is_none_or(|entry| seen.insert(&entry.key))
    })
}

/// Groups messages with different keys into their first sets, by receive count.
fn sets(batch: &Batch, positions: Vec<usize>) -> VecDeque<Set> {
    let all = positions.len();
    let mut by_receives: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for position in positions {
        let record = &batch.records[position];
        match &record.refusal {
            None => by_receives
                .entry(record.receives)
                .or_default()
                .push(position),
            Some(refusal) => batch.decide(position, refusal.clone()),
        }
    }
    let mut sets = VecDeque::new();
    for (receives, mut positions) in by_receives {
        if receives >= SUSPECT_FROM {
            // Otherwise the same messages would be with or behind one that never ends each time.
            let random = RandomState::new();
            positions.sort_by_cached_key(|&position| random.hash_one(position));
        }
        let smaller = SMALLER.saturating_pow(receives.saturating_sub(1));
        let size = all.div_ceil(smaller);
        while !positions.is_empty() {
            let rest = positions.split_off(size.min(positions.len()));
            positions.sort_unstable();
            sets.push_back(Set::new(batch, positions));
            positions = rest;
        }
    }
    sets
}
