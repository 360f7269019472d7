//! The real binaries under faults and under load. `scripts/dev/torture` builds and starts it; see `README.md`.

mod case;
mod cuts;
mod faults;
mod findings;
mod lanes;
mod ledger;
mod lock;
mod name;
mod redis;
mod shrink;
mod soak;
mod sources;
mod storm;
mod verdict;
mod world;

use anyhow::{Result, bail, ensure};
use case::Case;
use clap::{Parser, ValueEnum, value_parser};
use faults::{Fault, Plant};
use lambda_inbox_testkit::source::Source;
use name::name;
use soak::{Host, Soak};
use std::time::{Duration, Instant, UNIX_EPOCH};
use tokio::signal::unix::{SignalKind, signal};
use world::program;

/// Runs the real binaries under faults, and checks that no message is lost, doubled or out of order.
#[derive(Parser)]
#[command(bin_name = "scripts/dev/torture")]
struct Options {
    #[arg(default_value = "short")]
    form: Form,
    /// As an earlier run has printed it
    #[arg(long)]
    seed: Option<u64>,
    /// Runs only the storm, on these instead of SQS: kinesis, dynamodb, kafka, rabbitmq or activemq, with commas between them
    #[arg(long, value_delimiter = ',', value_name = "SOURCES")]
    source: Vec<Source>,
    /// How many messages the storm sends at least, to each source
    #[arg(long, value_parser = value_parser!(u32).range(1..=1_000_000))]
    messages: Option<u32>,
    /// How often a function on Redis is killed
    #[arg(long, value_parser = value_parser!(u32).range(0..=10_000))]
    kills: Option<u32>,
    /// The storm's faults, with commas between them [default: all]
    #[arg(long, value_delimiter = ',', value_name = "FAULTS")]
    only: Vec<Fault>,
    /// Faults to leave out
    #[arg(
        long,
        value_delimiter = ',',
        value_name = "FAULTS",
        hide_possible_values = true
    )]
    without: Vec<Fault>,
    /// Puts a defect in, so that the run must fail
    #[arg(long)]
    plant: Option<Plant>,
    /// How long to look for a smaller case if the storm fails
    #[arg(long, default_value_t = 5)]
    shrink_minutes: u32,
    /// How long the soak runs
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u32).range(1..=1000))]
    minutes: u32,
    /// The soak's messages in a second
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(10..=10_000))]
    rate: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Form {
    /// A fifth of the cuts, a storm of 2,000 messages without the older release, one of 300 records on each other source, and 1,000 messages on Redis
    Short,
    /// The cuts, a storm of 100,000 messages, one of 10,000 records on each other source, and `redis`
    Long,
    /// The wire to Postgres is cut after each single message
    Cuts,
    /// All faults at once
    Storm,
    /// The storm on the five other sources at once, with 10,000 records on each
    Sources,
    /// A fixed rate without faults, for functions and for programs that poll
    Soak,
    /// The inbox on Redis, or on the server that REDIS_SERVER names: 10,000 messages with 50 kills
    Redis,
}

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<()> {
    let mut options = Options::parse();
    if !options.source.is_empty() {
        ensure!(
            matches!(options.form, Form::Short | Form::Storm | Form::Sources),
            "only the storm runs on other sources: leave out `{}`",
            name(options.form)
        );
        options.form = Form::Sources;
    }
    let is_redis = options.form == Form::Redis;
    ensure!(
        !is_redis || (options.only.is_empty() && options.without.is_empty()),
        "`redis` always has all of its faults: leave out --only and --without"
    );
    if let Some(plant) = options.plant {
        let foreign = match is_redis {
            true => [Plant::Unsent, Plant::Leak],
            false => [Plant::Overlap, Plant::Repeats],
        };
        ensure!(
            !foreign.contains(&plant),
            "`{}` has no --plant {}",
            name(options.form),
            name(plant)
        );
    }
    ensure!(
        program::path(world::shim::LIBRARY)?.exists(),
        "start this program with scripts/dev/torture"
    );
    let seed = options
        .seed
        .unwrap_or(UNIX_EPOCH.elapsed()?.subsec_nanos().into());
    println!("Seed {seed}");
    let (mut terminate, began) = (signal(SignalKind::terminate())?, Instant::now());
    // Returning ends all processes, also frozen ones.
    let passed = tokio::select! {
        passed = run(&options, seed) => passed?,
        () = tokio::time::sleep(MINUTE * 15), if options.form == Form::Short => bail!("the short form hangs with --seed {seed}"),
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
        _ = terminate.recv() => bail!("interrupted"),
    };
    ensure!(passed, "failed with --seed {seed}");
    println!("Passed in {} s", began.elapsed().as_secs());
    Ok(())
}

async fn run(options: &Options, seed: u64) -> Result<bool> {
    let stride = if options.form == Form::Short { 5 } else { 1 };
    let cuts = async || {
        anyhow::Ok(
            cuts::run(seed, stride, options.plant)
                .await?
                .report()
                .is_none(),
        )
    };
    let storm = async |sources| run_storm(options, seed, sources).await;
    match options.form {
        Form::Short | Form::Long => {
            let on_postgres = cuts().await? && storm(&[]).await? && storm(Source::ALL).await?;
            Ok(on_postgres && run_redis(options, seed).await?)
        }
        Form::Redis => run_redis(options, seed).await,
        Form::Cuts => cuts().await,
        Form::Storm => storm(&[]).await,
        Form::Sources if options.source.is_empty() => storm(Source::ALL).await,
        Form::Sources => {
            let chosen = Source::ALL
                .iter()
                .copied()
                .filter(|it| options.source.contains(it));
            run_storm(options, seed, &chosen.collect::<Vec<_>>()).await
        }
        Form::Soak => {
            let soak = Soak {
                seed,
                time: MINUTE * options.minutes,
                per_second: options.rate,
                plant: options.plant,
            };
            let turn = tokio::sync::Mutex::new(());
            let (functions, pollers) = tokio::try_join!(
                soak.run(Host::Functions, &turn),
                soak.run(Host::Pollers, &turn)
            )?;
            Ok(functions.report().or(pollers.report()).is_none())
        }
    }
}

async fn run_redis(options: &Options, seed: u64) -> Result<bool> {
    if options.form != Form::Redis && !lambda_inbox_testkit::redis::is_installed() {
        println!("Left out: the inbox on Redis, which needs redis-server or valkey-server");
        return Ok(true);
    }
    let (messages, kills) = match options.form == Form::Short {
        true => (1000, 12),
        false => (10_000, 50),
    };
    let messages = options.messages.unwrap_or(messages) as usize;
    let kills = options.kills.unwrap_or(kills) as usize;
    let findings = redis::run(seed, messages, kills, options.plant).await?;
    Ok(findings.report().is_none())
}

/// Without `sources`, it runs on SQS.
async fn run_storm(options: &Options, seed: u64, sources: &[Source]) -> Result<bool> {
    let mut faults = Fault::all(sources.is_empty());
    faults.retain(|it| {
        (options.only.is_empty() || options.only.contains(it)) && !options.without.contains(it)
    });
    if faults.contains(&Fault::OlderRelease) && !program::path(program::OLDER_CONSUMER)?.exists() {
        ensure!(
            options.form == Form::Short,
            "the older release is not built: run `git fetch --unshallow`, or say --without older-release"
        );
        println!(
            "Left out: the older release, which takes minutes to build; `scripts/dev/torture storm` has it"
        );
        faults.retain(|it| *it != Fault::OlderRelease);
    }
    let messages = options.messages.unwrap_or(match (options.form, sources) {
        (Form::Long, []) => 100_000,
        (_, []) => 2000,
        (Form::Short, _) => 300,
        _ => 10_000,
    });
    let mut case = Case {
        seed,
        messages,
        faults,
        plant: options.plant,
        sources: sources.to_vec(),
    };
    println!("Storm: {case}");
    let Some(rule) = storm::run(&case, true).await?.report() else {
        return Ok(true);
    };
    let fails = async |case: &Case| {
        let fails = storm::run(case, false)
            .await
            .is_ok_and(|it| it.0.contains_key(&rule));
        let result = if fails {
            "fails too"
        } else {
            "does not fail so"
        };
        println!(
            "  {} messages, {} kinds of faults: {result}",
            case.messages,
            case.faults.len()
        );
        fails
    };
    if options.shrink_minutes > 0 {
        println!("Shrinking for up to {} minutes", options.shrink_minutes);
        _ = tokio::time::timeout(
            MINUTE * options.shrink_minutes,
            shrink::shrink(&mut case, fails),
        )
        .await;
    }
    println!("The smallest case that failed: {case}");
    Ok(false)
}
