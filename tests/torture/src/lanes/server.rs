//! Faults of the run's own Postgres. The test kit starts it again whenever it ends.

use crate::world::language::Language;
use crate::world::program::signal;
use crate::world::shim::{Cell, Disk};
use crate::world::{SESSIONS, World, until};
use anyhow::{Context, Result};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a fault waits for somebody to run into it, and how long it may last after that.
const WAIT: Duration = Duration::from_secs(4);
const LASTS: Duration = Duration::from_secs(1);

pub(super) async fn restart(world: &World, with: &str) -> Result<u64> {
    let before = pid(world).context("Postgres does not run")?;
    signal(before, with);
    until("Postgres restarts", || async {
        pid(world).is_some_and(|it| it != before)
    })
    .await?;
    until("Postgres answers", || runs(world, "SELECT")).await?;
    Ok(1)
}

/// In the middle of a batch, if we can: then some of its messages have committed and are not on disk.
pub(super) async fn cut_power(world: &World) -> Result<u64> {
    let hold = world.proxy.hold_before(match world.language {
        Language::Rust => b"/*flush later",
        Language::Node | Language::Python => world.commit(),
    });
    _ = timeout(WAIT, hold.held()).await;
    hold.release();
    world.cluster.cut_power().await?;
    Ok(1)
}

pub(super) async fn fill(world: &World, disk: Disk) -> Result<u64> {
    let shim = &world.server_shim;
    let before = shim.get(Cell::RefusedWrites)?;
    shim.set(Cell::Disk, disk as i64)?;
    let struck = last(world, || {
        shim.get(Cell::RefusedWrites).is_ok_and(|it| it > before)
    })
    .await;
    shim.set(Cell::Disk, Disk::HasRoom as i64)?;
    // A server that is about to crash may still answer a query, but it ends no checkpoint.
    until("Postgres writes again", || runs(world, "CHECKPOINT")).await?;
    Ok(struck)
}

/// Clients meet a standby as after a failover. Their connections outlive its promotion.
pub(super) async fn demote(world: &World) -> Result<u64> {
    let folder = world.cluster.folder();
    let mut log = File::open(folder.join("log"))?;
    log.seek(SeekFrom::End(0))?;
    fs::write(folder.join("data/standby.signal"), "")?;
    restart(world, "INT").await?;
    let mut text = String::new();
    let struck = last(world, || {
        log.read_to_string(&mut text).is_ok()
            && (text.contains("during recovery") || text.contains("in a read-only transaction"))
    })
    .await;
    until("Postgres is promoted", || async {
        runs(world, "SELECT pg_promote()").await;
        runs(world, "SELECT pg_current_xact_id()").await
    })
    .await?;
    Ok(struck)
}

pub(super) async fn end_backends(world: &World) -> Result<u64> {
    let sql = format!(
        "SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) \
         FROM (SELECT pid {SESSIONS} AND xact_start IS NOT NULL ORDER BY xact_start DESC LIMIT 2) AS some_sessions"
    );
    let ended = sqlx::query_scalar::<_, i64>(AssertSqlSafe(sql))
        .fetch_one(&world.database)
        .await;
    // The server may be down.
    Ok(ended.unwrap_or(0) as u64)
}

async fn last(world: &World, mut has_struck: impl FnMut() -> bool) -> u64 {
    let struck = timeout(
        WAIT,
        until("it strikes", || std::future::ready(has_struck())),
    )
    .await;
    sleep(world.faults.up_to(LASTS)).await;
    struck.is_ok().into()
}

fn pid(world: &World) -> Option<u32> {
    let file = fs::read_to_string(world.cluster.folder().join("data/postmaster.pid")).ok()?;
    file.lines().next()?.parse().ok()
}

async fn runs(world: &World, sql: &'static str) -> bool {
    match PgConnection::connect_with(&world.database.connect_options()).await {
        Ok(mut connection) => sqlx::query(sql).execute(&mut connection).await.is_ok(),
        Err(_) => false,
    }
}
