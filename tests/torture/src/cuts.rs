//! Cuts the wire after the first message of Postgres's protocol, then after the second, and so on, until a batch gets through
//! uncut. Each try begins with a new connection, so the cuts reach from the login to the outbox's last COMMIT.

use crate::faults::scissors::{Scissors, Sender};
use crate::faults::{Faults, Plant};
use crate::findings::Findings;
use crate::verdict;
use crate::world::lambda::{self, Function};
use crate::world::language::Language;
use crate::world::service::{SERVICES, Service};
use crate::world::{PATIENCE, World, nap, operator, program};
use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;

/// The second message's claim travels with the first one's COMMIT.
const BATCH: usize = 2;

/// With a `stride` above 1, the seed chooses which places are cut.
pub(crate) async fn run(seed: u64, stride: u64, plant: Option<Plant>) -> Result<Findings> {
    println!("Cuts: after 1 in {stride} of the messages between a function and Postgres");
    let (world, mut tasks) = World::start(Faults::new(seed, &[]), plant, Language::Rust).await?;
    let swept = try_join_all(Service::first().map(|it| sweep(&world, it, stride))).await;
    // Only now, because a relay that takes a function's rows would shorten its conversation.
    tasks.spawn(operator::relay(world.clone()));
    for service in SERVICES {
        tasks.spawn(lambda::run(world.clone(), service, world.consumer()));
        tasks.spawn(operator::redrive(world.clone(), service));
    }
    verdict::after(&world, tasks, swept.map(drop), true).await
}

async fn sweep(world: &World, service: Service, stride: u64) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let mut variables = program::of_consumer(world, service, "functions");
    variables.push(program::database_url(world, listener.local_addr()?.port()));
    variables.push(("LAMBDA_INBOX_CONNECTIONS", "1".into()));
    let mut function = Function::start(world, program::CONSUMER, variables).await?;
    function.timeout = Duration::from_secs(20);
    let (mut cuts, mut account) = ([0, 0], 0);
    for (sender, cuts) in [Sender::Client, Sender::Server].into_iter().zip(&mut cuts) {
        loop {
            account += 1;
            for _ in 0..BATCH {
                world.queues().produce(
                    service,
                    account,
                    1 + world.faults.below(1000) as i64,
                    None,
                )?;
            }
            let place = 1 + world.faults.seed % stride + *cuts * stride;
            let scissors = Scissors::after(place as i64, sender);
            tokio::select! {
                done = empty(world, service, &mut function) => done?,
                error = scissors.clone().serve(&listener, world.cluster.options().get_port()) => return Err(error.into()),
            }
            if !scissors.have_cut() {
                break;
            }
            *cuts += 1;
        }
    }
    let [requests, replies] = cuts;
    println!(
        "  {}: {requests} cuts on the way there, {replies} on the way back",
        service.name
    );
    Ok(())
}

async fn empty(world: &World, service: Service, function: &mut Function) -> Result<()> {
    let began = Instant::now();
    while world.queues().of(service)?.live.in_queue().len() > 0 {
        ensure!(
            began.elapsed() < PATIENCE,
            "{} does not recover from a cut",
            service.name
        );
        if function.consume(world, service, Duration::ZERO).await? == 0 {
            nap().await;
        }
    }
    Ok(())
}
