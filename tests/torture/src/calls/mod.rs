//! Handlers make three calls with `once` under faults. No call may be repeated or lose its answer.

mod judge;
mod paths;
mod provider;
mod resolver;
mod skips;

use crate::case::{missing, print_faults};
use crate::failover::{self, Servers};
use crate::faults::{Fault, Faults, Plant};
use crate::findings::{Findings, Rule};
use crate::name::name;
use crate::time::trial::RECEIVES;
use crate::world::lambda::Function;
use crate::world::language::Language;
use crate::world::producer::Producer;
use crate::world::queues::Queues;
use crate::world::service::{SERVICES, Service};
use crate::world::{PATIENCE, Tasks, World, operator, program};
use crate::{lanes, verdict};
use anyhow::{Result, ensure};
use lambda_inbox_model::Event;
use provider::{CHECK_AFTER, Provider};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;

const PER_SECOND_MAX: u32 = 50;
const EXTRA_BACKLOG_MAX: usize = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);
const FUNCTIONS_PER_SERVICE: usize = 3;
/// One in this many invocations is killed.
const KILL_ODDS: u32 = 10;
/// The last release's functions write this name into the ledger.
const OLDER_WRITER: &str = "older functions";

pub(crate) struct Calls {
    pub(crate) seed: u64,
    pub(crate) language: Language,
    pub(crate) messages: u32,
    /// Whether the handlers pass a `check`. Without one, an operator resolves the unknown outcomes.
    pub(crate) has_check: bool,
    /// Whether the first function of each service runs the last release, on this release's tables.
    pub(crate) has_older_release: bool,
    /// Whether most handlers change their path between attempts.
    pub(crate) changes_paths: bool,
    pub(crate) failovers: u32,
    pub(crate) plant: Option<Plant>,
}

impl Calls {
    pub(crate) async fn run(&self) -> Result<Findings> {
        println!(
            "Calls: {} messages or more, {} a check, {} failovers",
            self.messages,
            if self.has_check { "with" } else { "without" },
            self.failovers
        );
        let older = program::path(&self.language.program(program::OLDER_CALLS_CONSUMER))?;
        ensure!(
            !self.has_older_release || older.exists(),
            "the older release is not built: run `git fetch --unshallow`"
        );
        let faults = Faults::new(self.seed, &self.faults());
        let (world, mut tasks) = World::start(faults, self.plant, self.language).await?;
        *world.queues() = Queues::new(self.seed, RECEIVES)?;
        let deadlock = sqlx::raw_sql(include_str!("deadlock.sql"));
        deadlock.execute(&world.database).await?;
        if self.plant == Some(Plant::AltersResults) {
            let defect = sqlx::raw_sql(include_str!("alter_results.sql"));
            defect.execute(&world.database).await?;
        }
        sqlx::raw_sql("CHECKPOINT").execute(&world.database).await?;
        let mut servers = match self.failovers {
            0 => None,
            _ => Some(Servers::start(&world).await?),
        };
        let provider = self.deploy(&world, &mut tasks).await?;

        if self.changes_paths {
            tasks.spawn(keep_releasing(world.clone(), provider.clone()));
        }

        world.faults.switch(true);
        let ran = async {
            tokio::try_join!(
                lanes::run(&world, lanes::OUTSIDE),
                self.produce(&world, servers.as_mut())
            )?;
            self.recover(&world, &provider, &mut tasks).await
        };
        let ran = ran.await;
        let never_struck = missing(&world, &self.faults())?;
        print_faults(&world);
        let mut findings = verdict::after(&world, tasks, ran, true).await?;
        let has_kept_logs = !findings.0.is_empty();
        if let Some(fault) = never_struck {
            findings.add(Rule::NeverStruck, name(fault));
        }
        if self.has_older_release {
            let writers = sqlx::query_scalar("SELECT count(DISTINCT writer) FROM entry");
            let writers: i64 = writers.fetch_one(&world.database).await?;
            if writers < 2 {
                findings.add(Rule::NeverStruck, "a commit by each of the two releases");
            }
        }
        judge::judge(&world, &provider.books(), self, &mut findings).await?;
        if !has_kept_logs && !findings.0.is_empty() {
            println!("  the logs are in {}", world.keep_logs()?.display());
        }
        Ok(findings)
    }

    /// The clocks don't jump, because the delay before a check relies on the server's clock.
    fn faults(&self) -> Vec<Fault> {
        let mut faults = vec![
            Fault::Kill,
            Fault::Freeze,
            Fault::ShortDeadline,
            Fault::HandlerFails,
            Fault::WireCut,
            Fault::CommitLost,
            Fault::CommitReplyLost,
            Fault::BlackHole,
            Fault::BackendEnded,
            Fault::Duplicate,
            Fault::DeleteLost,
        ];
        faults.extend(Fault::OF_CALLS);
        faults.retain(|fault| self.has_check || *fault != Fault::SearchFails);
        // These two restart the first primary, which a failover replaces.
        if self.failovers == 0 {
            faults.extend([Fault::Crash, Fault::PowerCut]);
        }
        faults
    }

    /// The services that publish nothing. Without a check, the FIFO queue is left out, because an
    /// unknown outcome would block its group until the operator starts.
    fn services(&self) -> Vec<Service> {
        let is_used = |service: &Service| match service.name {
            "sales" | "fees" => true,
            "audit.fifo" => self.has_check,
            _ => false,
        };
        SERVICES.into_iter().filter(is_used).collect()
    }

    /// Starts the provider and the functions.
    async fn deploy(&self, world: &Arc<World>, tasks: &mut Tasks) -> Result<Arc<Provider>> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let provider = Provider::new(world.clone());
        tasks.spawn(provider.clone().serve(listener));
        for service in self.services() {
            for index in 0..FUNCTIONS_PER_SERVICE {
                let (consumer, writer) = match self.has_older_release && index == 0 {
                    true => (program::OLDER_CALLS_CONSUMER, OLDER_WRITER),
                    false => (program::CALLS_CONSUMER, "functions"),
                };
                let mut variables = program::of_consumer(world, service, writer);
                variables.push(("PROVIDER_PORT", port.to_string()));
                variables.push(("CHECK_AFTER_SECONDS", CHECK_AFTER.as_secs().to_string()));
                variables.extend(self.has_check.then(|| ("CHECK", "on".into())));
                variables.extend(self.changes_paths.then(|| ("PATHS", "on".into())));
                let consumer = self.language.program(consumer);
                let mut function = Function::start(world, &consumer, variables).await?;
                function.odds = KILL_ODDS;
                tasks.spawn(failover::consume(world.clone(), service, function));
            }
        }
        Ok(provider)
    }

    /// Sends the messages, and then more until each fault has struck. The faults end when every
    /// message has been delivered.
    async fn produce(&self, world: &World, servers: Option<&mut Servers>) -> Result<()> {
        let mut producer = Producer::new(world, PER_SECOND_MAX);
        producer.services = self.services();
        if let Some(servers) = servers {
            failover::produce(world, &mut producer, servers, self.messages, self.failovers).await?;
        }
        while producer.sent < self.messages {
            producer.burst(world).await?;
        }
        let all_sent = Instant::now();
        while missing(world, &self.faults())?.is_some() && all_sent.elapsed() < PATIENCE {
            // A longer backlog would only prolong the run after the last fault has struck.
            if undelivered_count(world) < EXTRA_BACKLOG_MAX {
                producer.burst(world).await?;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        until_none("messages were never delivered", || undelivered_count(world)).await?;
        world.faults.switch(false);
        Ok(())
    }

    /// Waits until each message is done or in its DLQ, resolves the unknown outcomes unless the
    /// handlers have a check, and starts the redrive.
    async fn recover(
        &self,
        world: &Arc<World>,
        provider: &Arc<Provider>,
        tasks: &mut Tasks,
    ) -> Result<()> {
        until_none("messages stay in the queues", || world.queues().backlog()).await?;
        println!("  {} messages reached a DLQ", dead_lettered_count(world));
        if !self.has_check {
            resolver::resolve_all(world, provider).await?;
            // On a busy machine, a call can time out even now.
            tasks.spawn(keep_resolving(world.clone(), provider.clone()));
        }
        for service in self.services() {
            tasks.spawn(operator::redrive(world.clone(), service));
        }
        Ok(())
    }
}

/// Waits until `count` is zero. However slow the machine is, this only fails if the count stops falling.
async fn until_none(what: &str, count: impl Fn() -> usize) -> Result<()> {
    let mut lowest = usize::MAX;
    let mut last_progress = Instant::now();
    loop {
        match count() {
            0 => return Ok(()),
            left if left < lowest => (lowest, last_progress) = (left, Instant::now()),
            left => ensure!(last_progress.elapsed() < PATIENCE, "{left} {what}"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn keep_resolving(world: Arc<World>, provider: Arc<Provider>) -> Result<()> {
    loop {
        resolver::resolve_all(&world, &provider).await?;
    }
}

/// This operator works during the faults, so a command may fail. If they all do, the queues stay full.
async fn keep_releasing(world: Arc<World>, provider: Arc<Provider>) -> Result<()> {
    loop {
        tokio::time::sleep(RELEASE_INTERVAL).await;
        let _ = resolver::release_changed_paths(&world, &provider).await;
    }
}

/// Counts payments instead of their copies, because duplicates keep arriving until the faults end.
fn undelivered_count(world: &World) -> usize {
    let queues = world.queues();
    let delivered = queues
        .history
        .iter()
        .filter(|(_, event)| *event == Event::Delivered);
    queues.sent.len() - delivered.map(|(key, _)| key).collect::<HashSet<_>>().len()
}

fn dead_lettered_count(world: &World) -> usize {
    let queues = world.queues();
    let events = queues.history.iter();
    let letters = events.filter(|(_, event)| *event == Event::DeadLettered);
    letters.map(|(key, _)| key).collect::<HashSet<_>>().len()
}
