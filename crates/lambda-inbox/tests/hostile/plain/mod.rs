//! Random handlers without a connection, for Redis and DynamoDB.

pub(crate) mod case;
pub(crate) mod deliver;
pub(crate) mod handler;
pub(crate) mod judge;

use self::case::Case;
use crate::finding::Finding;
use crate::menu::{Budget, number};
use crate::seeds::{first_patience, replay, seeds};
use crate::{PATIENCE, silence_the_log};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};
use tokio::runtime::Builder;

const SHRINK_TIME: Duration = Duration::from_secs(60);

pub(crate) trait Store {
    /// As `--store` takes it.
    const NAME: &str;
    /// Cases mostly wait. Each has a thread of its own, because its handlers may block the thread.
    const AT_ONCE: usize;
    const BUDGET: Budget;

    fn generate(seed: u64) -> Case;

    /// `patience` multiplies the function's times.
    async fn play(&self, case: &Case, seed: u64, patience: u32) -> Result<(), Finding>;
}

/// Runs cases until the budget is used up or a case has failed. Each thread calls `start` once.
pub(crate) fn hunt<S: Store>(start: impl AsyncFn() -> S + Sync) {
    silence_the_log();
    let chosen = number("seed");
    let waiting = Mutex::new(match chosen {
        Some(seed) => Box::new(std::iter::once(seed)),
        None => seeds(S::BUDGET),
    });
    let next_seed = || waiting.lock().unwrap().next();
    let (failed, cases) = (OnceLock::new(), AtomicUsize::new(0));
    let hunt = async || {
        let store = start().await;
        while failed.get().is_none()
            && let Some(seed) = next_seed()
        {
            let case = S::generate(seed);
            cases.fetch_add(1, Ordering::Relaxed);
            if let Err(finding) = run(&store, &case, seed).await
                && failed.set(seed).is_ok()
            {
                println!("seed {seed} failed: {finding}\n{case}\nshrinking ...");
                let (case, finding) = shrink(&store, case, finding, seed).await;
                let arguments = format!(" --store {}", S::NAME);
                panic!("{finding}\n{case}\n{}", replay(seed, &arguments));
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..if chosen.is_some() { 1 } else { S::AT_ONCE } {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            scope.spawn(move || runtime.block_on(hunt()));
        }
    });
    println!("cases on {}: {}", S::NAME, cases.into_inner());
}

/// In a search, gives a case more time if it may have failed because the machine is busy.
async fn run(store: &impl Store, case: &Case, seed: u64) -> Result<(), Finding> {
    let patience = first_patience();
    match store.play(case, seed, patience).await {
        Err(finding) if patience < PATIENCE && finding.rule.takes_time() => {
            store.play(case, seed, PATIENCE).await?;
            println!("seed {seed} works with more time only: {finding}");
            Ok(())
        }
        result => result,
    }
}

/// Repeats until no shorter case breaks the same rule, or the time is up.
async fn shrink(
    store: &impl Store,
    mut case: Case,
    mut finding: Finding,
    seed: u64,
) -> (Case, Finding) {
    let until = Instant::now() + SHRINK_TIME;
    let mut open = case.shorter();
    while let Some(shorter) = open.pop().filter(|_| Instant::now() < until) {
        if let Err(again) = run(store, &shorter, seed).await
            && again.rule == finding.rule
        {
            (open, case, finding) = (shorter.shorter(), shorter, again);
        }
    }
    (case, finding)
}
