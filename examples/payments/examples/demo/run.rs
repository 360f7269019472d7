//! Runs a scenario, and collects the results from the queue or broker, the log and the database.

use std::io;

use lambda_inbox_testkit::queue::Stats;
use lambda_inbox_testkit::runtime::{LocalRuntime, StartError};
use lambda_inbox_testkit::source::Source;

use crate::bank::{Bank, BankError, Ledger};
use crate::binaries::Binary;
use crate::dynamodb::{DynamoDbBank, Faults};
use crate::log::Log;
use crate::poller::{self, Polled, PollerError};
use crate::postgres::PostgresBank;
use crate::provider::{Books, Provider};
use crate::scenario::{Scenario, Store};
use crate::traffic::{Traffic, TrafficError};
use crate::victim::Victim;

/// The results of a run.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) counts: Counts,
    pub(crate) store: &'static str,
    /// The injected faults, if the store is DynamoDB.
    pub(crate) faults: Option<Faults>,
    pub(crate) ledger: Ledger,
    /// The card provider's records, if the function charges cards.
    pub(crate) cards: Option<Books>,
    /// The number of deliveries of valid payments to the function.
    pub(crate) deliveries: u64,
    pub(crate) duplicates_skipped: u64,
    /// The number of valid payments that are in the dead-letter queue or parked.
    pub(crate) good_dead_letters: usize,
    /// The number of poison messages that are in the dead-letter queue or parked.
    pub(crate) poison_dead_letters: usize,
}

/// The statistics of the event source.
#[derive(Debug)]
pub(crate) enum Counts {
    Queue(Stats),
    Broker(Polled),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    #[error("the bank is not there")]
    Bank(#[from] BankError),
    #[error("the card provider does not start")]
    Provider(#[source] io::Error),
    #[error("the {name} function does not start")]
    Start {
        name: &'static str,
        source: StartError,
    },
    #[error("the messages cannot be delivered")]
    Traffic(#[from] TrafficError),
    #[error("the messages cannot be delivered")]
    Poller(#[from] PollerError),
    #[error("the function's output cannot be read")]
    Log(#[from] io::Error),
}

/// Runs the scenario with the function `binary`.
pub(crate) async fn run(
    store: Store,
    binary: &Binary,
    scenario: &Scenario,
) -> Result<Run, RunError> {
    let log = Log::new()?;
    let show_log = |_: &RunError| eprintln!("the function's output ends with:\n{}", log.tail());
    match store {
        Store::Postgres => {
            let bank = PostgresBank::open(scenario).await?;
            let result = match scenario.broker {
                Some(source) => from_broker(source, binary, scenario, &bank, &log).await,
                None => from_queue(binary, scenario, &bank, &log).await,
            };
            let closed = bank.close().await;
            let run = result.inspect_err(show_log)?;
            closed?;
            Ok(run)
        }
        Store::Dynamodb => {
            let bank = DynamoDbBank::open(scenario).await?;
            let result = from_queue(binary, scenario, &bank, &log).await;
            let mut run = result.inspect_err(show_log)?;
            run.faults = Some(bank.faults().await?);
            Ok(run)
        }
    }
}

async fn from_queue<B: Bank>(
    binary: &Binary,
    scenario: &Scenario,
    bank: &B,
    log: &Log,
) -> Result<Run, RunError> {
    let provider = match scenario.card {
        true => Some(Provider::start().await.map_err(RunError::Provider)?),
        false => None,
    };
    let mut victim = start(binary, scenario, bank, provider.as_ref(), log).await?;
    let mut traffic = Traffic::new(scenario)?;
    traffic.deliver_all(&mut victim, bank).await?;
    drop(victim);
    let (good_dead_letters, poison_dead_letters) = traffic.dead_letters();
    let cards = match provider {
        Some(provider) => Some(provider.books().await),
        None => None,
    };
    Ok(Run {
        counts: Counts::Queue(traffic.stats()),
        store: B::NAME,
        faults: None,
        ledger: bank.ledger().await?,
        cards,
        deliveries: traffic.deliveries,
        duplicates_skipped: log.duplicates()?,
        good_dead_letters,
        poison_dead_letters,
    })
}

async fn from_broker(
    source: Source,
    binary: &Binary,
    scenario: &Scenario,
    bank: &PostgresBank,
    log: &Log,
) -> Result<Run, RunError> {
    let victim = start(binary, scenario, bank, None, log).await?;
    let polled = poller::deliver_all(source, scenario, victim, bank).await?;
    let parked = bank.parked().await?;
    let poison = parked.iter().filter(|body| scenario.poison.contains(body));
    let poison = poison.count();
    Ok(Run {
        deliveries: polled.deliveries,
        counts: Counts::Broker(polled),
        store: PostgresBank::NAME,
        faults: None,
        ledger: bank.ledger().await?,
        cards: None,
        duplicates_skipped: log.duplicates()?,
        good_dead_letters: parked.len() - poison,
        poison_dead_letters: poison,
    })
}

/// Opens the accounts and starts the function.
async fn start<'a, B: Bank>(
    binary: &Binary,
    scenario: &Scenario,
    bank: &'a B,
    provider: Option<&Provider>,
    log: &Log,
) -> Result<Victim<'a, B>, RunError> {
    bank.open_accounts(&Scenario::accounts()).await?;
    let mut builder = bank.configure(LocalRuntime::builder(&binary.path));
    if let Some(provider) = provider {
        builder = provider.configure(builder);
    }
    let function = builder
        .function_name(binary.name)
        // At debug level, the inbox logs the outcome of each record.
        .env("AWS_LAMBDA_LOG_LEVEL", "info,lambda_inbox=debug")
        .stdout(log.sink())
        .stderr(log.sink())
        .start()
        .await
        .map_err(|source| RunError::Start {
            name: binary.name,
            source,
        })?;
    Ok(Victim::new(function, bank, scenario))
}
