//! Measures the functions that `init` generates: their cold start, their size, and the cost of a message in a busy and in a quiet
//! function. The same function written by hand and with Powertools is measured in the same run, because the times depend on the machine.

mod aws;
mod bank;
mod build;
mod function;
mod report;
mod scripts;
mod usage;

use std::num::NonZeroU32;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::runtime::LocalRuntime;

use crate::choice::Choice;
use crate::figures::Summary;
use crate::server::NotOnce;
use bank::Bank;
use function::Function;
use report::Samples;
use usage::{cpu_ms, resident_bytes, server_cpu_ms};

/// Samples for each round that was asked for. Node and Python take many times as long to start.
const RUST_SAMPLES: usize = 10;
const SCRIPT_SAMPLES: usize = 3;
/// How many messages a function gets before we measure its memory again.
const MESSAGES: usize = 10_000;
/// How many messages a warm function gets in each round, and before the first round.
const ROUND_MESSAGES: usize = 100;
const WARM_UP_MESSAGES: usize = 500;
const BATCH: usize = 10;
/// How long an idle process needs until it has nothing more to set up.
const IDLE: Duration = Duration::from_millis(50);
/// How long a quiet function waits for its next message. That is longer than node-postgres's default idle timeout, and than the time
/// for which the inbox trusts an idle connection.
const QUIET: Duration = Duration::from_secs(11);
/// Each sample of a quiet function takes that long, so there are few.
const QUIET_SAMPLES_MAX: usize = 3;

/// The functions of one language.
pub(crate) struct Contest {
    /// The first is written by hand, and the others are compared with it.
    functions: Vec<Function>,
    samples_per_round: usize,
    measures_later_memory: bool,
}

/// Builds the functions that are wanted, below `folder`.
pub(crate) fn prepare(choice: &Choice, folder: &Path) -> Result<Vec<Contest>> {
    let mut contests = Vec::new();
    let in_full = choice.wants("cold", false);
    let wants_secret = in_full || choice.wants("cold_rust", true);
    for (is_wanted, uses_secret) in [(wants_secret, true), (in_full, false)] {
        if is_wanted {
            contests.push(Contest {
                functions: build::rust(folder, uses_secret)?,
                samples_per_round: RUST_SAMPLES,
                measures_later_memory: in_full,
            });
        }
    }
    let mut scripts = Vec::new();
    if choice.wants("cold_node", true) {
        scripts.extend(choice.if_available("cold_node", scripts::node(folder))?);
    }
    if choice.wants("cold_python", true) {
        scripts.extend(choice.if_available("cold_python", scripts::python(folder))?);
    }
    contests.extend(scripts.into_iter().map(|functions| Contest {
        functions,
        samples_per_round: SCRIPT_SAMPLES,
        measures_later_memory: false,
    }));
    Ok(contests)
}

pub(crate) async fn measure(
    contests: &[Contest],
    folder: &Path,
    rounds: NonZeroU32,
    summary: &mut Summary,
) -> Result<()> {
    if contests.is_empty() {
        return Ok(());
    }
    let mut bank = Bank::open(folder).await?;
    let rounds = usize::try_from(rounds.get())?;
    for contest in contests {
        let mut samples = vec![Samples::default(); contest.functions.len()];
        sample_cold(contest, rounds, &mut bank, &mut samples).await?;
        sample_warm(contest, rounds, &mut bank, &mut samples).await?;
        bank.expect_once().await?;
        report::print(&contest.functions, &samples, summary);
    }
    Ok(())
}

async fn sample_cold(
    contest: &Contest,
    rounds: usize,
    bank: &mut Bank,
    samples: &mut [Samples],
) -> Result<()> {
    let functions = &contest.functions;
    let count = contest.samples_per_round * rounds;
    for function in functions {
        eprintln!("starting {} {count} times ...", function.name);
        // This start is not counted, because the files are not in memory yet.
        cold_start(function, bank, &mut Samples::default()).await?;
    }
    for round in 0..count {
        // Another one goes first each time, because the server may still be busy with what the last one left.
        for turn in 0..functions.len() {
            let place = (round + turn) % functions.len();
            cold_start(&functions[place], bank, &mut samples[place]).await?;
        }
    }
    Ok(())
}

/// Starts the function, and invokes it with one message.
async fn cold_start(function: &Function, bank: &mut Bank, samples: &mut Samples) -> Result<()> {
    // The last process and its connections end meanwhile.
    tokio::time::sleep(IDLE).await;
    let round_trips = bank.round_trips();
    let begin = Instant::now();
    let mut process = bank.start(function).await?;
    let start = begin.elapsed();
    // Linux only updates a thread's CPU time now and then, so we read it when the process is idle.
    tokio::time::sleep(IDLE).await;
    let start_cpu = cpu_ms(process.pid());
    samples.idle_memory.extend(resident_bytes(process.pid()));

    let event = bank.payments(1);
    let begin = Instant::now();
    expect_success(process.invoke(&event).await).context(function.name)?;
    samples
        .total_duration
        .push((start + begin.elapsed()).as_secs_f64() * 1e3);
    samples.round_trips.push(bank.round_trips() - round_trips);
    tokio::time::sleep(IDLE).await;
    let total_cpu = cpu_ms(process.pid());
    samples.start_duration.push(start.as_secs_f64() * 1e3);
    samples.start_cpu.extend(start_cpu);
    samples.first_cpu.extend(increase(start_cpu, total_cpu));
    samples.total_cpu.extend(total_cpu);
    Ok(())
}

async fn sample_warm(
    contest: &Contest,
    rounds: usize,
    bank: &mut Bank,
    samples: &mut [Samples],
) -> Result<()> {
    let mut processes = Vec::new();
    for function in &contest.functions {
        let mut process = bank.start(function).await?;
        deliver(WARM_UP_MESSAGES, &mut process, bank).await?;
        processes.push(process);
    }
    let per_message = |total: f64| total / ROUND_MESSAGES as f64;
    for _ in 0..rounds {
        for (process, samples) in processes.iter_mut().zip(&mut *samples) {
            let round_trips = bank.round_trips();
            let cpu = cpu_ms(process.pid());
            let server_cpu = server_cpu_ms(&mut bank.server).await?;
            deliver(ROUND_MESSAGES, process, bank).await?;
            let round_trips = bank.round_trips() - round_trips;
            let cpu = increase(cpu, cpu_ms(process.pid()));
            let server_cpu = increase(server_cpu, server_cpu_ms(&mut bank.server).await?);
            samples.message_trips.push(per_message(round_trips));
            samples.message_cpu.extend(cpu.map(per_message));
            samples.server_cpu.extend(server_cpu.map(per_message));
        }
    }
    for _ in 0..rounds.min(QUIET_SAMPLES_MAX) {
        tokio::time::sleep(QUIET).await;
        for (process, samples) in processes.iter_mut().zip(&mut *samples) {
            deliver_one(process, bank, samples).await?;
        }
    }
    if contest.measures_later_memory {
        for (process, samples) in processes.iter_mut().zip(samples) {
            deliver(MESSAGES, process, bank).await?;
            samples.later_memory.extend(resident_bytes(process.pid()));
        }
    }
    Ok(())
}

/// Measures what a single message costs a quiet function.
async fn deliver_one(
    process: &mut LocalRuntime,
    bank: &mut Bank,
    samples: &mut Samples,
) -> Result<()> {
    let event = bank.payments(1);
    let round_trips = bank.round_trips();
    let cpu = cpu_ms(process.pid());
    let begin = Instant::now();
    expect_success(process.invoke(&event).await)?;
    let duration = begin.elapsed();
    tokio::time::sleep(IDLE).await;
    samples.quiet_duration.push(duration.as_secs_f64() * 1e3);
    samples.quiet_trips.push(bank.round_trips() - round_trips);
    samples
        .quiet_cpu
        .extend(increase(cpu, cpu_ms(process.pid())));
    Ok(())
}

/// Returns when the process has handled the messages and is idle again.
async fn deliver(messages: usize, process: &mut LocalRuntime, bank: &mut Bank) -> Result<()> {
    for _ in 0..messages / BATCH {
        expect_success(process.invoke(&bank.payments(BATCH)).await)?;
    }
    tokio::time::sleep(IDLE).await;
    Ok(())
}

fn increase(before: Option<f64>, after: Option<f64>) -> Option<f64> {
    Some(after? - before?)
}

fn expect_success(invocation: Invocation) -> Result<()> {
    let Invocation::Response(response) = invocation else {
        bail!("the function gave no response: {invocation:?}");
    };
    let response: serde_json::Value = serde_json::from_slice(&response)?;
    let failures = response["batchItemFailures"].as_array();
    let failures = failures.context("the response has no batchItemFailures")?;
    ensure!(failures.is_empty(), NotOnce::Failed(failures.len()));
    Ok(())
}
