//! The inbox on Redis, with its weaker promise: each message has its effect, none runs after it is done or twice at once,
//! and a kill repeats no more messages than one process runs at once.

mod function;
pub(crate) mod journal;
mod poller;
mod state;
mod steps;

use crate::faults::{Faults, Plant};
use crate::findings::{Findings, Rule};
use crate::lock::lock;
use crate::name::name;
use crate::world::language::Language;
use crate::world::{PATIENCE, Tasks, nap};
use anyhow::{Result, ensure};
use journal::Journal;
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Simulator};
use lambda_inbox_testkit::redis::Redis;
use serde_json::json;
use state::{CONCURRENCY, Run};
use std::fs::{self, File};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use steps::{Cut, Kill};
use tempfile::TempDir;

const POLLERS_OF_A_QUEUE: usize = 3;
const BACKLOG_MAX: usize = 300;
const GROUPS: usize = 60;

pub(crate) async fn run(
    seed: u64,
    language: Language,
    messages: usize,
    kills: usize,
    plant: Option<Plant>,
) -> Result<Findings> {
    let queue = |fifo| {
        let config = QueueConfig::builder().fifo(fifo).max_receive_count(None);
        let seed = seed.wrapping_add(fifo.into());
        anyhow::Ok(Mutex::new(Simulator::new(config.build()?, seed)))
    };
    let folder = TempDir::with_prefix("torture-redis-")?;
    let path = folder.path().join("journal");
    let due = (0..kills).map(|it| it * messages / (kills + 1));
    let run = Arc::new(Run {
        dice: Faults::new(seed, &[]),
        plant,
        language,
        redis: Redis::start().await?,
        queues: [queue(false)?, queue(true)?],
        sent: Mutex::default(),
        kills: Mutex::new(due.zip(Kill::ALL.into_iter().cycle()).collect()),
        counts: Mutex::default(),
        journal: File::options().append(true).create(true).open(&path)?,
        folder,
    });
    let info = run.redis.ask(&["INFO", "server"]).await?;
    let is_version =
        |it: &&str| it.starts_with("redis_version") || it.starts_with("valkey_version");
    let version = info.iter().flat_map(|it| it.lines()).rfind(is_version);
    println!("Redis: {}", version.unwrap_or_default());
    let mut tasks = Tasks::new();
    for poller in 0..POLLERS_OF_A_QUEUE * 2 {
        tasks.spawn(poller::run(run.clone(), poller % 2));
    }
    let drained = tokio::select! {
        // A poller ends only with an error.
        Some(ended) = tasks.join_next() => ended?,
        drained = run.produce(messages, kills) => drained,
    };
    tasks.shutdown().await;
    let journal = Journal::read(&fs::read_to_string(path)?, &lock(&run.sent))?;
    run.judge(journal, drained)
}

impl Run {
    /// Sends at least `messages`, goes on until all kills have struck, and waits until the queues are empty.
    async fn produce(&self, messages: usize, kills: usize) -> Result<()> {
        let (mut ticked, mut moved, mut group) = (Instant::now(), Instant::now(), 0);
        loop {
            let time = std::mem::replace(&mut ticked, Instant::now()).elapsed();
            self.queues.iter().for_each(|it| lock(it).advance(time));
            let backlog = self.queues.iter().map(|it| lock(it).in_queue().len());
            let (backlog, sent): (usize, _) = (backlog.sum(), lock(&self.sent).len());
            let wanted = match messages.saturating_sub(sent) {
                0 if self.kills_struck() == kills && backlog == 0 => return Ok(()),
                0 if backlog == 0 => 100,
                left => left.min(BACKLOG_MAX.saturating_sub(backlog)),
            };
            for number in sent..sent + wanted {
                // Neighbours often share their group.
                if self.one_in(6) {
                    group = self.dice.below(GROUPS);
                }
                self.send(number, self.one_in(2).then_some(group))?;
                moved = Instant::now();
            }
            ensure!(
                moved.elapsed() < PATIENCE,
                "{backlog} messages stay in the queues"
            );
            ensure!(sent < messages + 10_000, "a kill never finds its step");
            nap().await;
        }
    }

    fn send(&self, number: usize, group: Option<usize>) -> Result<()> {
        // Both come before the effect. Otherwise they would repeat it, and hide what the kills repeat.
        let trouble = match number % 250 {
            7 => Some("hangs"),
            _ if self.one_in(30) => Some("fails"),
            _ if self.plant == Some(Plant::Repeats) && self.one_in(10) => Some("fails-late"),
            _ => None,
        };
        let mut message = Outgoing::new(json!({"number": number, "trouble": trouble}).to_string());
        if let Some(group) = group {
            message = message.group(group.to_string());
        }
        lock(&self.sent).push(group);
        lock(&self.queues[usize::from(group.is_some())]).send(message)?;
        Ok(())
    }

    fn judge(&self, mut journal: Journal, drained: Result<()>) -> Result<Findings> {
        let kills = self.kills_struck();
        println!(
            "  {} messages in {} deliveries; {} copies at the same time, {} later; {} found their key busy",
            lock(&self.sent).len(),
            self.counted("deliveries"),
            self.counted("twins"),
            self.counted("copies"),
            journal.lines("busy"),
        );
        let struck = |names: &[String]| {
            let each = names.iter().map(|it| format!("{} {it}", self.counted(it)));
            each.collect::<Vec<_>>().join(", ")
        };
        let (steps, cuts) = (Kill::ALL.map(name), Cut::ALL.map(name));
        println!("  {kills} kills: {}", struck(&steps));
        println!("  lost in cut connections: {}", struck(&cuts));
        println!(
            "  {} handlers failed, {} hung; {} processes ended otherwise, such as by a timeout",
            journal.lines("fails"),
            journal.lines("hangs"),
            self.counted("other ends")
        );
        journal.judge_repeats(kills, CONCURRENCY);
        let mut findings = journal.findings;
        if let Err(error) = drained {
            // What still waits is not lost.
            findings.0.remove(&Rule::Lost);
            findings.add(Rule::Stuck, format!("{error:#}"));
        }
        let [lost, again, overlaps, disordered] =
            [Rule::Lost, Rule::Doubled, Rule::Overlap, Rule::OutOfOrder]
                .map(|rule| findings.0.get(&rule).map_or(0, |it| it.0));
        println!(
            "  {lost} lost, {again} began after they were done, {overlaps} overlapped, {disordered} out of order"
        );
        let stderr = fs::read_to_string(self.folder.path().join("stderr"))?;
        for line in stderr.lines().filter(|it| it.contains("panicked")) {
            findings.add(Rule::Panic, line);
        }
        if !findings.0.is_empty() {
            let kept = TempDir::with_prefix("torture-logs-")?.keep();
            for name in ["journal", "stdout", "stderr"] {
                fs::copy(self.folder.path().join(name), kept.join(name))?;
            }
            println!("  the logs are in {}", kept.display());
        }
        Ok(findings)
    }

    fn kills_struck(&self) -> usize {
        let each = Kill::ALL.map(|it| self.counted(&name(it)));
        each.iter().sum()
    }
}
