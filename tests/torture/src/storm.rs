//! All faults at once. Each service has two functions, and in Rust also a program that polls.

use crate::case::{Case, missing, print_faults};
use crate::faults::{Fault, Faults};
use crate::findings::{Findings, Rule};
use crate::lanes;
use crate::name::name;
use crate::verdict;
use crate::world::language::Language;
use crate::world::pooler::Pooler;
use crate::world::producer::Producer;
use crate::world::service::SERVICES;
use crate::world::{PATIENCE, Tasks, World, lambda, operator, poller, program};
use anyhow::Result;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The producer slows down if the consumers fall behind.
const PER_SECOND_MAX: u32 = 200;

pub(crate) async fn run(case: &Case, prints: bool) -> Result<Findings> {
    if !case.sources.is_empty() {
        return crate::sources::run(case, prints).await;
    }
    let (world, mut tasks) = World::start(
        Faults::new(case.seed, &case.faults),
        case.plant,
        case.language,
    )
    .await?;
    if let Some(pooling) = case.pooler {
        let pooler = Pooler::start(&world, pooling).await?;
        world.pooler.get_or_init(|| pooler);
    }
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
    if let Some(fault) = missing(&world, &case.faults)? {
        findings.add(Rule::NeverStruck, name(fault));
    }
    Ok(findings)
}

/// In the order of an upgrade: the older release on its own tables, the migration, and then this release beside it.
async fn deploy(world: &Arc<World>, tasks: &mut Tasks) -> Result<()> {
    let has_older = world.faults.has(Fault::OlderRelease);
    let first = if has_older {
        program::OLDER_CONSUMER.into()
    } else {
        world.consumer()
    };
    for service in SERVICES {
        tasks.spawn(lambda::run(world.clone(), service, first.clone()));
    }
    if has_older {
        tokio::time::sleep(Duration::from_secs(3)).await;
        operator::migrate(world, program::MIGRATE).await?;
    }
    tasks.spawn(operator::relay(world.clone()));
    for service in SERVICES {
        tasks.spawn(lambda::run(world.clone(), service, world.consumer()));
        if world.language == Language::Rust {
            tasks.spawn(poller::run(world.clone(), service));
        }
        tasks.spawn(operator::redrive(world.clone(), service));
    }
    lanes::run(world, lanes::UPKEEP).await
}

/// Sends the case's messages, and then more until each fault has struck.
async fn produce(world: &World, case: &Case) -> Result<()> {
    let (mut producer, began) = (Producer::new(world, PER_SECOND_MAX), Instant::now());
    let mut all_sent = None;
    loop {
        let awaited = missing(world, &case.faults)?;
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
