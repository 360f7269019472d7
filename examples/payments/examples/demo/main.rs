//! Demonstrates exactly-once processing locally. The real function runs against Postgres or a
//! DynamoDB emulator, receives messages at least once from a simulated queue or a broker, and is
//! killed with SIGKILL in the middle of batches. At the end, the ledger is compared with the
//! payments that were sent.

mod bank;
mod binaries;
mod broker;
mod dynamodb;
mod log;
mod poller;
mod postgres;
mod progress;
mod provider;
mod run;
mod scenario;
mod traffic;
mod verdict;
mod victim;

use std::error::Error;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use lambda_inbox_testkit::source::Source;

use crate::binaries::Binary;
use crate::scenario::{Scenario, Store};

/// Sends payments through a simulated SQS queue to the payments function, kills the function in
/// mid-batch, and then compares the ledger with what was sent.
///
/// The queue delivers a tenth of the messages twice, some payments fail at first, and some messages
/// are poison. Postgres is the server of DATABASE_URL, or else a private one that is started from the
/// installed binaries; either way a fresh database is made, and dropped at the end. Needs no AWS
/// account and no Docker, and with --store dynamodb no Postgres.
///
/// Exit codes: 0 if every payment was booked (and with --card, charged) exactly once, 1 if not, 2 if the demo
/// could not run. With --no-inbox payments are booked twice, as the demo then means to show, and the code is 0.
#[derive(Debug, Parser)]
#[command(name = "demo")]
struct Arguments {
    /// Run the naive twin, which has no inbox, to see what it books twice.
    #[arg(long)]
    no_inbox: bool,

    /// Also charge a card for each payment, at a local provider that has no idempotency keys and loses some answers.
    #[arg(long)]
    card: bool,

    /// Where the payments come from. A broker is installed if it is missing, and runs only as long as the demo.
    #[arg(long, value_enum, default_value_t = Origin::Sqs)]
    source: Origin,

    /// Where the accounts and the inbox are.
    #[arg(long, value_enum, default_value_t = Store::Postgres)]
    store: Store,

    /// How many payments to send.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    messages: u32,

    /// Draws payments, order and moments of the kills. The moments also depend on the machine.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Origin {
    /// A simulated queue.
    Sqs,
    /// The Kafka-compatible broker in librdkafka, from pip.
    Kafka,
    /// Debian's RabbitMQ; Linux only.
    Rabbitmq,
    /// Debian's ActiveMQ; Linux only.
    Activemq,
}

impl Origin {
    fn broker(self) -> Option<Source> {
        match self {
            Self::Sqs => None,
            Self::Kafka => Some(Source::Kafka),
            Self::Rabbitmq => Some(Source::RabbitMq),
            Self::Activemq => Some(Source::ActiveMq),
        }
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    match run_demo(&Arguments::parse()).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("demo: {}", error_chain(&*error));
            ExitCode::from(2)
        }
    }
}

/// Runs the demo and prints its result. Returns whether it should exit successfully.
async fn run_demo(arguments: &Arguments) -> Result<bool, Box<dyn Error>> {
    let broker = arguments.source.broker();
    if arguments.no_inbox && broker.is_some() {
        return Err("the naive twin reads only SQS; leave out --no-inbox or --source".into());
    }
    if arguments.store == Store::Dynamodb && broker.is_some() {
        return Err("the inbox on DynamoDB reads only SQS; leave out --store or --source".into());
    }
    if arguments.card && (arguments.store == Store::Dynamodb || broker.is_some()) {
        return Err(
            "--card runs only with SQS and Postgres; leave out --store and --source".into(),
        );
    }
    let binary = Binary::find(arguments.store, arguments.no_inbox, arguments.card)?;
    let scenario = Scenario::new(arguments.messages, arguments.seed, broker, arguments.card);
    println!("{scenario}");
    let result = run::run(arguments.store, &binary, &scenario).await?;
    let verdict = verdict::Verdict::new(&scenario, &result);
    println!("{verdict}");
    Ok(arguments.no_inbox || verdict.is_exactly_once())
}

/// Formats an error followed by all of its sources.
fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text = format!("{text}: {error}");
        source = error.source();
    }
    text
}
