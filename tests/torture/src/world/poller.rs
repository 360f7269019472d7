//! A program that polls its queue. Like a container, it starts again when it has ended.

use super::World;
use super::program::{self, signal};
use super::service::Service;
use crate::faults::Fault;
use crate::lock::lock;
use anyhow::{Context, Result};
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::sleep;

pub(crate) async fn run(world: Arc<World>, service: Service) -> Result<()> {
    let log = |name| File::options().append(true).open(world.log(name));
    loop {
        let mut child = Command::new(program::path(program::CONSUMER)?)
            .env_clear()
            .env("HOME", world.folder.path())
            .envs(program::of_consumer(&world, service, "programs that poll"))
            .stdout(log("stdout")?)
            .stderr(log("stderr")?)
            .kill_on_drop(true)
            .spawn()?;
        let pid = child.id().context("the program has no process id")?;
        lock(&world.pids).insert(pid);
        tokio::select! {
            ended = child.wait() => ended.map(drop)?,
            failed = harm(&world, service, pid) => failed?,
        }
        sleep(Duration::from_millis(700)).await;
    }
}

/// Strikes shortly after the program has received a batch.
async fn harm(world: &World, service: Service, pid: u32) -> Result<()> {
    let faults = &world.faults;
    loop {
        let before = world.queues().of(service)?.polled;
        sleep(faults.up_to(Duration::from_millis(100))).await;
        if world.queues().of(service)?.polled == before {
            continue;
        }
        if faults.strikes(Fault::Kill, 40) {
            signal(pid, "KILL");
        } else if faults.strikes(Fault::Sigterm, 30) {
            signal(pid, "TERM");
        } else if faults.strikes(Fault::Freeze, 60) {
            // Often beyond the visibility timeout: it then goes on with messages that others have taken over.
            signal(pid, "STOP");
            sleep(faults.up_to(Duration::from_secs(9))).await;
            signal(pid, "CONT");
        }
    }
}
