//! What schedules and people run beside the consumers. These functions are killed and frozen too.

use super::lambda::Function;
use super::service::{ACCOUNT, Service};
use super::{PATIENCE, World, nap, program};
use crate::faults::Fault;
use anyhow::{Result, ensure};
use lambda_inbox_testkit::consumer::Invocation;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

/// A part of the queue's URL, by which the history tells a redrive's sends from the outbox's.
pub(super) const REDRIVE_PATH: &str = "/redrive/";

/// Adds keys that the prune must delete, and ages real keys to a few days before their end.
const AGE: &str = "
    SET LOCAL lock_timeout = '1s';
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint)
    SELECT 'payments', 'sqs', gen_random_uuid(), now() - interval '15 days', '\\x00' FROM generate_series(1, 200);
    UPDATE lambda_inbox.inbox SET processed_at = now() - interval '12 days' WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM lambda_inbox.inbox WHERE consumer = 'payments' ORDER BY processed_at DESC LIMIT 200))";

/// Tries until the tables are those of this binary's release.
pub(crate) async fn migrate(world: &World, binary: &str) -> Result<()> {
    let (mut function, began) = (start(world, binary).await?, Instant::now());
    loop {
        let invocation = function
            .invoke(world, &json!({"layout": "time-ordered"}))
            .await;
        if let Some((before, after)) =
            figure(&invocation, "/before").zip(figure(&invocation, "/after"))
        {
            if (1..after).contains(&before) {
                println!("  migrated from version {before} to {after} while the older release ran");
            }
            return Ok(());
        }
        ensure!(
            began.elapsed() < PATIENCE,
            "no migration succeeds: {invocation:?}"
        );
        sleep(Duration::from_millis(300)).await;
    }
}

/// Returns how many rows it has deleted.
pub(crate) async fn prune(world: &World) -> Result<u64> {
    // The server may be down.
    _ = sqlx::raw_sql(AGE).execute(&world.database).await;
    let invocation = start(world, program::PRUNE)
        .await?
        .invoke(world, &json!({"consumers": ["*"]}))
        .await;
    Ok(figure(&invocation, "/rows").unwrap_or(0))
}

pub(crate) async fn relay(world: Arc<World>) -> Result<()> {
    let mut function = start(&world, program::OPERATE).await?;
    loop {
        let invocation = function.invoke(&world, &json!({"relay": {}})).await;
        world.faults.count(
            Fault::Relay,
            figure(&invocation, "/relay/sent").unwrap_or(0),
        );
        sleep(Duration::from_secs(1)).await;
    }
}

pub(crate) async fn redrive(world: Arc<World>, service: Service) -> Result<()> {
    let (endpoint, name) = (&world.endpoint, service.name);
    let mut command = Command::new(program::path(program::INBOXCTL)?);
    command
        .args(["redrive", "--yes", "--consumer", name])
        .arg(format!("--from={endpoint}/{ACCOUNT}/dead-{name}"))
        .arg(format!("--to={endpoint}{REDRIVE_PATH}{ACCOUNT}/{name}"))
        .env_clear()
        .envs(program::variables(&world))
        .kill_on_drop(true);
    let mut took = Duration::from_secs(1);
    loop {
        while !has_letters(&world, service)? {
            nap().await;
        }
        let patience = match world.faults.rolls(Fault::Kill, 8) {
            true => world.faults.up_to(took),
            false => PATIENCE,
        };
        let began = Instant::now();
        world.queues().of(service)?.is_redriven = true;
        // A run may fail, because the database and SQS do. The timeout kills it.
        if let Ok(output) = timeout(patience, command.output()).await {
            output?;
            took = began.elapsed();
        }
        world.queues().of(service)?.is_redriven = false;
        sleep(Duration::from_secs(1)).await;
    }
}

fn has_letters(world: &World, service: Service) -> Result<bool> {
    let mut queues = world.queues();
    let dead = &queues.of(service)?.dead;
    Ok(dead.in_queue().any(|it| it.visible_at() <= dead.now()))
}

async fn start(world: &World, binary: &str) -> Result<Function> {
    let mut function = Function::start(world, binary, program::variables(world)).await?;
    (function.timeout, function.odds) = (Duration::from_secs(20), 8);
    Ok(function)
}

fn figure(invocation: &Invocation, pointer: &str) -> Option<u64> {
    let Invocation::Response(bytes) = invocation else {
        return None;
    };
    serde_json::from_slice::<Value>(bytes)
        .ok()?
        .pointer(pointer)?
        .as_u64()
}
