//! What every run has: a Postgres of its own behind a proxy, the queues, and the real binaries.

pub(crate) mod lambda;
pub(crate) mod language;
pub(crate) mod operator;
pub(crate) mod poller;
pub(crate) mod pooler;
pub(crate) mod producer;
pub(crate) mod program;
pub(crate) mod queues;
pub(crate) mod service;
pub(crate) mod shim;
mod sqs;
mod start;

use crate::faults::{Fault, Faults, Plant};
use crate::lock::lock;
use anyhow::{Result, ensure};
use lambda_inbox_model::Event;
use lambda_inbox_testkit::postgres::Cluster;
use lambda_inbox_testkit::proxy::Proxy;
use language::Language;
use queues::Queues;
use service::Service;
use shim::Shim;
use sqlx::postgres::PgPool;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::task::JoinSet;

/// How long nothing may move before a run counts as stuck. Only a failure waits this long.
pub(crate) const PATIENCE: Duration = Duration::from_secs(150);

/// The binaries' sessions, as the end of a query.
pub(crate) const SESSIONS: &str = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND application_name <> 'observer'";

/// They own the processes, which end with them.
pub(crate) type Tasks = JoinSet<Result<()>>;

pub(crate) struct World {
    pub(crate) faults: Faults,
    pub(crate) plant: Option<Plant>,
    pub(crate) language: Language,
    /// Our own connections, which do not pass the proxy.
    pub(crate) database: PgPool,
    pub(crate) proxy: Proxy,
    /// Set before the first consumer starts, if they have one.
    pub(crate) pooler: OnceLock<pooler::Pooler>,
    pub(crate) cluster: Cluster,
    pub(crate) server_shim: Shim,
    pub(crate) program_shim: Shim,
    /// Every consumer's process, for the soak to measure.
    pub(crate) pids: Mutex<BTreeSet<u32>>,
    endpoint: String,
    queues: Mutex<Queues>,
    folder: TempDir,
}

impl World {
    /// The name of the consumer's program.
    pub(crate) fn consumer(&self) -> String {
        self.language.program(program::CONSUMER)
    }

    /// The bytes by which the proxy knows a COMMIT. A handler that runs its own transaction sends the word alone.
    pub(crate) fn commit(&self) -> &'static [u8] {
        match self.language != Language::Rust && self.faults.below(2) == 0 {
            true => b"COMMIT\0",
            false => b"; COMMIT",
        }
    }

    pub(crate) fn queues(&self) -> MutexGuard<'_, Queues> {
        lock(&self.queues)
    }

    /// Notes that a consumer has reported these deliveries as done, and what the ledger has of them at this moment.
    async fn done(&self, service: Service, receipts: Vec<&str>) {
        let numbers: Vec<i64> = receipts
            .iter()
            .filter_map(|it| self.queues().answer(it, Event::Done))
            .collect();
        if numbers.is_empty() {
            return;
        }
        let sql = "SELECT n, (SELECT count(*) FROM entry WHERE number = n AND service = $1) FROM unnest($2) AS n";
        let query = sqlx::query_as::<_, (i64, i64)>(sql)
            .bind(service.name)
            .bind(numbers.clone());
        let database = self.database.clone();
        // The server may be down. The query has a task of its own, so that it is never cancelled halfway.
        let counts = tokio::spawn(async move { query.fetch_all(&database).await });
        if let Ok(Ok(Ok(counts))) = tokio::time::timeout(Duration::from_millis(500), counts).await {
            let events = counts
                .iter()
                .map(|&(number, count)| ((service.name, number), Event::Effects(count as u32)));
            self.queues().history.extend(events);
        } else if let Ok(pair) = self.queues().of(service) {
            pair.unproven.extend(numbers);
        }
    }

    fn delete(&self, service: Service, receipt: &str) -> Result<()> {
        if !self.faults.strikes(Fault::DeleteLost, 100) {
            self.queues().of(service)?.live.delete(receipt)?;
        }
        Ok(())
    }

    /// Waits until the queues and the outbox are empty.
    pub(crate) async fn drain(&self) -> Result<()> {
        let (mut least, mut since) = (usize::MAX, Instant::now());
        loop {
            let before = self.queues().left();
            let sql = "SELECT count(*), count(*) FILTER (WHERE due_at > clock_timestamp()) FROM lambda_inbox.outbox WHERE done_at IS NULL";
            let (unsent, paused): (i64, i64) =
                sqlx::query_as(sql).fetch_one(&self.database).await?;
            let queued = before.max(self.queues().left());
            match queued + unsent as usize {
                0 => return Ok(()),
                left if left < least => (least, since) = (left, Instant::now()),
                _ => ensure!(
                    since.elapsed() < PATIENCE,
                    "{queued} messages stay in the queues, and {unsent} in the outbox"
                ),
            }
            // Otherwise failed sends wait for 30 s, and the letters of a killed redrive for five minutes.
            self.server_shim.advance(if paused > 0 { 30 } else { 0 })?;
            for pair in self.queues().pairs.values_mut() {
                // A running redrive would keep receiving the copies that it has hidden, and never end.
                if !pair.is_redriven {
                    pair.dead.advance(Duration::from_secs(20));
                }
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }

    /// What all binaries have written to standard error.
    pub(crate) fn stderr(&self) -> Result<String> {
        Ok(fs::read_to_string(self.log("stderr"))?)
    }

    /// Copies the logs to a folder that outlives the run.
    pub(crate) fn keep_logs(&self) -> Result<PathBuf> {
        let kept = TempDir::with_prefix("torture-logs-")?.keep();
        fs::copy(self.cluster.folder().join("log"), kept.join("postgres"))?;
        for file in fs::read_dir(&self.folder)? {
            let file = file?;
            fs::copy(file.path(), kept.join(file.file_name()))?;
        }
        Ok(kept)
    }

    pub(crate) fn log(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

/// The pause before we look again.
pub(crate) async fn nap() {
    tokio::time::sleep(Duration::from_millis(40)).await;
}

pub(crate) async fn until<F: Future<Output = bool>>(
    what: &str,
    mut is_so: impl FnMut() -> F,
) -> Result<()> {
    let began = Instant::now();
    while !is_so().await {
        ensure!(began.elapsed() < PATIENCE, "waited in vain until {what}");
        nap().await;
    }
    Ok(())
}
