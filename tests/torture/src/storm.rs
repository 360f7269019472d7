//! All faults at once. Each service has two functions and a program that polls.

use crate::faults::{Fault, Faults, Plant, lanes};
use crate::name;
use crate::verdict::{self, Findings, Rule};
use crate::world::producer::Producer;
use crate::world::service::SERVICES;
use crate::world::{PATIENCE, Tasks, World, lambda, lock, operator, poller, program};
use anyhow::Result;
use clap::ValueEnum;
use lambda_inbox_testkit::source::Source;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The producer slows down if the consumers fall behind.
const PER_SECOND_MAX: u32 = 200;

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) seed: u64,
    pub(crate) messages: u32,
    pub(crate) faults: Vec<Fault>,
    pub(crate) plant: Option<Plant>,
    /// Empty for SQS.
    pub(crate) sources: Vec<Source>,
}

pub(crate) async fn run(case: &Case, prints: bool) -> Result<Findings> {
    if !case.sources.is_empty() {
        return crate::sources::run(case, prints).await;
    }
    let (world, mut tasks) = World::start(Faults::new(case.seed, &case.faults), case.plant).await?;
    world.faults.switch(true);
    let ran = tokio::try_join!(
        deploy(&world, &mut tasks),
        lanes::run(&world, lanes::OUTSIDE),
        produce(&world, case)
    );
    if prints {
        print_faults(&world);
    }
    let mut findings = verdict::after(&world, tasks, ran.map(drop), prints).await?;
    if let Some(fault) = missing(&world, case)? {
        findings.add(Rule::NeverStruck, name(fault));
    }
    Ok(findings)
}

pub(crate) fn print_faults(world: &World) {
    for (fault, count) in lock(&world.faults.struck).iter() {
        let what = fault
            .to_possible_value()
            .and_then(|it| it.get_help().cloned());
        println!(
            "  {:<18}{count:>7}  {}",
            name(*fault),
            what.unwrap_or_default()
        );
    }
}

/// In the order of an upgrade: the older release on its own tables, the migration, and then this release beside it.
async fn deploy(world: &Arc<World>, tasks: &mut Tasks) -> Result<()> {
    let has_older = world.faults.has(Fault::OlderRelease);
    let first = if has_older {
        program::OLDER_CONSUMER
    } else {
        program::CONSUMER
    };
    for service in SERVICES {
        tasks.spawn(lambda::run(world.clone(), service, first));
    }
    if has_older {
        tokio::time::sleep(Duration::from_secs(3)).await;
        operator::migrate(world, program::MIGRATE).await?;
    }
    tasks.spawn(operator::relay(world.clone()));
    for service in SERVICES {
        tasks.spawn(lambda::run(world.clone(), service, program::CONSUMER));
        tasks.spawn(poller::run(world.clone(), service));
        tasks.spawn(operator::redrive(world.clone(), service));
    }
    lanes::run(world, lanes::UPKEEP).await
}

/// Sends the case's messages, and then more until each fault has struck.
async fn produce(world: &World, case: &Case) -> Result<()> {
    let (mut producer, began) = (Producer::new(world, PER_SECOND_MAX), Instant::now());
    let mut all_sent = None;
    loop {
        let awaited = missing(world, case)?;
        if let Some(fault) = awaited
            && producer.sent > case.messages
            && producer.sent.is_multiple_of(2000)
        {
            println!("  sending more, because {} has not struck yet", name(fault));
        }
        if producer.sent >= case.messages
            && (awaited.is_none() || all_sent.get_or_insert_with(Instant::now).elapsed() > PATIENCE)
        {
            break;
        }
        producer.burst(world).await?;
        if producer.sent.is_multiple_of(10_000) {
            println!(
                "  {} sent after {} s",
                producer.sent,
                began.elapsed().as_secs()
            );
        }
    }
    world.faults.switch(false);
    Ok(())
}

/// A fault that has not struck yet.
pub(crate) fn missing(world: &World, case: &Case) -> Result<Option<Fault>> {
    let stderr = world.stderr()?;
    for fault in [Fault::HandlerFails, Fault::HandlerHangs] {
        let count = stderr.matches(&name(fault)).count() as u64;
        lock(&world.faults.struck)
            .entry(fault)
            .and_modify(|it| *it = count);
    }
    // If no send fails, consumers may leave nothing to the relay.
    let must_strike = |it| it != Fault::Relay || world.faults.has(Fault::SqsEntryFails);
    Ok(case
        .faults
        .iter()
        .copied()
        .find(|it| world.faults.is_missing(*it) && must_strike(*it)))
}

/// The command that runs the case.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "scripts/dev/torture storm --seed {} --messages {}",
            self.seed, self.messages
        )?;
        if !self.sources.is_empty() {
            let names: Vec<_> = self.sources.iter().map(|it| it.name()).collect();
            write!(f, " --source {}", names.join(","))?;
        }
        let all = Fault::all(self.sources.is_empty()).into_iter();
        let (only, without): (Vec<_>, Vec<_>) = all.partition(|it| self.faults.contains(it));
        let (option, faults) = if (1..without.len()).contains(&only.len()) {
            ("only", only)
        } else {
            ("without", without)
        };
        if !faults.is_empty() {
            let names: Vec<_> = faults.into_iter().map(name).collect();
            write!(f, " --{option} {}", names.join(","))?;
        }
        self.plant
            .map_or(Ok(()), |it| write!(f, " --plant {}", name(it)))
    }
}
