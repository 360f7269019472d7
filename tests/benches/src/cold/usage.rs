//! Reads the CPU time and memory of processes. Each result is `None` on systems without `/proc`.

use std::fs;

use anyhow::Result;

use crate::server::Server;

/// The milliseconds of CPU time that the threads of a process have used.
pub(super) fn cpu_ms(pid: Option<u32>) -> Option<f64> {
    let threads = fs::read_dir(format!("/proc/{}/task", pid?)).ok()?;
    let nanoseconds = threads.filter_map(|thread| {
        let statistics = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        statistics.split_once(' ')?.0.parse::<f64>().ok()
    });
    Some(nanoseconds.sum::<f64>() / 1e6)
}

/// The same for the server processes of all other clients.
pub(super) async fn server_cpu_ms(server: &mut Server) -> Result<Option<f64>> {
    let sql = "SELECT array(SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid())";
    let pids: Vec<i32> = server.value(sql).await?;
    Ok(pids.iter().map(|&pid| cpu_ms(pid.try_into().ok())).sum())
}

pub(super) fn resident_bytes(pid: Option<u32>) -> Option<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", pid?)).ok()?;
    let (kibibytes, _) = status.split_once("VmRSS:")?.1.split_once("kB")?;
    Some(kibibytes.trim().parse::<f64>().ok()? * 1024.0)
}
