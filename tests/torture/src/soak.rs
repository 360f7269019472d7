//! A fixed rate without faults, with one process for each service. Nothing may grow.

use crate::faults::{Faults, Plant};
use crate::findings::{Findings, Rule};
use crate::lock::lock;
use crate::verdict;
use crate::world::language::Language;
use crate::world::producer::Producer;
use crate::world::service::SERVICES;
use crate::world::{SESSIONS, World, lambda, operator, poller, program};
use anyhow::{Context, Result};
use std::fs;
use std::time::{Duration, Instant};

/// The run has so many parts. The first is for warming up.
const PARTS: u32 = 10;

/// What is measured in each part, and by which factor it may grow.
const MEASURES: [(&str, f64); 5] = [
    ("memory KiB", 1.05),
    ("open files", 1.1),
    ("connections", 1.25),
    ("median ms", 1.25),
    ("p99 ms", 1.25),
];

type Sample = [f64; MEASURES.len()];

#[derive(Clone, Copy, Debug)]
pub(crate) enum Host {
    Functions,
    Pollers,
}

pub(crate) struct Soak {
    pub(crate) seed: u64,
    pub(crate) time: Duration,
    pub(crate) per_second: u32,
    pub(crate) plant: Option<Plant>,
}

impl Soak {
    /// `turn` keeps the reports of two soaks apart.
    pub(crate) async fn run(&self, host: Host, turn: &tokio::sync::Mutex<()>) -> Result<Findings> {
        let (world, mut tasks) =
            World::start(Faults::new(self.seed, &[]), self.plant, Language::Rust).await?;
        for service in SERVICES {
            match host {
                Host::Functions => tasks.spawn(lambda::run(
                    world.clone(),
                    service,
                    program::CONSUMER.into(),
                )),
                Host::Pollers => tasks.spawn(poller::run(world.clone(), service)),
            };
        }
        let mut samples = Vec::new();
        let ran = self.load(&world, host, &mut samples).await;
        let _turn = turn.lock().await;
        println!(
            "{host:?}: {} processes opened {} connections in all",
            lock(&world.pids).len(),
            world.proxy.connections()
        );
        // Only now, so that all connections were the consumers'.
        tasks.spawn(operator::relay(world.clone()));
        let mut findings = verdict::after(&world, tasks, ran, true).await?;
        for (column, (name, factor)) in MEASURES.into_iter().enumerate() {
            let values: Vec<f64> = samples.iter().map(|it| it[column]).collect();
            println!("  {name:<12}{values:6.0?}");
            if grows(&values, factor) {
                findings.add(Rule::Grows, format!("{host:?}: {name}"));
            }
        }
        Ok(findings)
    }

    async fn load(&self, world: &World, host: Host, samples: &mut Vec<Sample>) -> Result<()> {
        let (mut producer, began) = (Producer::new(world, self.per_second), Instant::now());
        for part in 1..=PARTS {
            while began.elapsed() < self.time * part / PARTS {
                producer.burst(world).await?;
            }
            samples.push(sample(world).await?);
            println!(
                "  {host:?}: {} sent after {} s",
                producer.sent,
                began.elapsed().as_secs()
            );
        }
        Ok(())
    }
}

async fn sample(world: &World) -> Result<Sample> {
    let (mut memory, mut files) = (0.0, 0);
    for pid in lock(&world.pids).iter() {
        let status =
            fs::read_to_string(format!("/proc/{pid}/status")).context("a consumer has ended")?;
        let mut words = status.split_whitespace().skip_while(|it| *it != "RssAnon:");
        memory += words
            .nth(1)
            .context("a consumer has ended")?
            .parse::<f64>()?;
        files += fs::read_dir(format!("/proc/{pid}/fd"))?.count();
    }
    let mut times = std::mem::take(&mut world.queues().times);
    times.sort();
    let time = |percent: usize| {
        times
            .get(times.len() * percent / 100)
            .map(|it| it.as_secs_f64() * 1000.0)
            .context("no message was done")
    };
    let sql = sqlx::AssertSqlSafe(format!("SELECT count(*) {SESSIONS}"));
    let connections: i64 = sqlx::query_scalar(sql).fetch_one(&world.database).await?;
    Ok([
        memory,
        files as f64,
        connections as f64,
        time(50)?,
        time(99)?,
    ])
}

/// Whether each of the last three parts is above all of the first three after the warm-up. One busy moment of the machine
/// is then no failure.
fn grows(values: &[f64], factor: f64) -> bool {
    match values {
        [_, a, b, c, .., x, y, z] => x.min(*y).min(*z) > a.max(*b).max(*c) * factor,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_steady_rise_is_growth_but_a_warm_up_or_a_spike_is_not() {
        let grows = |values: [u8; 10]| super::grows(&values.map(f64::from), 1.05);
        assert!(grows([50, 51, 52, 53, 54, 55, 56, 57, 58, 59]));
        assert!(!grows([10, 50, 50, 50, 50, 50, 50, 50, 50, 200]));
    }
}
