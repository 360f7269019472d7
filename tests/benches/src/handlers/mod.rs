//! Every kind of handler against a hand-written loop, the floor, the limit and the peers. In each round every variant runs once, in a fixed order.
//! If the machine is slow for a while, that hits all of them.

mod arena;
mod baseline;
pub(crate) mod consumer;
mod credit;
pub(crate) mod delivery;
mod floor;
pub(crate) mod kind;
mod limit;
pub(crate) mod peer;
mod pgbench;
mod redis;
mod report;
mod variants;
mod window;

pub(crate) use arena::{BALANCE, CREATE_ACCOUNTS};
pub(crate) use variants::VARIANTS;

use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Context, Result};
use lambda_inbox::{Inbox, InboxService};
use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;

use crate::choice::Choice;
use crate::figures::Summary;
use crate::slow_disk::SlowDisk;
use arena::Arena;
use consumer::Consumer;
use floor::{Floor, FloorOfOnce};
use kind::{Handler, Kind};
use peer::Peer;
use pgbench::Pgbench;
use report::{NETWORKS, Row};
use variants::Variant;

const LAST_CHECKPOINT: &str = "SELECT checkpoint_lsn::text FROM pg_control_checkpoint()";

const PEER_WARM_UP_WINDOWS: u32 = 4;

pub(crate) async fn measure(
    choice: &Choice,
    rounds: NonZeroU32,
    length: Duration,
    flush: Option<Duration>,
    summary: &mut Summary,
) -> Result<()> {
    let variants = variants::select(choice);
    if variants.is_empty() {
        return Ok(());
    }
    eprintln!("starting Postgres and counting round trips ...");
    let disk = flush.map(|_| SlowDisk::new()).transpose()?;
    let arena = &mut Arena::open(disk.as_ref()).await?;
    if let Some((disk, flush)) = disk.as_ref().zip(flush) {
        disk.set_flush(flush)?;
    }
    let checkpoint: String = arena.server.value(LAST_CHECKPOINT).await?;
    let (mut rows, mut runners) = (Vec::new(), Vec::new());
    for variant in variants {
        let runner = runner(variant.kind, arena).await;
        let runner = match matches!(
            variant.kind,
            Kind::Pgbench(_) | Kind::Peer(_) | Kind::OnRedis
        ) {
            true => choice.if_available(variant.name, runner)?,
            false => Some(runner.context(variant.name)?),
        };
        let Some(mut runner) = runner else { continue };
        let round_trips = warm_up(variant, &mut runner, arena, length).await;
        rows.push(Row {
            variant,
            round_trips: round_trips.context(variant.name)?,
            rates: Default::default(),
        });
        runners.push(runner);
    }
    for (network, (delay, _)) in NETWORKS.into_iter().enumerate() {
        arena.set_network(delay);
        let (ms, empty) = (delay.as_millis(), arena.empty_round_trip_ms().await?);
        println!("{ms} ms: an empty round trip takes {empty:.2} ms");
        for round in 1..=rounds.get() {
            eprintln!("{ms} ms, round {round} of {rounds} ...");
            for (row, runner) in rows.iter_mut().zip(&mut runners) {
                let rate = match runner {
                    Runner::Consumer(consumer) => {
                        window::rate(row.variant, consumer, arena, length, delay * 2).await
                    }
                    Runner::Pgbench(pgbench) => pgbench.rate(arena, length).await,
                };
                row.rates[network].push(rate.context(row.variant.name)?);
            }
        }
    }
    report::report(&rows, summary);
    if arena.server.value::<String>(LAST_CHECKPOINT).await? != checkpoint {
        println!("The server made a checkpoint in between: run it again.");
    }
    Ok(())
}

/// Returns the round trips per message.
async fn warm_up(
    variant: &Variant,
    runner: &mut Runner,
    arena: &mut Arena,
    length: Duration,
) -> Result<f64> {
    // With a delay, a variant opens all its connections at once, and none of them later.
    arena.set_network(NETWORKS[0].0);
    let consumer = match runner {
        Runner::Consumer(consumer) => consumer,
        Runner::Pgbench(pgbench) => return pgbench.round_trips(arena).await,
    };
    // Node compiles code only after it has run often, and psycopg prepares a statement at its sixth use on each connection.
    if matches!(variant.kind, Kind::Peer(_)) {
        window::rate(
            variant,
            consumer,
            arena,
            length * PEER_WARM_UP_WINDOWS,
            Duration::ZERO,
        )
        .await?;
    }
    window::round_trips(variant, consumer, arena).await
}

enum Runner {
    Consumer(Consumer),
    Pgbench(Pgbench),
}

async fn runner(kind: Kind, arena: &mut Arena) -> Result<Runner> {
    let options = arena.options();
    Ok(Runner::Consumer(match kind {
        Kind::Pgbench(k) => return Ok(Runner::Pgbench(Pgbench::find(arena, k).await?)),
        Kind::Peer(program) => Consumer::Peer(Box::new(Peer::start(program, arena).await?)),
        Kind::Loop => Consumer::Loop(options.connect().await?),
        Kind::LimitOfOne => Consumer::LimitOfOne(options.connect().await?),
        Kind::LimitOfAll => Consumer::LimitOfAll(options.connect().await?),
        Kind::Floor(handler) => Consumer::Floor(Floor::connect(handler, &options).await?),
        Kind::FloorOfOnce => Consumer::FloorOfOnce(FloorOfOnce::connect(&options).await?),
        Kind::Defaults => {
            let inbox = Inbox::builder("bench", options).build()?;
            Consumer::Function(inbox.handler(credit::one))
        }
        Kind::Once => {
            let inbox = Inbox::builder("bench", options).build()?;
            Consumer::Function(inbox.handler(credit::one_after_a_call))
        }
        Kind::OnRedis => {
            let port = arena.redis_port().await?;
            Consumer::Function(redis::function(port, options.connect().await?)?)
        }
        Kind::Ours(handler) => Consumer::Function(function(handler, options)?),
    }))
}

pub(crate) fn function(handler: Handler, options: PgConnectOptions) -> Result<InboxService> {
    let inbox = Inbox::builder("bench", options);
    Ok(match handler {
        Handler::PerMessage(k) => inbox
            .connections(k)
            .one_flush(true)
            .build()?
            .handler(credit::one),
        Handler::FlushEach(k) => inbox.connections(k).build()?.handler(credit::one),
        Handler::Bulk => inbox.build()?.bulk_handler(credit::all),
        Handler::Statement => inbox.build()?.statement(credit::STATEMENT)?,
    })
}
