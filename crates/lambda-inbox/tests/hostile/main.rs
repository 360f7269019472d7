//! Random handlers that do everything a handler should not do, next to well-behaved ones in one queue or stream.
//! Each message must have exactly one effect, and no handler may harm another message. What is published goes out if and
//! only if it has committed.
//!
//! `make test-all` runs fixed seeds. `make hostile` searches with new seeds, for as long as one likes.
//!
//! On streams and brokers, a record may be parked only if its own handler fails, and stay stored
//! only behind a failing record of its group. No batch may be discarded, and once the handler is
//! fixed, each such record must run once.
//!
//! `--bad-releases` sends valid records through two broken releases, and simulates elapsed time by
//! changing the table's timestamps. It does not cover releases that hang or crash,
//! `LAMBDA_INBOX_OVERTAKE=off`, quorum queues, or records that are 20 hours old. On DynamoDB, an
//! emulator means that only our side of the protocol is tested. The generator avoids the sqlx bug
//! that `behaviour/handlers/sqlx_cancelled_commit.rs` reproduces.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod act;
mod apart;
mod case;
mod deliver;
#[cfg(feature = "dynamodb")]
mod dynamodb;
mod finding;
mod found;
mod generate;
mod handler;
mod judge;
mod mapped;
mod menu;
mod number;
mod perform;
#[cfg(any(feature = "redis", feature = "dynamodb"))]
mod plain;
mod polled;
mod program;
mod published;
#[cfg(feature = "redis")]
mod redis;
#[cfg(feature = "redis")]
mod redis_polled;
mod seeds;
mod service;
mod shrink;
mod steps;
mod words;
mod world;

use crate::case::Case;
use crate::finding::{Finding, Rule};
use crate::menu::{Arguments, Budget, Menu};
use crate::seeds::{first_patience, replay, seeds};
use futures_util::StreamExt;
use futures_util::future::try_join_all;
use futures_util::stream::FuturesUnordered;
use lambda_inbox_testkit::source::Source;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Cases mostly wait, so more of them run at once than there are cores.
const AT_ONCE: usize = 12;

/// How much more time a case gets that may have failed because the machine is busy.
const PATIENCE: u32 = 3;

/// One of so many cases of SQS runs in a program that polls, and has its dead letters redriven.
const POLLED_EVERY: u64 = 16;

#[tokio::test]
async fn whatever_a_handler_does_each_message_has_one_effect_and_no_other_is_harmed() {
    search(Arguments::from_env(true)).await;
}

#[tokio::test]
async fn on_the_other_sources_only_a_record_that_fails_is_parked_and_it_runs_once_when_due() {
    search(Arguments::from_env(false)).await;
}

#[tokio::test]
async fn bad_releases_park_a_handful_or_one_type_and_a_retry_books_each_record_once() {
    let mut arguments = Arguments::from_env(false);
    arguments.menu.bad_releases = true;
    // These cases are long, so each source gets one.
    arguments.budget.fixed_seeds = Source::ALL.len() as u64;
    search(arguments).await;
}

async fn search(arguments: Arguments) {
    let began = Instant::now();
    silence_the_log();
    let Arguments {
        menu,
        sources,
        seed,
        budget,
        end,
    } = arguments;
    let ended = match seed {
        _ if sources.is_empty() => return,
        Some(seed) if std::env::var_os(published::NAME).is_some() => {
            return polled::run(&generate::case(seed, None, &menu)).await;
        }
        Some(seed) => try_join_all(sources.iter().map(|it| run(seed, *it, &menu)))
            .await
            .map(drop),
        None => hunt(&sources, &menu, budget).await,
    };
    let Err(Failed {
        seed,
        case,
        finding,
        patience,
    }) = ended
    else {
        return;
    };
    println!("seed {seed} failed: {finding}\n{case}\nshrinking ...");
    let (short, finding) = match finding.rule == Rule::Polled {
        true => (case, finding),
        false => shrink::shrink(case, finding, began + end, patience).await,
    };
    let source = short.source.map_or("sqs", Source::name);
    let arguments = format!(" --source {source}{}", menu.arguments());
    panic!("{finding}\n{short}\n{}", replay(seed, &arguments));
}

/// Handlers fail on purpose here, and their log would hide the findings.
fn silence_the_log() {
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry());
}

struct Failed {
    seed: u64,
    case: Case,
    finding: Finding,
    patience: u32,
}

async fn run(seed: u64, source: Option<Source>, menu: &Menu) -> Result<(), Failed> {
    let case = match menu.bad_releases {
        true => generate::with_bad_releases(seed, source, menu),
        false => generate::case(seed, source, menu),
    };
    let mut patience = first_patience();
    let result = match source.is_none() && menu.has("poll") && seed.is_multiple_of(POLLED_EVERY) {
        true => apart::run(seed, &case).await,
        false => deliver::run(&case, patience).await,
    };
    let Err(mut finding) = result else {
        return Ok(());
    };
    if patience < PATIENCE && finding.rule.takes_time() {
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

/// Runs cases, on each source in turn, until the budget is used up or a case has failed.
async fn hunt(sources: &[Option<Source>], menu: &Menu, budget: Budget) -> Result<(), Failed> {
    let mut running = FuturesUnordered::new();
    let mut waiting = seeds(budget).zip(sources.iter().copied().cycle());
    let (mut cases, mut ended) = (BTreeMap::new(), Ok(()));
    // Cases with bad releases do not wait.
    let at_once = if menu.bad_releases {
        Source::ALL.len()
    } else {
        AT_ONCE
    };
    while ended.is_ok() {
        for (seed, source) in waiting.by_ref().take(at_once - running.len()) {
            running.push(async move { (source, run(seed, source, menu).await) });
        }
        let Some((source, result)) = running.next().await else {
            break;
        };
        *cases.entry(source.map_or("sqs", Source::name)).or_insert(0) += 1;
        ended = result;
    }
    println!("cases: {cases:?}");
    ended
}
