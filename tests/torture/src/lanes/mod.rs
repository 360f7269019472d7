//! Faults on a timer. Those of one lane take turns, and all lanes run at once.

mod server;

use crate::faults::Fault;
use crate::world::queues::RECEIVES_MAX;
use crate::world::service::SERVICES;
use crate::world::shim::{Cell, Disk, Shim};
use crate::world::{World, operator, program};
use anyhow::Result;
use futures_util::future::{BoxFuture, FutureExt, try_join_all};
use lambda_inbox_testkit::proxy::Trigger;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::time::{Duration, SystemTime};
use tokio::time::{sleep, timeout};

/// On a standard queue, a message with this many deliveries is not duplicated again. Each copy of a
/// poison message uses all of its receives, so on a slow machine, copies would arrive faster than
/// they reach the DLQ.
const DELIVERIES_MAX: usize = 20;

/// Strikes, ends the fault again, and returns what to count.
type Strike = fn(&World) -> BoxFuture<'_, Result<u64>>;

/// The longest pause between two faults in seconds, and the faults.
type Lane = (f64, &'static [(Fault, Strike)]);

pub(crate) const OUTSIDE: &[Lane] = &[
    (
        30.0,
        &[
            (Fault::Restart, |it| server::restart(it, "INT").boxed()),
            (Fault::Crash, |it| server::restart(it, "QUIT").boxed()),
            (Fault::PowerCut, |it| server::cut_power(it).boxed()),
            (Fault::DiskFull, |it| {
                server::fill(it, Disk::NoFileGrows).boxed()
            }),
            (Fault::WalFull, |it| server::fill(it, Disk::NoWrite).boxed()),
            (Fault::ReadOnly, |it| server::demote(it).boxed()),
        ],
    ),
    (
        0.6,
        &[
            (Fault::WireCut, |it| fired(it.proxy.cut_before(b"")).boxed()),
            (Fault::CommitLost, |it| {
                fired(it.proxy.cut_before(it.commit())).boxed()
            }),
            (Fault::CommitReplyLost, |it| {
                fired(it.proxy.lose_reply_to(it.commit())).boxed()
            }),
        ],
    ),
    (
        2.0,
        &[(Fault::BackendEnded, |it| server::end_backends(it).boxed())],
    ),
    (60.0, &[(Fault::BlackHole, |it| black_hole(it).boxed())]),
    (
        8.0,
        &[
            (Fault::ProgramClock, |it| program_clock(it).boxed()),
            (Fault::ServerClock, |it| server_clock(it).boxed()),
            (Fault::QueueClock, |it| queue_clock(it).boxed()),
        ],
    ),
    (1.0, &[(Fault::Duplicate, |it| duplicate(it).boxed())]),
    (3.0, &[(Fault::Redrive, |it| throttle(it).boxed())]),
];

/// These need the tables of this release.
pub(crate) const UPKEEP: &[Lane] = &[
    (10.0, &[(Fault::Prune, |it| operator::prune(it).boxed())]),
    (20.0, &[(Fault::Migration, |it| migrate(it).boxed())]),
];

/// Returns when faults are switched off, and the last one has ended.
pub(crate) async fn run(world: &World, lanes: &[Lane]) -> Result<()> {
    try_join_all(lanes.iter().map(|it| lane(world, it)))
        .await
        .map(drop)
}

async fn lane(world: &World, (pause, all): &Lane) -> Result<()> {
    let faults = &world.faults;
    let mut random = ChaCha8Rng::seed_from_u64(faults.seed);
    random.set_stream(all[0].0 as u64);
    while faults.are_on() && all.iter().any(|it| faults.has(it.0)) {
        // What has not struck yet comes first and soon, so that a short run has every fault.
        let hurries = all.iter().any(|it| faults.is_missing(it.0));
        let pause = if hurries { pause.min(4.0) } else { *pause };
        let mut round = all.to_vec();
        round.shuffle(&mut random);
        round.retain(|it| faults.has(it.0) && faults.is_missing(it.0) == hurries);
        for (fault, strike) in round {
            for _ in 0..random.random_range(1..=(pause * 10.0) as u32) {
                sleep(Duration::from_millis(100)).await;
                if !faults.are_on() {
                    return Ok(());
                }
            }
            faults.count(fault, strike(world).await?);
        }
    }
    Ok(())
}

async fn fired(trigger: Trigger) -> Result<u64> {
    Ok(timeout(Duration::from_secs(3), trigger.wait())
        .await
        .is_ok()
        .into())
}

async fn migrate(world: &World) -> Result<u64> {
    operator::migrate(world, program::MIGRATE).await.map(|()| 1)
}

async fn black_hole(world: &World) -> Result<u64> {
    let traffic = || world.proxy.round_trips() + world.proxy.connections();
    world.proxy.black_hole(true);
    let before = traffic();
    sleep(world.faults.up_to(Duration::from_secs(5))).await;
    let struck = traffic() > before;
    // Otherwise all that was held back arrives late.
    if world.faults.below(2) == 0 {
        world.proxy.cut();
    }
    world.proxy.black_hole(false);
    Ok(struck.into())
}

async fn program_clock(world: &World) -> Result<u64> {
    let seconds = [3, 60, 3600, 2 * 86_400][world.faults.below(4)] * [1, -1][world.faults.below(2)];
    jump(&world.program_shim, seconds, -seconds).await
}

/// Only seconds back, because Postgres's timeouts then come that much later, and a hung handler keeps its locks.
async fn server_clock(world: &World) -> Result<u64> {
    let back = 1 + world.faults.below(10) as i64;
    jump(&world.server_shim, -back, back + 30).await
}

async fn jump(shim: &Shim, first: i64, second: i64) -> Result<u64> {
    shim.advance(first)?;
    let before = shim.get(Cell::ShiftedReads)?;
    sleep(Duration::from_secs(1)).await;
    let struck = shim.get(Cell::ShiftedReads)? > before;
    shim.advance(second)?;
    Ok(struck.into())
}

async fn queue_clock(world: &World) -> Result<u64> {
    let mut queues = world.queues();
    // The time-ordered table has partitions for only a week ahead.
    let limit = SystemTime::now() + Duration::from_secs(2 * 86_400);
    let strikes = queues.backlog() > 0 && queues.pairs.values().all(|it| it.live.now() < limit);
    queues.tick(Duration::from_secs(301) * u32::from(strikes));
    Ok(strikes.into())
}

async fn duplicate(world: &World) -> Result<u64> {
    let mut copies = 0;
    for (queue, pair) in &mut world.queues().pairs {
        let is_fifo = SERVICES
            .iter()
            .any(|service| service.name == *queue && service.is_fifo());
        for among_last in [10, pair.ids.len().max(1)] {
            let id = pair.ids.iter().nth_back(world.faults.below(among_last));
            let id = id.filter(|(_, number)| {
                let deliveries = pair.ids.iter().filter(|(_, other)| other == number).count();
                (is_fifo || deliveries < DELIVERIES_MAX) && !pair.unproven.contains(number)
            });
            copies += u64::from(id.is_some_and(|(id, _)| pair.live.deliver_again(id)));
        }
    }
    Ok(copies)
}

/// Uses up the receives of what is visible, as a throttled function does.  We count what the redrive sends back.
async fn throttle(world: &World) -> Result<u64> {
    let service = SERVICES[world.faults.below(SERVICES.len())];
    let mut queues = world.queues();
    // Fast consumers may have left nothing visible.
    if service.behind.is_none() && world.faults.is_missing(Fault::Redrive) {
        queues.produce(service, 0, 1, None)?;
    }
    for _ in 0..RECEIVES_MAX {
        for message in queues.receive(service)? {
            queues
                .of(service)?
                .live
                .change_visibility(&message.receipt_handle, Duration::ZERO)?;
        }
    }
    Ok(0)
}
