//! A synchronous standby takes over under traffic, and the writer's name leads to a reader for a while. There is no other fault.

use crate::faults::{Faults, Plant};
use crate::findings::{Findings, Rule};
use crate::time::trial::RECEIVES;
use crate::verdict;
use crate::world::lambda::Function;
use crate::world::language::Language;
use crate::world::producer::Producer;
use crate::world::queues::{Queues, VISIBILITY};
use crate::world::service::{SERVICES, Service};
use crate::world::{World, nap, operator, program, until};
use anyhow::{Context, Result, bail};
use lambda_inbox_testkit::postgres::Cluster;
use sqlx::{Connection, PgConnection};
use std::collections::HashMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How long each step of a failover lasts. It is more than a function's timeout, and than the wait for a retry.
const STEP: Duration = Duration::from_secs(5);
const PER_SECOND_MAX: u32 = 200;
/// Messages keep coming during a failover, so that each function runs into it.
const TRICKLE: Duration = Duration::from_millis(500);
/// How often a reader may refuse one connection: in one invocation, for the claim and the failure log of each message.
const REFUSALS_MAX: usize = 20;

pub(crate) async fn run(
    seed: u64,
    language: Language,
    plant: Option<Plant>,
    messages: u32,
    rounds: u32,
) -> Result<Findings> {
    println!("Failover: {rounds} in {messages} messages or more");
    let (world, mut tasks) = World::start(Faults::new(seed, &[]), plant, language).await?;
    *world.queues() = Queues::new(seed, RECEIVES)?;
    let mut servers = Servers::start(&world).await?;
    for mut service in SERVICES {
        // The outbox may send what a failover then takes back. Only a keyed inbox knows the second run's copy by its lasting id.
        if service.behind.is_some() {
            service.layout = "keyed";
        }
        for (writer, more) in [
            ("first functions", "LAMBDA_INBOX_ONE_FLUSH"),
            ("second functions", "ORM"),
        ] {
            let mut variables = program::of_consumer(&world, service, writer);
            let options = ["LAMBDA_INBOX_ONE_FLUSH", "LAMBDA_INBOX_OUTBOX_IDS"];
            variables.retain(|(name, _)| !options.contains(name));
            variables.push((more, "on".into()));
            let function = Function::start(&world, &world.consumer(), variables).await?;
            tasks.spawn(consume(world.clone(), service, function));
        }
    }
    tasks.spawn(operator::relay(world.clone()));
    let traffic = async {
        let mut producer = Producer::new(&world, PER_SECOND_MAX);
        produce(&world, &mut producer, &mut servers, messages, rounds).await?;
        world.drain().await
    };
    let ran = tokio::select! {
        ran = traffic => ran,
        ended = until_a_dead_letter(&world) => ended,
    };
    let mut findings = verdict::after(&world, tasks, ran, true).await?;
    let letters = dead_letters(&world);
    println!("  {} good dead letters", letters.len());
    for letter in letters {
        findings.add(Rule::GoodLetter, letter);
    }
    // Its twin does the work of a function that stays with the reader, so the ledger may not show it.
    let refusals = servers.refusals.max(most_refusals(&servers.standby));
    if refusals > REFUSALS_MAX {
        findings.add(
            Rule::Broken,
            format!("a function kept a connection that a reader refused {refusals} times"),
        );
    }
    Ok(findings)
}

pub(crate) async fn consume(
    world: Arc<World>,
    service: Service,
    mut function: Function,
) -> Result<()> {
    loop {
        function.warm_up().await?;
        if function.consume(&world, service, VISIBILITY).await? == 0 {
            nap().await;
        }
    }
}

/// Sends an equal share of the messages before each failover, and after the last one.
pub(crate) async fn produce(
    world: &World,
    producer: &mut Producer,
    servers: &mut Servers,
    messages: u32,
    rounds: u32,
) -> Result<()> {
    for round in 0..=rounds {
        let end = producer.sent + messages.div_ceil(rounds + 1);
        while producer.sent < end {
            producer.burst(world).await?;
        }
        if round < rounds {
            tokio::select! {
                ended = servers.fail_over(world) => ended?,
                ended = trickle(world, producer) => ended?,
            }
        }
    }
    Ok(())
}

async fn trickle(world: &World, producer: &mut Producer) -> Result<()> {
    loop {
        producer.burst(world).await?;
        sleep(TRICKLE).await;
    }
}

fn dead_letters(world: &World) -> Vec<String> {
    let mut letters = Vec::new();
    for (name, pair) in &world.queues().pairs {
        letters.extend(
            pair.dead
                .in_queue()
                .map(|it| format!("{name} gave up {}", it.body())),
        );
    }
    letters
}

/// Nobody redrives it, so the queues would never become empty.
async fn until_a_dead_letter(world: &World) -> Result<()> {
    while dead_letters(world).is_empty() {
        nap().await;
    }
    bail!("the run ends at its first dead letter")
}

pub(crate) struct Servers {
    /// The primary, unless that is still the world's own server.
    promoted: Option<Cluster>,
    standby: Cluster,
    /// The most refusals that one connection has got from an earlier reader.
    refusals: usize,
}

impl Servers {
    /// Gives the world's server a synchronous standby.
    pub(crate) async fn start(world: &World) -> Result<Self> {
        fs::remove_file(world.cluster.folder().join("restart"))?;
        let servers = Self {
            promoted: None,
            refusals: 0,
            standby: world.cluster.standby().await?,
        };
        // Each later standby copies this setting.
        for cluster in [&world.cluster, &servers.standby] {
            configure(cluster, "ALTER SYSTEM SET synchronous_standby_names = '*'").await?;
        }
        Ok(servers)
    }

    async fn fail_over(&mut self, world: &World) -> Result<()> {
        let primary = self.promoted.as_ref().unwrap_or(&world.cluster);
        configure(&self.standby, "ALTER SYSTEM SET primary_conninfo = ''").await?;
        sleep(STEP).await;
        // Their keys become visible, and only the primary has them.
        let end =
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
        until("a COMMIT waits for the standby", || async {
            count(primary, end).await.is_ok_and(|it| it > 0)
        })
        .await?;
        sleep(STEP).await;
        let booked = count(primary, "SELECT FROM entry").await?;
        crash(primary).await?;

        self.refusals = self.refusals.max(most_refusals(&self.standby));
        count(&self.standby, "SELECT pg_promote()").await?;
        let taken_back = booked - count(&self.standby, "SELECT FROM entry").await?;
        let writer = self.standby.options().application_name("observer");
        world.database.set_connect_options(writer.clone());
        let reader = self.standby.standby().await?;
        world.proxy.lead_to(reader.options().get_port());
        until("the reader refuses a writer", || async {
            most_refusals(&reader) > 0
        })
        .await?;
        sleep(STEP).await;
        world.proxy.lead_to(writer.get_port());
        self.promoted = Some(std::mem::replace(&mut self.standby, reader));
        println!("  a failover took back {taken_back} entries that were visible on the primary");
        Ok(())
    }
}

/// The most writes that a reader has refused to one session. Each line of its log has the session's pid in brackets.
fn most_refusals(reader: &Cluster) -> usize {
    let log = fs::read_to_string(reader.folder().join("log")).unwrap_or_default();
    let mut by_session = HashMap::new();
    for line in log.lines() {
        if line.ends_with("during recovery") || line.ends_with("in a read-only transaction") {
            *by_session.entry(line.split(['[', ']']).nth(1)).or_default() += 1;
        }
    }
    by_session.into_values().max().unwrap_or(0)
}

async fn crash(cluster: &Cluster) -> Result<()> {
    let file = fs::read_to_string(cluster.folder().join("data/postmaster.pid"))?;
    let pid = file.lines().next().context("Postgres does not run")?;
    program::signal(pid.parse()?, "QUIT");
    until("the primary has ended", || async {
        cluster.folder().join("ended").exists()
    })
    .await
}

async fn configure(cluster: &Cluster, sql: &'static str) -> Result<()> {
    count(cluster, sql).await?;
    count(cluster, "SELECT pg_reload_conf()").await.map(drop)
}

/// Runs a statement, and counts its rows.
async fn count(cluster: &Cluster, sql: &'static str) -> Result<u64> {
    let mut connection = PgConnection::connect_with(&cluster.options()).await?;
    Ok(sqlx::raw_sql(sql)
        .execute(&mut connection)
        .await?
        .rows_affected())
}
