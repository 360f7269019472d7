//! Runs many messages at once. One poison message, or one that never finishes, must not fail ten thousand others.
//!
//! New messages run as one set, which gets all the time if nothing else waits. Messages that were received before run
//! apart from them, in sets that get four times smaller with each receive. A set that fails or takes too long is
//! halved, down to single messages, which then get their verdict.

use super::Run;
use super::retry::{self, Attempt, Lost};
use super::set::{Set, Stop, Unit};
use super::worker::Worker;
use crate::batch::prepare::Job;
use crate::batch::turns::SUSPECT_FROM;
use crate::batch::{Batch, NO_TIME, NoConnection};
use crate::outcome::Verdict;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_inbox_store::Key;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use tokio::time::Instant;

/// Sets get this many times smaller with each receive.
const SMALLER: usize = 4;

/// A handler that takes all messages of a batch: a function, or one SQL statement.
pub(crate) struct Together<A>(pub(crate) A);

impl<A: Attempt> Together<A> {
    async fn run_sets(&self, batch: &Batch<'_>) -> Result<(), NoConnection> {
        let Some(mut worker) = Worker::hire(batch, 1).await.pop() else {
            return Ok(());
        };
        worker.connect(true).await?;
        // Further copies of a message wait for the first.
        let mut jobs = batch.take_jobs();
        while !jobs.is_empty() {
            let (first, copies) = first_copies(jobs);
            let mut sets = sets(batch, first);
            while let Some(mut set) = sets.pop_front() {
                if !batch.deadline.may_start() {
                    let untouched = || Verdict::not_started(NO_TIME);
                    set.add_verdict(batch, &set.last.clone().unwrap_or_else(untouched));
                    continue;
                }
                set.stop = stop(batch, &set, sets.len() + usize::from(!copies.is_empty()));
                match retry::run(&self.0, &mut worker, set).await {
                    Ok(parts) => sets.extend(parts),
                    Err(Lost { set, reason }) => {
                        sets.push_front(set);
                        let units = sets.into_iter().flat_map(|set| set.units);
                        batch.put_jobs(units.map(Unit::into_job).chain(copies).collect());
                        return Err(NoConnection(reason));
                    }
                }
            }
            jobs = copies;
        }
        worker.leave().await;
        Ok(())
    }
}

impl<A: Attempt> Run for Together<A> {
    fn run<'a>(&'a self, batch: &'a Batch<'a>) -> BoxFuture<'a, Result<(), NoConnection>> {
        self.run_sets(batch).boxed()
    }

    fn keeps_order(&self) -> bool {
        false
    }
}

/// A set gets half of the remaining time, so that its parts and other sets can still run. A new set or a single message
/// gets all of it if nothing else waits.
fn stop(batch: &Batch<'_>, set: &Set, sets_waiting: usize) -> Stop {
    let has_all = sets_waiting == 0 && (set.is_new || set.units.len() == 1);
    let latest = match has_all {
        true => batch.deadline.handler_until(),
        false => batch.deadline.half_time(Instant::now()),
    };
    Stop::At {
        latest,
        sets_waiting,
    }
}

/// Splits records into the first copy of each key and the further copies, which must wait for the first. Keeps the
/// order of arrival.
fn first_copies(jobs: Vec<Job>) -> (Vec<Job>, Vec<Job>) {
    let mut seen: HashSet<Key> = HashSet::with_capacity(jobs.len());
    jobs.into_iter().partition(|job| match &job.prepared {
        Ok(prepared) => seen.insert(prepared.entry.key.clone()),
        Err(_) => true,
    })
}

/// Groups messages with different keys into their first sets, by receive count.
fn sets(batch: &Batch<'_>, jobs: Vec<Job>) -> VecDeque<Set> {
    let all = jobs.len();
    let mut by_receives: BTreeMap<u32, Vec<Unit>> = BTreeMap::new();
    for job in jobs {
        match Unit::new(job) {
            Ok(unit) => by_receives.entry(unit.receives()).or_default().push(unit),
            Err((position, verdict)) => batch.add_verdict(position, verdict),
        }
    }
    let mut sets = VecDeque::new();
    for (receives, mut units) in by_receives {
        if receives >= SUSPECT_FROM {
            // Otherwise the same messages would be with or behind one that never ends each time.
            let random = RandomState::new();
            units.sort_by_cached_key(|unit| random.hash_one(unit.position));
        }
        let smaller = SMALLER.saturating_pow(receives.saturating_sub(1));
        let size = all.div_ceil(smaller);
        while !units.is_empty() {
            let rest = units.split_off(size.min(units.len()));
            units.sort_by_key(|unit| unit.position);
            sets.push_back(Set::new(batch, units));
            units = rest;
        }
    }
    sets
}
