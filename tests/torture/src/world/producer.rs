//! The traffic. The same seed gives the same payments.

use super::service::{Handler, Service};
use super::{World, until};
use crate::faults::Fault;
use crate::name::name;
use anyhow::Result;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::time::Duration;
use tokio::time::{Interval, MissedTickBehavior, interval};

const ACCOUNTS: i64 = 1000;
/// The simulator reads a whole FIFO queue for each receive.
const BACKLOG_MAX: usize = 1000;
/// Messages come in bursts, so that batches have several.
const BURST: u32 = 20;

pub(crate) struct Producer {
    random: ChaCha8Rng,
    pace: Interval,
    account: i64,
    /// Each message goes to a random one of these.
    pub(crate) services: Vec<Service>,
    pub(crate) sent: u32,
}

impl Producer {
    pub(crate) fn new(world: &World, per_second: u32) -> Self {
        let mut pace = interval(Duration::from_secs(1) * BURST / per_second);
        pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
        // Those that take a batch at once get twice as much.
        let fast = Service::first().filter(|it| !matches!(it.handler, Handler::One));
        Self {
            random: ChaCha8Rng::seed_from_u64(world.faults.seed),
            pace,
            account: 0,
            services: Service::first().chain(fast).collect(),
            sent: 0,
        }
    }

    pub(crate) async fn burst(&mut self, world: &World) -> Result<()> {
        self.pace.tick().await;
        until("the queues get shorter", || async {
            world.queues().backlog() < BACKLOG_MAX
        })
        .await?;
        let mut queues = world.queues();
        for _ in 0..BURST {
            // Neighbours often share their group.
            if self.random.random_ratio(1, 8) {
                self.account = self.random.random_range(0..ACCOUNTS);
            }
            let trouble = match self.random.random_range(0..2000) {
                0 => Some(Fault::HandlerHangs),
                // So that a short run has some.
                1..=10 if world.faults.is_missing(Fault::HandlerHangs) => Some(Fault::HandlerHangs),
                11..=30 => Some(Fault::HandlerFails),
                _ => None,
            };
            let trouble = trouble.filter(|it| world.faults.has(*it)).map(name);
            let service = self.services[self.random.random_range(0..self.services.len())];
            queues.produce(
                service,
                self.account,
                self.random.random_range(1..100_000),
                trouble,
            )?;
        }
        self.sent += BURST;
        Ok(())
    }
}
