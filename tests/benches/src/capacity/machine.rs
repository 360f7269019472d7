//! A server with one core and a disk of a chosen speed. Needs Linux, `cc` and `taskset`.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::retention::SETTINGS;
use crate::server::Server;
use crate::slow_disk::SlowDisk;
use crate::tools::run;

/// The cores of the server and of this process.
const CORES: [&str; 2] = ["0", "1"];

pub(super) struct Machine {
    pub(super) server: Server,
    pub(super) disk: SlowDisk,
}

impl Machine {
    pub(super) async fn start() -> Result<Self> {
        let disk = SlowDisk::new()?;
        // As between two checkpoints. The table of `retention` shows what it costs right after one.
        let steady = [("full_page_writes", "off"), ("wal_init_zero", "off")];
        let server = Server::durable(&[&SETTINGS[..], &steady].concat(), Some(&disk)).await?;
        Ok(Self { server, disk })
    }

    /// Puts the server on one core, and this process on another. Connections that open later inherit that.
    pub(super) async fn pin(&mut self) -> Result<()> {
        let sql = "SELECT array_agg(pid::text) || split_part(pg_read_file('postmaster.pid'), E'\\n', 1) FROM pg_stat_activity";
        let server: Vec<String> = self.server.value(sql).await?;
        for (core, pids) in CORES
            .into_iter()
            .zip([server, vec![std::process::id().to_string()]])
        {
            for pid in pids {
                run(Command::new("taskset").args(["-acp", core, &pid]))?;
            }
        }
        Ok(())
    }

    /// How long all processes of the server have had the core.
    pub(super) async fn busy(&mut self) -> Result<Duration> {
        let sql = "SELECT array_agg(pid) FROM pg_stat_activity";
        let pids: Vec<i32> = self.server.value(sql).await?;
        let nanoseconds = |pid| {
            let figures = fs::read_to_string(format!("/proc/{pid}/schedstat")).ok()?;
            figures.split(' ').next()?.parse::<u64>().ok()
        };
        Ok(Duration::from_nanos(
            pids.iter().filter_map(nanoseconds).sum(),
        ))
    }
}
