//! Five benchmarks: [`handlers`] against a hand-written loop, [`retention`] of millions of keys, the
//! [`cold`] start next to a bare function, the [`capacity`] of one core of the server, and [`dynamodb`] beside Powertools.
//!
//! Each gives ratios from one run. Absolute rates differ between two machines, and between two minutes of
//! one; ratios of the same round hardly do.

mod capacity;
mod choice;
mod cold;
mod dynamodb;
mod figures;
mod handlers;
mod languages;
mod retention;
mod server;
mod slow_disk;
mod tools;

use std::num::NonZeroU32;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Parser;
use clap::builder::{PossibleValue, PossibleValuesParser};

use crate::choice::{ALL, Choice, ORMS, USUAL};
use crate::figures::Summary;
use crate::server::NotOnce;

/// Measures what users run in Rust, Node and Python: the speed of handlers, and the cold start. Name variants for tuning with --only.
///
/// A loop is what people write by hand: BEGIN, INSERT INTO inbox .. ON CONFLICT DO NOTHING, UPDATE, COMMIT, with prepared
/// statements on one held connection. Each row is compared with the loop that has its language and client. An ORM's
/// loop uses that ORM's transaction and pool, and prepares a statement only if the ORM does. Joined handlers are compared
/// with the same loop as handlers that use `tx`, and a batch of one with a loop that gets one message at a time.
///
/// The limit is the least that is possible: one round trip, a plain INSERT, the UPDATE and one flush. A floor adds the round
/// trips and the table that our promises need. Floors are written in Rust. Each row is compared with the floor that has as
/// many connections and flushes, and the same batches.
///
/// Starts a private Postgres with fsync on and reaches it through a proxy that simulates a network with a
/// round trip of 1 ms, and then without that. In each round every variant runs once, in the order of the
/// table; a ratio is the median over the rounds of the variant's rate by the loop's rate of the same round.
/// Between a response and the next event two round trips pass, which are not timed: Lambda's poller takes the
/// response, deletes messages and invokes again. After every variant and round the rows are counted.
///
/// The cold start is that of the function that `init` generates (`payments`), with a secret and verified TLS. It is compared
/// with the same function written by hand (`bare`), and with Powertools for AWS Lambda.
///
/// Needs the PostgreSQL programs and Python. A row that was not named is left out if pgbench, npm or redis-server is missing.
/// Takes a few minutes, and a few more the first time, to build the functions in release.
///
/// Writes bench/summary.json in Cargo's target folder. There, `NAME` is a speed as a multiple of the loop in Rust,
/// `NAME_vs_loop` of its own loop, and `NAME_vs_floor` of its floor. With `_0ms`, it was measured without the network.
///
/// Exit codes: 0 if everything was measured, 1 if the rows do not match what was sent, 2 if the benchmark
/// could not run.
#[derive(Debug, Parser)]
#[command(name = "bench")]
struct Arguments {
    /// How often each variant is measured at each network. A round has ten cold starts in Rust, and three in Node and Python.
    #[arg(long, value_name = "N", default_value = "5")]
    rounds: NonZeroU32,

    /// How long a variant runs in a round, at least; pgbench takes whole seconds.
    #[arg(long, value_name = "MS", default_value_t = 400, value_parser = clap::value_parser!(u32).range(1..=60_000))]
    window_ms: u32,

    /// For the handlers: a simulated disk whose flushes take this long, instead of this machine's (Linux).
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=100))]
    flush_ms: Option<u64>,

    /// Measure the inbox at ten million kept keys too, which takes minutes to fill. This adds `retention` to the default run.
    #[arg(long)]
    large: bool,

    /// Measure these only, and what they are compared with. Those with a star are the default.
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = PossibleValuesParser::new(names()))]
    only: Vec<String>,
}

/// The names that are no variant of a handler.
#[rustfmt::skip]
const OTHER_NAMES: [(&str, &str); 10] = [
    (ORMS, "* each ORM, against a loop with the same ORM"),
    ("cold_rust", "* the generated Rust function: start, first invocation, cost per message when busy and quiet, size and memory"),
    ("cold_node", "* the same in Node, also compared with Powertools"),
    ("cold_python", "* the same in Python, also compared with Powertools"),
    ("cold", "cold_rust, a minimal build without the AWS SDK, and the memory after 10,000 messages"),
    ("retention", "claims with a million kept keys, against an empty table"),
    (USUAL, "all that have a star"),
    (ALL, "all of the above"),
    ("dynamodb", "our inbox and Powertools' idempotency in Python, against a loop without protection, on an emulator"),
    ("capacity", "messages a second on one core of the server, with flushes of 1 and 3 ms; needs Linux, two cores, cc and taskset"),
];

fn names() -> impl Iterator<Item = PossibleValue> {
    let variants = handlers::VARIANTS.iter().map(|variant| {
        let star = if variant.is_usual { "* " } else { "" };
        PossibleValue::new(variant.name).help(format!("{star}{}", variant.description()))
    });
    variants.chain(OTHER_NAMES.map(|(name, help)| PossibleValue::new(name).help(help)))
}

// One thread, as the loop has; the proxy and the server have theirs.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Err(error) = bench(&Arguments::parse()).await else {
        return ExitCode::SUCCESS;
    };
    eprintln!("bench: {error:#}");
    ExitCode::from(if error.is::<NotOnce>() { 1 } else { 2 })
}

async fn bench(arguments: &Arguments) -> Result<()> {
    let choice = Choice(arguments.only.clone());
    let window = Duration::from_millis(arguments.window_ms.into());
    let folder = std::path::absolute(tools::target().join("bench"))?;
    // Build first, because that can fail for lack of a network, and the rest takes minutes.
    let contests = cold::prepare(&choice, &folder)?;

    let mut summary = Summary::default();
    let flush = arguments.flush_ms.map(Duration::from_millis);
    handlers::measure(&choice, arguments.rounds, window, flush, &mut summary).await?;
    cold::measure(&contests, &folder, arguments.rounds, &mut summary).await?;
    if choice.wants("retention", arguments.large) {
        retention::measure(arguments.large, window, &mut summary).await?;
    }
    if choice.names("dynamodb") {
        dynamodb::measure(arguments.rounds, &mut summary).await?;
    }
    // Last, because it confines this process to one core.
    if choice.names("capacity") {
        capacity::measure(arguments.large, arguments.rounds, &mut summary).await?;
    }

    let path = folder.join("summary.json");
    let text = serde_json::to_string_pretty(&summary)? + "\n";
    std::fs::create_dir_all(&folder)
        .and_then(|()| std::fs::write(&path, text))
        .with_context(|| format!("cannot write {}", path.display()))?;
    eprintln!("written: {}", path.display());
    Ok(())
}
