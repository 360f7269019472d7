//! Random handlers that do everything a handler should not do, next to well-behaved ones in one queue.
//! Each message must have exactly one effect, and no handler may harm another message. What is published goes out if and
//! only if it has committed.
//!
//! `make hostile` runs the same for as long as one likes.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod act;
mod apart;
mod case;
mod deliver;
mod finding;
mod generate;
mod handler;
mod judge;
mod menu;
mod perform;
mod polled;
mod program;
mod published;
mod shrink;
mod steps;
mod words;
mod world;

use crate::case::Case;
use crate::finding::{Finding, Rule};
use crate::menu::{Arguments, Menu};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::hash::{BuildHasher, RandomState};
use tokio::time::Instant;

/// Cases mostly wait, so more of them run at once than there are cores.
const AT_ONCE: usize = 12;

/// How much more time a case gets that may have failed because the machine is busy.
const PATIENCE: u32 = 3;

/// One of so many cases runs in a program that polls, and has its dead letters redriven.
const POLLED_EVERY: u64 = 16;

#[tokio::test]
async fn whatever_a_handler_does_each_message_has_one_effect_and_no_other_is_harmed() {
    let began = Instant::now();
    // Handlers fail on purpose here, and their log would hide the findings.
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry());
    let Arguments {
        menu,
        seed,
        time,
        end,
    } = Arguments::from_env();
    let (cases, failed) = match seed {
        Some(seed) if std::env::var_os(apart::NAME).is_some() => {
            return polled::run(&generate::case(seed, &menu)).await;
        }
        Some(seed) => (1, run(seed, &menu).await.err()),
        None => hunt(&menu, began + time).await,
    };
    println!("{cases} cases");
    let Some(Failed {
        seed,
        case,
        finding,
        patience,
    }) = failed
    else {
        return;
    };
    println!("seed {seed} failed: {finding}\n{case}\nshrinking ...");
    let (short, finding) = match finding.rule == Rule::Polled {
        true => (case, finding),
        false => shrink::shrink(case, finding, began + end, patience).await,
    };
    let arguments = menu.arguments();
    panic!("{finding}\n{short}\nagain: make hostile ARGS=\"--seed {seed}{arguments}\"");
}

struct Failed {
    seed: u64,
    case: Case,
    finding: Finding,
    patience: u32,
}

async fn run(seed: u64, menu: &Menu) -> Result<(), Failed> {
    let case = generate::case(seed, menu);
    let result = match menu.has("poll") && seed.is_multiple_of(POLLED_EVERY) {
        true => apart::run(seed, &case).await,
        false => deliver::run(&case, 1).await,
    };
    let Err(mut finding) = result else {
        return Ok(());
    };
    let mut patience = 1;
    if finding.rule.takes_time() {
        patience = PATIENCE;
        match deliver::run(&case, patience).await {
            Ok(()) => {
                println!("seed {seed} works with more time only: {finding}");
                return Ok(());
            }
            Err(again) => finding = again,
        }
    }
    Err(Failed {
        seed,
        case,
        finding,
        patience,
    })
}

/// Starts new cases until the time is up or one has failed. Returns how many have ended.
async fn hunt(menu: &Menu, deadline: Instant) -> (usize, Option<Failed>) {
    let mut running = FuturesUnordered::new();
    let mut cases = 0;
    loop {
        while running.len() < AT_ONCE && Instant::now() < deadline {
            running.push(run(random_seed(), menu));
        }
        match running.next().await {
            Some(Ok(())) => cases += 1,
            Some(Err(failed)) => return (cases, Some(failed)),
            None => return (cases, None),
        }
    }
}

/// The standard library has no other source of random numbers.
fn random_seed() -> u64 {
    RandomState::new().hash_one(())
}
