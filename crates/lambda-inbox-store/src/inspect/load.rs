//! What the sessions of the database do during half a second. That shows what limits it.

use super::Look;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const SAMPLES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(25);

/// If the first samples find nobody at work, the database is far from its limit, and we stop.
const IDLE_SAMPLES: usize = 3;

/// SQL cannot ask how many cores the server has. So this query computes for about a tenth of a second and reads the clock all
/// the time. If the clock jumps, another process had the core.
const WITHOUT_CORE: &str = "SELECT coalesce(sum(gap) FILTER (WHERE gap > 0.0001) / nullif(sum(gap), 0), 0) AS share FROM (\
       SELECT date_part('epoch', at - lag(at) OVER ()) AS gap \
       FROM (SELECT clock_timestamp() AS at, generate_series(1, 200000)) AS clock) AS gaps";

/// How many sessions of the database did what, on average.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Load {
    /// They computed, or waited for a core.
    pub running: f64,
    /// They waited until their COMMIT was on disk, or on a standby.
    pub flushing: f64,
    /// They waited for a synchronous standby, in a query that had begun more than two seconds before.
    pub stalled: f64,
    /// They waited for pages that were not in the server's memory.
    pub reading: f64,
    /// They waited for another transaction's lock.
    pub locked: f64,
    /// They had written something, and the role may not see what they did.
    pub hidden: f64,
    /// The share of its time that a query of ours waited for a core, from 0 to 1. It is 0 if less than one session was running.
    #[serde(default)]
    pub without_core: f64,
}

impl Look<'_> {
    pub(super) async fn load(&mut self) -> sqlx::Result<Load> {
        let function = format!("{}.session_waits()", self.schema.quoted());
        let sessions = match self.may_call(&function).await? {
            true => &function,
            false => "(SELECT * FROM pg_stat_activity WHERE datname = current_database())",
        };
        let mut samples = Vec::new();
        for _ in 0..SAMPLES {
            samples.extend(self.all::<Load>(sample(sessions)).await?);
            if samples == [Load::default(); IDLE_SAMPLES] {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        let mean = |of: fn(&Load) -> f64| samples.iter().map(of).sum::<f64>() / f64::from(SAMPLES);
        let running = mean(|it| it.running);
        Ok(Load {
            running,
            flushing: mean(|it| it.flushing),
            stalled: mean(|it| it.stalled),
            reading: mean(|it| it.reading),
            locked: mean(|it| it.locked),
            hidden: mean(|it| it.hidden),
            without_core: match running < 1.0 {
                true => 0.0,
                false => self.value(WITHOUT_CORE.to_owned()).await?.unwrap_or(0.0),
            },
        })
    }
}

/// The names of wait events changed their case in PostgreSQL 17. `XactSync` is Aurora's. The server's own workers have no user.
fn sample(sessions: &str) -> String {
    format!(
        "SELECT count(*) FILTER (WHERE state = 'active' AND wait_event IS NULL) AS running, \
           count(*) FILTER (WHERE lower(wait_event) IN ('walwrite', 'walsync', 'syncrep', 'xactsync')) AS flushing, \
           count(*) FILTER (WHERE wait_event = 'SyncRep' AND query_start < now() - interval '2 s') AS stalled, \
           count(*) FILTER (WHERE lower(wait_event) IN ('datafileread', 'bufferio', 'aioiocompletion')) AS reading, \
           count(*) FILTER (WHERE wait_event_type = 'Lock') AS locked, \
           count(*) FILTER (WHERE state IS NULL AND backend_xid IS NOT NULL) AS hidden \
         FROM {sessions} AS sessions WHERE usename IS NOT NULL AND pid <> pg_backend_pid()"
    )
}
