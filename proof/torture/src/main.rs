//! The real binaries under faults and under load. `scripts/torture` builds and starts it; see `README.md`.

mod cuts;
mod faults;
mod ledger;
mod shrink;
mod soak;
mod storm;
mod verdict;
mod world;

use anyhow::{Result, bail, ensure};
use clap::{Parser, ValueEnum, value_parser};
use faults::{Fault, Plant};
use soak::{Host, Soak};
use std::time::{Duration, Instant, UNIX_EPOCH};
use storm::Case;
use tokio::signal::unix::{SignalKind, signal};
use world::program;

/// Runs the real binaries under faults, and checks that no message is lost, doubled or out of order.
#[derive(Parser)]
#[command(bin_name = "scripts/torture")]
struct Options {
    #[arg(default_value = "short")]
    form: Form,
    /// As an earlier run has printed it
    #[arg(long)]
    seed: Option<u64>,
    /// How many messages the storm sends at least
    #[arg(long, value_parser = value_parser!(u32).range(1..=1_000_000))]
    messages: Option<u32>,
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
    /// A fifth of the cuts, and a storm of 2,000 messages without the older release
    Short,
    /// The cuts, and a storm of 100,000 messages
    Long,
    /// The wire to Postgres is cut after each single message
    Cuts,
    /// All faults at once
    Storm,
    /// A fixed rate without faults, for functions and for programs that poll
    Soak,
}

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<()> {
    let options = Options::parse();
    ensure!(
        program::path(world::shim::LIBRARY)?.exists(),
        "start this program with scripts/torture"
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
    match options.form {
        Form::Short | Form::Long => Ok(cuts().await? && run_storm(options, seed).await?),
        Form::Cuts => cuts().await,
        Form::Storm => run_storm(options, seed).await,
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

async fn run_storm(options: &Options, seed: u64) -> Result<bool> {
    let mut faults = Fault::value_variants().to_vec();
    faults.retain(|it| {
        (options.only.is_empty() || options.only.contains(it)) && !options.without.contains(it)
    });
    if faults.contains(&Fault::OlderRelease) && !program::path(program::OLDER_CONSUMER)?.exists() {
        ensure!(
            options.form == Form::Short,
            "the older release is not built: run `git fetch --unshallow`, or say --without older-release"
        );
        println!(
            "Left out: the older release, which takes minutes to build; `scripts/torture storm` has it"
        );
        faults.retain(|it| *it != Fault::OlderRelease);
    }
    let messages = options.messages.unwrap_or(if options.form == Form::Long {
        100_000
    } else {
        2000
    });
    let mut case = Case {
        seed,
        messages,
        faults,
        plant: options.plant,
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

/// As it is written on the command line.
fn name(value: impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map(|it| it.get_name().to_owned())
        .unwrap_or_default()
}
