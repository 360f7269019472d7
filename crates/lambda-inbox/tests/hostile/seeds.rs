//! Chooses the seeds that a generator runs.
//!
//! The tests run a fixed list, so that the same commit always gets the same cases. `make hostile` searches with new seeds.

use crate::PATIENCE;
use crate::menu::{Budget, is_search};
use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

/// The seeds to run. A search yields at least one, and ends when its time is up.
pub(crate) fn seeds(budget: Budget) -> Box<dyn Iterator<Item = u64> + Send> {
    if !is_search() {
        return Box::new(1..=budget.fixed_seeds);
    }
    let deadline = Instant::now() + budget.search_time();
    let more = std::iter::from_fn(move || (Instant::now() < deadline).then(random_seed));
    Box::new(std::iter::once(random_seed()).chain(more))
}

/// The factor for a case's time limits in its first run.
///
/// A search starts with tight limits, which provoke more races, and confirms a finding with longer limits. The fixed seeds
/// run only once, so they start with the longer limits.
pub(crate) fn first_patience() -> u32 {
    if is_search() { 1 } else { PATIENCE }
}

/// The command that runs a failed case again with the same time limits.
pub(crate) fn replay(seed: u64, arguments: &str) -> String {
    let mode = if is_search() { "" } else { "HOSTILE_SEARCH= " };
    format!("again: {mode}make hostile ARGS=\"--seed {seed}{arguments}\"")
}

/// The standard library has no other source of random numbers.
pub(crate) fn random_seed() -> u64 {
    RandomState::new().hash_one(())
}
