//! The storm on the sources other than SQS. Each source has a consumer for each kind of handler, and each of those two pollers.

mod stream;
mod verdict;

use crate::case::{Case, missing, print_faults};
use crate::faults::{Faults, Plant};
use crate::findings::{Findings, Rule};
use crate::lanes;
use crate::lock::lock;
use crate::name::name;
use crate::world::lambda::Function;
use crate::world::language::{Language, Setup};
use crate::world::service::Handler;
use crate::world::{PATIENCE, World, nap, program, until};
use anyhow::{Result, ensure};
use futures_util::future::{join_all, try_join_all};
use lambda_inbox_testkit::consumer::{Consumer, Invocation};
use lambda_inbox_testkit::source::{Item, Mapping, Source};
use serde_json::{Value, json};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use stream::{Poison, Stream};
use tokio::time::sleep;

/// A tenth of `maximumRetryAttempts` in `deploy/alarms-and-rights.json`.
const RETRIES: u32 = 100;

/// Each failure in a row makes the pause this much longer. So the retries last for 100 s, and outlast each fault of the database.
const BACKOFF: Duration = Duration::from_millis(20);

/// A poller waits this long for each item, so that the records last for many faults.
const PACE: Duration = Duration::from_millis(8);

/// Rust has three kinds of handlers, and the packages have two forms.
pub(crate) fn consumers(language: Language) -> &'static [(Handler, Setup)] {
    const ALL: &[(Handler, Setup)] = &[
        (Handler::One, Setup::InboxPoolOfTwo),
        (Handler::Many, Setup::OwnPoolOfTwo),
        (Handler::Statement, Setup::InboxPoolOfOne),
    ];
    if language == Language::Rust {
        ALL
    } else {
        &ALL[..2]
    }
}

pub(crate) async fn run(case: &Case, prints: bool) -> Result<Findings> {
    let (world, _tasks) = World::start(
        Faults::new(case.seed, &case.faults),
        case.plant,
        case.language,
    )
    .await?;
    for sql in [include_str!("parked.sql"), "CHECKPOINT"] {
        sqlx::raw_sql(sql).execute(&world.database).await?;
    }
    let of_source = |source| {
        let consumers = consumers(case.language).iter();
        consumers
            .map(move |&(handler, setup)| Mutex::new(Stream::new(source, handler, setup, case)))
    };
    let streams: Vec<_> = case.sources.iter().copied().flat_map(of_source).collect();
    let pollers = streams
        .iter()
        .flat_map(|stream| [0, 1].map(|it| Poller::start(&world, stream, it)));
    let mut pollers = try_join_all(pollers).await?;
    world.faults.switch(true);
    let mut findings = Findings::default();
    let ran = async {
        tokio::try_join!(
            lanes::run(&world, lanes::OUTSIDE),
            lanes::run(&world, lanes::UPKEEP),
            watch(&world, &streams, case),
            try_join_all(pollers.iter_mut().map(|it| it.poll(case))),
        )?;
        run_stored(&world, &mut pollers).await?;
        verdict::of_parking(&world, &streams, &mut findings).await?;
        run_parked(&world, &streams, &mut pollers).await
    };
    let ran = ran.await;
    if prints {
        print_faults(&world);
    }
    verdict::of_effects(&world, &streams, &mut findings, prints).await?;
    if let Err(error) = ran {
        // What still waits is not lost.
        findings
            .0
            .retain(|rule, _| ![Rule::Lost, Rule::Balance].contains(rule));
        findings.add(Rule::Stuck, format!("{error:#}"));
    }
    if let Some(fault) = missing(&world, &case.faults)? {
        findings.add(Rule::NeverStruck, name(fault));
    }
    crate::verdict::close(&world, findings, prints)
}

/// Switches the faults off when all records are sent and each fault has struck. Returns when all shards have ended.
async fn watch(world: &World, streams: &[Mutex<Stream>], case: &Case) -> Result<()> {
    let (mut before, mut since, mut all_done) = (0, Instant::now(), None);
    loop {
        let slowest = streams.iter().map(|it| lock(it).done()).min().unwrap_or(0);
        let missing = missing(world, &case.faults)?;
        if slowest >= share(case)
            && (missing.is_none() || all_done.get_or_insert_with(Instant::now).elapsed() > PATIENCE)
        {
            world.faults.switch(false);
        }
        let open = streams.iter().map(lock).filter(|it| it.left() > 0);
        let open: Vec<_> = open.map(|it| (it.service.name, it.done())).collect();
        if open.is_empty() && !world.faults.are_on() {
            return Ok(());
        }
        // While records are sent, one consumer that is stuck must not hide behind the others.
        let successes = streams.iter().map(|it| lock(it).successes);
        let progress = match world.faults.are_on() {
            true => successes.min().unwrap_or(0),
            false => successes.sum(),
        };
        if progress != before {
            (before, since) = (progress, Instant::now());
        }
        ensure!(
            since.elapsed() < PATIENCE,
            "a shard does not move; done so far: {open:?}"
        );
        sleep(Duration::from_millis(250)).await;
    }
}

/// How many records each consumer gets at least.
fn share(case: &Case) -> usize {
    (case.messages as usize).div_ceil(consumers(case.language).len())
}

/// No batch follows, so a person invokes the functions until each stored record has committed or is parked.
async fn run_stored(world: &World, pollers: &mut [Poller<'_>]) -> Result<()> {
    until("only poison fails", || async {
        let mend = sqlx::raw_sql("CREATE TABLE mended ()");
        mend.execute(&world.database).await.is_ok()
    })
    .await?;
    let began = Instant::now();
    loop {
        let sql = "SELECT DISTINCT consumer FROM lambda_inbox.inbox_parked WHERE status = 'stored'";
        let stored: Vec<String> = sqlx::query_scalar(sql).fetch_all(&world.database).await?;
        if stored.is_empty() {
            return Ok(());
        }
        ensure!(
            began.elapsed() < PATIENCE,
            "records stay stored: {stored:?}"
        );
        wake(world, pollers, &stored).await?;
    }
}

/// A person mends the handler, and makes the parked records due until all have run that can. Both functions of a consumer are
/// invoked at once, and are still killed and frozen.
async fn run_parked(
    world: &World,
    streams: &[Mutex<Stream>],
    pollers: &mut [Poller<'_>],
) -> Result<()> {
    let mut hopeless = Vec::new();
    for stream in streams.iter().map(lock) {
        let sent = stream.sent.iter();
        let sent = sent.filter(|it| matches!(it.poison, Some(Poison::Undecodable | Poison::Kills)));
        hopeless.extend(sent.map(|it| it.body.clone()));
    }
    let mend = "ALTER TABLE entry DROP CONSTRAINT poison";
    until("the handler is mended", || async {
        sqlx::raw_sql(mend).execute(&world.database).await.is_ok()
    })
    .await?;
    world.faults.switch(true);
    let began = Instant::now();
    loop {
        let sql = "UPDATE lambda_inbox.inbox_parked SET status = 'due' WHERE status <> 'failing' AND body_of(record) <> ALL ($1) RETURNING consumer";
        let due = sqlx::query_scalar(sql).bind(&hopeless);
        let due: Vec<String> = due.fetch_all(&world.database).await?;
        if due.is_empty() {
            return Ok(());
        }
        ensure!(began.elapsed() < PATIENCE, "records stay parked: {due:?}");
        wake(world, pollers, &due).await?;
    }
}

/// Invokes both functions of these consumers without a batch.
async fn wake(world: &World, pollers: &mut [Poller<'_>], consumers: &[String]) -> Result<()> {
    let event = json!({"lambdaInbox": "parked"});
    let is_named = |it: &&mut Poller<'_>| {
        consumers
            .iter()
            .any(|name| name == lock(it.stream).service.name)
    };
    let named = pollers.iter_mut().filter(is_named);
    join_all(named.map(|it| it.function.invoke(world, &event))).await;
    // Otherwise we wait until the time of a killed invocation is over.
    world.server_shim.advance(10)?;
    nap().await;
    Ok(())
}

/// A poller of Lambda, with its execution environment.
struct Poller<'a> {
    world: &'a World,
    stream: &'a Mutex<Stream>,
    index: usize,
    function: Function,
    /// Errors in a row.
    failures: u32,
}

impl<'a> Poller<'a> {
    async fn start(world: &'a World, stream: &'a Mutex<Stream>, index: usize) -> Result<Self> {
        let service = lock(stream).service;
        let mut variables = program::without_a_queue(world, service);
        variables.push(("LAMBDA_INBOX_PARK_AFTER_S", "1".into()));
        // Thirty functions share the server's hundred connections.
        variables.push(("LAMBDA_INBOX_CONNECTIONS", "2".into()));
        let mut function = Function::start(world, &world.consumer(), variables).await?;
        function.odds = 20;
        Ok(Self {
            world,
            stream,
            index,
            function,
            failures: 0,
        })
    }

    /// Returns when the faults are off and all shards have ended.
    async fn poll(&mut self, case: &Case) -> Result<()> {
        let (faults, source) = (&self.world.faults, lock(self.stream).source);
        let mut mapping = Mapping::new(source);
        // A generated project gives Kafka no provisioned pollers, so it cannot bisect.
        if matches!(source, Source::Kinesis | Source::DynamoDb) {
            (mapping.bisects, mapping.retries) = (true, Some(RETRIES));
        }
        loop {
            let batch = {
                let mut stream = lock(self.stream);
                match (stream.left(), faults.are_on()) {
                    (0, true) => stream.reshard(faults)?,
                    (0, false) if stream.is_idle() => return Ok(()),
                    _ => {}
                }
                stream.take(self.index, faults)
            };
            let Some(batch) = batch else {
                nap().await;
                continue;
            };
            let items: Vec<_> = batch
                .items
                .iter()
                .map(|it| self.planted(it.clone()))
                .collect();
            let given_up = match items.is_empty() {
                true => Vec::new(),
                false => mapping.deliver(&items, self).await.given_up,
            };
            lock(self.stream).end(self.index, &batch, given_up, faults);
            // A consumer that has had its share leaves the processor to the others.
            let is_ahead = lock(self.stream).done() >= share(case);
            let slower = if is_ahead { 2 * case.sources.len() } else { 1 };
            if faults.are_on() {
                sleep(PACE * (items.len() * slower) as u32).await;
            }
        }
    }

    fn planted(&self, mut item: Item) -> Item {
        match self.world.plant {
            Some(Plant::Disorder) => item.key = Some(item.offset.to_string()),
            Some(Plant::Doubling) => {
                item.partition += 1000 * self.index as u32;
                item.id = item.id.map(|id| format!("{id}-{}", self.index));
            }
            _ => {}
        }
        item
    }
}

impl Consumer for Poller<'_> {
    async fn invoke(&mut self, event: Value, _: Duration) -> Invocation {
        lock(self.stream).invocations += 1;
        let invocation = self.function.invoke(self.world, &event).await;
        match invocation {
            Invocation::Response(_) => self.failures = 0,
            Invocation::FunctionError(_) if self.world.plant == Some(Plant::Loss) => {
                return Invocation::success();
            }
            Invocation::FunctionError(_) | Invocation::Crashed => {
                self.failures += 1;
                sleep(BACKOFF * self.failures.min(RETRIES)).await;
            }
            Invocation::TimedOut => {}
        }
        invocation
    }
}
