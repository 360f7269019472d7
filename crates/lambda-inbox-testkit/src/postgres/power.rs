//! Simulates a power failure.
//!
//! `pg_ctl stop -m immediate` is not sufficient, because data that the server has written but not
//! flushed survives in the kernel's page cache. Instead, this module freezes the server with
//! SIGSTOP, queries how far its WAL is flushed, zeroes the rest of the WAL, and kills the server.

use std::fs::{self, File};
use std::io;
use std::process::Command;
use std::time::Duration;

use sqlx::{Connection, PgConnection};
use tokio::time::{sleep, timeout};

use super::Cluster;

/// The time limit for querying the flush position. A frozen process may hold a lock that the query
/// needs, in which case all processes are resumed and frozen again.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const FREEZE_ATTEMPTS: u32 = 20;

const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Selects the WAL file and offset of the first byte that is not flushed. At a boundary between two
/// files, older servers would return the earlier file, so the query looks up the next byte and then
/// subtracts one from the offset.
const FLUSH_POSITION_SQL: &str =
    "SELECT file_name, file_offset - 1 FROM pg_walfile_name_offset(pg_current_wal_flush_lsn() + 1)";

impl Cluster {
    /// Simulates a power failure by discarding unflushed WAL and killing the server, and then waits
    /// for recovery. It requires `ps`. This method is for this project's own tests and is not
    /// stable.
    #[doc(hidden)]
    pub async fn cut_power(&self) -> io::Result<()> {
        self.keep_running()?;
        let pid_file = fs::read_to_string(self.folder().join("data/postmaster.pid"))?;
        let postmaster_pid = pid_file.lines().next().unwrap_or_default().to_owned();
        let (frozen, file, flushed_offset) = self.freeze(&postmaster_pid).await?;
        self.zero_unflushed_wal(&file, flushed_offset)?;
        // Kill the postmaster last, because after `keep_running`, the server is restarted as soon
        // as the postmaster exits.
        send_signal("KILL", &child_pids(&postmaster_pid)?)?;
        send_signal("KILL", &[postmaster_pid])?;
        drop(frozen);
        let recovered = async {
            while PgConnection::connect_with(&self.options()).await.is_err() {
                sleep(POLL_INTERVAL).await;
            }
        };
        Ok(timeout(RECOVERY_TIMEOUT, recovered).await?)
    }

    /// Suspends the WAL writer, which flushes asynchronous commits, until the next power failure or
    /// until the returned value is dropped. This method is for this project's own tests and is not
    /// stable.
    #[doc(hidden)]
    pub async fn freeze_wal_writer(&self) -> io::Result<Box<dyn Send>> {
        let connection = PgConnection::connect_with(&self.options()).await;
        let mut connection = connection.map_err(io::Error::other)?;
        // Stop the WAL writer only while it is idle, so that it holds no lock. It may wake up just
        // before the signal arrives, so check again afterwards, and retry if it is no longer idle.
        let sql = "SELECT pid::text FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'";
        let mut stopped_pids = Vec::new();
        loop {
            let idle_pids = sqlx::query_scalar(sql).fetch_all(&mut connection).await;
            let idle_pids: Vec<String> = idle_pids.map_err(io::Error::other)?;
            if idle_pids.is_empty() {
                send_signal("CONT", &stopped_pids)?;
            } else if idle_pids == stopped_pids {
                return Ok(Box::new(Frozen(stopped_pids)));
            }
            send_signal("STOP", &idle_pids)?;
            stopped_pids = idle_pids;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Freezes all server processes except one backend, and asks that backend for the WAL flush
    /// position. Returns the frozen processes, and the position as a file name and an offset.
    async fn freeze(&self, postmaster_pid: &str) -> io::Result<(Frozen, String, u64)> {
        for _ in 0..FREEZE_ATTEMPTS {
            let connection = PgConnection::connect_with(&self.options()).await;
            let mut connection = connection.map_err(io::Error::other)?;
            let own_pid = sqlx::query_scalar("SELECT pg_backend_pid()::text");
            let own_pid = own_pid.fetch_one(&mut connection).await;
            let own_pid: String = own_pid.map_err(io::Error::other)?;
            // Stop the postmaster first, so that it cannot start another process in the meantime.
            let mut frozen = Frozen(vec![postmaster_pid.to_owned()]);
            send_signal("STOP", &frozen.0)?;
            let others = child_pids(postmaster_pid)?
                .into_iter()
                .filter(|pid| *pid != own_pid);
            frozen.0.extend(others);
            send_signal("STOP", &frozen.0)?;
            let query =
                sqlx::query_as::<_, (String, i32)>(FLUSH_POSITION_SQL).fetch_one(&mut connection);
            if let Ok(row) = timeout(QUERY_TIMEOUT, query).await {
                let (file, flushed_offset) = row.map_err(io::Error::other)?;
                return Ok((frozen, file, flushed_offset.unsigned_abs().into()));
            }
        }
        Err(io::Error::other("the frozen server never answered"))
    }

    /// Zeroes the WAL from `flushed_offset` in the file `first_file` onward, including all later
    /// files.
    fn zero_unflushed_wal(&self, first_file: &str, flushed_offset: u64) -> io::Result<()> {
        for entry in fs::read_dir(self.folder().join("data/pg_wal"))? {
            let entry = entry?;
            let name = entry.file_name();
            let is_segment = name.len() == first_file.len() && entry.file_type()?.is_file();
            if is_segment && *name >= *first_file {
                let file = File::options().write(true).open(entry.path())?;
                let length = file.metadata()?.len();
                file.set_len(if *name == *first_file {
                    flushed_offset
                } else {
                    0
                })?;
                file.set_len(length)?;
            }
        }
        Ok(())
    }
}

/// The ids of stopped processes, which are resumed when this value is dropped.
struct Frozen(Vec<String>);

impl Drop for Frozen {
    fn drop(&mut self) {
        drop(send_signal("CONT", &self.0));
    }
}

fn child_pids(parent: &str) -> io::Result<Vec<String>> {
    let mut ps = Command::new("ps");
    let listing = ps.args(["-A", "-o", "pid=", "-o", "ppid="]).output()?;
    let child_pid = |line: &str| {
        let (pid, parent_pid) = line.trim().split_once(' ')?;
        (parent_pid.trim() == parent).then(|| pid.to_owned())
    };
    let listing = String::from_utf8_lossy(&listing.stdout);
    Ok(listing.lines().filter_map(child_pid).collect())
}

/// Sends a signal to the processes. It is not an error if a process has already exited.
fn send_signal(name: &str, pids: &[String]) -> io::Result<()> {
    let mut shell = Command::new("/bin/sh");
    let kill = shell.args(["-c", "kill -s \"$@\"", "sh", name]).args(pids);
    kill.output().map(drop)
}
