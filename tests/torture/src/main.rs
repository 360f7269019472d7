//! The real binaries under faults and under load. `scripts/dev/torture` builds and starts it; see `README.md`.

mod calls;
mod case;
mod cuts;
mod dynamodb;
mod failover;
mod faults;
mod findings;
mod lanes;
mod ledger;
mod lock;
mod name;
mod redis;
mod releases;
mod shrink;
mod soak;
mod sources;
mod storm;
mod time;
mod traffic;
mod verdict;
mod world;

use anyhow::{Result, bail, ensure};
use calls::Calls;
use case::Case;
use clap::{Parser, ValueEnum, value_parser};
use faults::{Fault, Plant};
use lambda_inbox_testkit::source::Source;
use name::name;
use soak::{Host, Soak};
use std::time::{Duration, Instant, UNIX_EPOCH};
use time::Time;
use time::trial::RECEIVES;
use time::waves::Wave;
use tokio::signal::unix::{SignalKind, signal};
use traffic::{Size, Traffic};
use world::language::Language;
use world::pooler::Pooling;
use world::program;

/// Runs the real binaries under faults, and checks that no message is lost, doubled or out of order.
#[derive(Parser)]
#[command(
    bin_name = "scripts/dev/torture",
    after_help = "`scripts/dev/torture packages` runs `long` for Node, and then for Python."
)]
struct Options {
    #[arg(default_value = "short")]
    form: Form,
    /// The language of the consumers. Without it, `short` runs all three side by side, and the other forms run Rust
    #[arg(long, default_value = "rust", hide_default_value = true)]
    language: Language,
    /// As an earlier run has printed it
    #[arg(long)]
    seed: Option<u64>,
    /// Runs only the storm, on these instead of SQS: kinesis, dynamodb, kafka, rabbitmq or activemq, with commas between them
    #[arg(long, value_delimiter = ',', value_name = "SOURCES")]
    source: Vec<Source>,
    /// How many messages the storm sends at least, to each source
    #[arg(long, value_parser = value_parser!(u32).range(1..=1_000_000))]
    messages: Option<u32>,
    /// How often a function on Redis or DynamoDB is killed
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
    /// In `storm`, puts PgBouncer in front of the consumers. The older release is then left out
    #[arg(long)]
    pooler: Option<Pooling>,
    /// Puts a defect in, so that the run must fail
    #[arg(long)]
    plant: Option<Plant>,
    /// How long to look for a smaller case if the storm fails
    #[arg(long, default_value_t = 5)]
    shrink_minutes: u32,
    /// In `time`, how often a bad message runs without a good one, before its other tries are skipped [default: 21, and 1 in `short`]
    #[arg(long, value_parser = value_parser!(u32).range(1..=100))]
    alone: Option<u32>,
    /// In `time`, only these functions, with commas between their names
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    function: Vec<String>,
    /// The waves in `time`
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "slow,very-slow,hangs,blocks,blocks-others"
    )]
    waves: Vec<Wave>,
    /// The timeout of the functions in `time`
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u64).range(2..=30))]
    timeout_seconds: u64,
    /// The rounds of `releases` [default: one for each kind of handler with each defect, and 1 in `short`], or the failovers in `failover` [default: 3] and `calls` [default: none]
    #[arg(long, value_parser = value_parser!(u64).range(1..=10_000))]
    rounds: Option<u64>,
    /// In `calls`, the handlers have no check, so `inboxctl calls` resolves the unknown outcomes
    #[arg(long)]
    no_check: bool,
    /// In `calls`, most handlers change their path between attempts, and an operator accepts the skipped calls
    #[arg(long, conflicts_with_all = ["no_check", "older_release"])]
    changing_paths: bool,
    /// In `calls`, one of each queue's three functions runs the last release
    #[arg(long)]
    older_release: bool,
    /// How long the soak runs
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u32).range(1..=1000))]
    minutes: u32,
    /// The soak's messages in a second
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(10..=10_000))]
    rate: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Form {
    /// A fifth of the cuts, a storm of 2,000 messages without the older release, one of 300 records on each other source, 1,000 messages on Redis, 300 on DynamoDB, `time`, and one round of `releases`. The packages get no cuts, fewer messages, and a storm on only two other sources
    Short,
    /// The cuts, a storm of 100,000 messages, one of 10,000 records on each other source, `redis`, `dynamodb`, `time` and `releases`. The packages get no cuts, 10,000 messages and 2,000 records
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
    /// The inbox on DynamoDB: 10,000 messages with conflicts, throttles, lost answers and 50 kills. For its streams, see --source
    Dynamodb,
    /// Slow, hanging and blocking handlers without other faults, on each source and on Redis
    Time,
    /// A release that breaks every record and one that breaks one type of event, on the five other sources
    Releases,
    /// A synchronous standby takes over, and the name of the writer leads to a reader for a while: 10,000 messages and three failovers
    Failover,
    /// Handlers make three calls with `once`, to a provider without idempotency keys: 2,000 messages
    Calls,
}

impl Form {
    fn has(self, plant: Plant) -> bool {
        match plant {
            Plant::ParksAll => self == Self::Releases,
            Plant::IgnoresCancellations | Plant::WritesOutside | Plant::Calm => {
                self == Self::Dynamodb
            }
            Plant::AltersResults => self == Self::Calls,
            _ if self == Self::Calls => matches!(plant, Plant::Loss | Plant::Repeats),
            _ if self == Self::Releases => false,
            _ if self == Self::Failover => plant == Plant::Loss,
            Plant::Loss | Plant::Doubling | Plant::Disorder => self != Self::Time,
            Plant::Unsent | Plant::Leak => {
                !matches!(self, Self::Redis | Self::Dynamodb | Self::Time)
            }
            Plant::Overlap => self == Self::Redis,
            Plant::Repeats => matches!(self, Self::Redis | Self::Time),
            Plant::GoodLetters | Plant::Broken => self == Self::Time,
        }
    }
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
    if options.pooler.is_some() {
        ensure!(
            options.form == Form::Storm,
            "only `storm` on SQS has --pooler"
        );
        // It takes minutes to build, and the storm without a pooler covers the upgrade.
        options.without.push(Fault::OlderRelease);
    }
    ensure!(
        !(options.no_check || options.older_release || options.changing_paths)
            || options.form == Form::Calls,
        "only `calls` has --no-check, --older-release and --changing-paths"
    );
    let has_all = matches!(
        options.form,
        Form::Redis | Form::Dynamodb | Form::Failover | Form::Calls
    );
    ensure!(
        !has_all || (options.only.is_empty() && options.without.is_empty()),
        "`{}` always has all of its faults: leave out --only and --without",
        name(options.form)
    );
    if let Some(plant) = options.plant {
        ensure!(
            options.form.has(plant),
            "`{}` has no --plant {}",
            name(options.form),
            name(plant)
        );
    }
    ensure!(
        options.language == Language::Rust || !matches!(options.form, Form::Cuts | Form::Soak),
        "`{}` runs only Rust: leave out --language",
        name(options.form)
    );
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
            // A package's processes are slow to start, so the seed chooses two sources. `time` has all five.
            let sources = match options.form == Form::Short && options.language != Language::Rust {
                true => &Source::ALL[seed as usize % (Source::ALL.len() - 1)..][..2],
                false => Source::ALL,
            };
            let storms = async {
                let has_passed = options.language != Language::Rust || cuts().await?;
                let has_passed = has_passed && storm(&[]).await? && storm(sources).await?;
                let has_passed = has_passed && run_redis(options, seed).await?;
                anyhow::Ok(has_passed && run_dynamodb(options, seed).await?)
            };
            // `time` mostly waits.
            let passed = tokio::try_join!(Box::pin(storms), Box::pin(run_time(options, seed)))?;
            Ok(passed == (true, true) && run_releases(options, seed).await?)
        }
        Form::Time => run_time(options, seed).await,
        Form::Releases => run_releases(options, seed).await,
        Form::Redis => run_redis(options, seed).await,
        Form::Dynamodb => run_dynamodb(options, seed).await,
        Form::Failover => {
            let (messages, rounds) = (
                options.messages.unwrap_or(10_000),
                options.rounds.unwrap_or(3),
            );
            let run = failover::run(
                seed,
                options.language,
                options.plant,
                messages,
                rounds.try_into()?,
            );
            Ok(Box::pin(run).await?.report().is_none())
        }
        Form::Calls => {
            let calls = Calls {
                seed,
                language: options.language,
                messages: options.messages.unwrap_or(2000),
                has_check: !options.no_check,
                has_older_release: options.older_release,
                changes_paths: options.changing_paths,
                plant: options.plant,
                failovers: options.rounds.unwrap_or(0).try_into()?,
            };
            Ok(Box::pin(calls.run()).await?.report().is_none())
        }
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

async fn run_time(options: &Options, seed: u64) -> Result<bool> {
    let alone = if options.form == Form::Short {
        1
    } else {
        RECEIVES
    };
    let time = Time {
        seed,
        language: options.language,
        plant: options.plant,
        timeout: Duration::from_secs(options.timeout_seconds),
        alone: options.alone.unwrap_or(alone),
        functions: options.function.clone(),
        waves: options.waves.clone(),
    };
    Ok(time.run().await?.report().is_none())
}

async fn run_releases(options: &Options, seed: u64) -> Result<bool> {
    let rounds = match options.form == Form::Short {
        true => 1,
        false => releases::rounds(options.language),
    };
    for round in 0..options.rounds.unwrap_or(rounds) {
        let run = releases::run(seed.wrapping_add(round), options.language, options.plant);
        if Box::pin(run).await?.report().is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn run_redis(options: &Options, seed: u64) -> Result<bool> {
    if options.form != Form::Redis && !lambda_inbox_testkit::redis::is_installed() {
        println!("Left out: the inbox on Redis, which needs redis-server or valkey-server");
        return Ok(true);
    }
    let (messages, kills) = match (options.form, options.language) {
        (Form::Short, Language::Rust) => (1000, 12),
        (Form::Short, _) => (300, 6),
        _ => (10_000, 50),
    };
    let traffic = Traffic::new(seed, options.language, options.plant)?;
    let findings = redis::run(traffic, size(options, messages, kills)).await?;
    Ok(findings.report().is_none())
}

async fn run_dynamodb(options: &Options, seed: u64) -> Result<bool> {
    let size = match options.form == Form::Short {
        true => size(options, 300, 5),
        false => size(options, 10_000, 50),
    };
    let traffic = Traffic::new(seed, options.language, options.plant)?;
    Ok(dynamodb::run(traffic, size).await?.report().is_none())
}

fn size(options: &Options, messages: u32, kills: u32) -> Size {
    Size {
        messages: options.messages.unwrap_or(messages) as usize,
        kills: options.kills.unwrap_or(kills) as usize,
    }
}

/// Without `sources`, it runs on SQS.
async fn run_storm(options: &Options, seed: u64, sources: &[Source]) -> Result<bool> {
    let mut faults = Fault::all(sources.is_empty());
    faults.retain(|it| options.language.can_have(*it));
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
    let is_package = options.language != Language::Rust;
    let messages = options.messages.unwrap_or(match (options.form, sources) {
        (Form::Long, []) if is_package => 10_000,
        (Form::Long, _) if is_package => 2000,
        (Form::Short, []) if is_package => 300,
        (Form::Short, _) if is_package => 100,
        (Form::Long, []) => 100_000,
        (_, []) => 2000,
        (Form::Short, _) => 300,
        _ => 10_000,
    });
    let mut case = Case {
        seed,
        language: options.language,
        messages,
        faults,
        plant: options.plant,
        pooler: options.pooler,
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
