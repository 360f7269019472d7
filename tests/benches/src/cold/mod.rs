//! What the toolkit costs a function before it has done anything: time until it asks for an event and until its
//! first commit, bytes to upload and to load, memory. The same function written by hand is built and started in
//! the same run, because the milliseconds depend on the machine and the ratios hardly do.

mod bank;
mod build;
mod report;

pub(crate) use build::build;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::runtime::{LocalRuntime, Sink};

use crate::figures::Summary;
use crate::server::NotOnce;
use bank::Bank;
use build::Function;
use report::Samples;

const ROUNDS: usize = 50;
/// How many messages a function gets before we measure its memory again.
const MESSAGES: usize = 10_000;
const BATCH: usize = 10;
/// How long an idle process needs until it has nothing more to set up.
const IDLE: Duration = Duration::from_millis(50);

pub(crate) async fn measure(functions: &[Function], summary: &mut Summary) -> Result<()> {
    let mut bank = Bank::open().await?;
    eprintln!("starting each function {} times ...", 2 * (ROUNDS + 1));
    // These starts are not counted, because the files are not in memory yet.
    for function in functions {
        start_twice(function, &mut bank, &mut Samples::default()).await?;
    }
    let mut samples = vec![Samples::default(); functions.len()];
    for round in 1..=ROUNDS {
        // Another one goes first each time, because the server may still be busy with what the last one left.
        for turn in 0..functions.len() {
            let place = (round + turn) % functions.len();
            start_twice(&functions[place], &mut bank, &mut samples[place]).await?;
        }
    }
    for (function, samples) in functions.iter().zip(&mut samples) {
        eprintln!("{}, {MESSAGES} messages ...", function.name);
        let mut process = start(function, &bank).await?;
        for _ in 0..MESSAGES / BATCH {
            expect_success(process.invoke(&bank.payments(BATCH)).await)?;
        }
        samples.later_memory.extend(resident_bytes(&process));
        samples.binary = vec![function.binary.metadata()?.len() as f64];
        samples.zip = vec![function.zip.metadata()?.len() as f64];
    }
    bank.expect_once().await?;
    report::report(functions, &samples, summary);
    Ok(())
}

/// Once until it asks for an event, and once until its first commit.
async fn start_twice(function: &Function, bank: &mut Bank, samples: &mut Samples) -> Result<()> {
    let begin = Instant::now();
    let process = start(function, bank).await?;
    samples.next.push(begin.elapsed().as_secs_f64() * 1e3);
    tokio::time::sleep(IDLE).await;
    samples.idle_memory.extend(resident_bytes(&process));
    drop(process);

    let event = bank.payments(1);
    let begin = Instant::now();
    let mut process = start(function, bank).await?;
    let invocation = process.invoke(&event).await;
    samples.commit.push(begin.elapsed().as_secs_f64() * 1e3);
    expect_success(invocation).context(function.name)
}

async fn start(function: &Function, bank: &Bank) -> Result<LocalRuntime> {
    let builder = LocalRuntime::builder(&function.binary)
        .function_name("payments")
        .env("DATABASE_URL", bank.server.cluster.url())
        .stdout(Sink::Null)
        .stderr(Sink::Null);
    builder.start().await.context(function.name)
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

/// `None` on systems without `/proc`.
fn resident_bytes(process: &LocalRuntime) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.pid()?)).ok()?;
    let (kibibytes, _) = status.split_once("VmRSS:")?.1.split_once("kB")?;
    Some(kibibytes.trim().parse::<f64>().ok()? * 1024.0)
}
