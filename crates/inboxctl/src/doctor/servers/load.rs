//! Checks whether the database is currently near its capacity. A bottleneck is reported only as a
//! note, because load varies over time.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::report::Report;
use lambda_inbox_functions::examine::{DatabaseFacts, Load};

/// The server counts as CPU-bound if a test query spends at least this fraction of its time waiting
/// for a core. A query waits only if all cores are busy, so with a free core the fraction is a few
/// per cent.
const CPU_WAIT_THRESHOLD: f64 = 0.25;

/// A wait type counts as the bottleneck only if it affects at least this many sessions, and at
/// least half of the active ones. A few sessions are always waiting, even on a healthy server.
const WAITING_SESSIONS_THRESHOLD: f64 = 4.0;

// The explanation and the fix for each kind of bottleneck.
const CPU_BOUND: [&str; 2] = [
    "All CPU cores are busy. More concurrent invocations or connections only make each message \
     slower.",
    "# Use a bulk handler or an SQL statement with larger batches, use a larger instance,\n\
     # or move this consumer to its own database. See docs/performance.md.",
];
const FLUSH_BOUND: [&str; 2] = [
    "Messages spend most of their time waiting for the disk or for a standby.",
    "# Use a bulk handler or an SQL statement, or read docs/guide/rust.md#options-for-high-volumes\n\
     # and then set LAMBDA_INBOX_ONE_FLUSH=on.",
];
const READ_BOUND: [&str; 2] = [
    "The working set does not fit in the server's memory, because of either the keys or your own tables.",
    "# Use an instance with more memory, or the time-ordered layout, which needs only the newest keys in memory.\n\
     # See docs/guide/rust.md#options-for-high-volumes.",
];
const LOCK_BOUND: [&str; 2] = [
    "Transactions are competing for the same rows, or a long transaction has locked them. A larger server does not help.",
    "SELECT pid, application_name, state, now() - xact_start AS age FROM pg_stat_activity\n\
     WHERE pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity) ORDER BY age DESC;   -- who holds them\n\
     -- If the first is old, end it. If all are recent, many messages update one row: sum them in a bulk handler.",
];

pub(super) fn check(database: &DatabaseFacts) -> Report {
    let mut report = Report::default();
    let Some(load) = database.load else {
        if database.tables.iter().any(|table| table.table == "inbox") {
            let line = "the server's load, Citus and foreign tables: upgrade lambda-inbox-operate";
            report.not_checked.push(line.to_owned());
        }
        return report;
    };
    // `hidden` is the average number of writing sessions whose state this role may not see.
    if load.hidden >= 1.0 {
        report.not_checked.push(format!(
            "whether the server is near its limit, and other roles' long transactions, because {0} cannot see their sessions: \
             GRANT pg_read_all_stats TO \"{0}\", and to the owner of {1}.session_waits() if there is such a function",
            database.role, database.schema
        ));
    }
    // `stalled` is the average number of sessions that are waiting for a synchronous standby in a
    // query that started over two seconds ago. They still hold their locks and block other
    // sessions, so return early to avoid reporting the locks as the cause.
    if load.stalled > 0.5 {
        report.findings.push(stalled_standby(database));
        return report;
    }
    let finding = bottleneck(&load).map(|[why, fix]| Finding {
        severity: Severity::Note,
        code: "near-the-limit",
        subject: database.database.clone(),
        location: Location::default(),
        seen: describe(&load),
        why: why.to_owned(),
        fix: fix.to_owned(),
    });
    report.findings.extend(finding);
    report
}

fn stalled_standby(database: &DatabaseFacts) -> Finding {
    Finding {
        severity: Severity::Warning,
        code: "standby-does-not-answer",
        subject: database.database.clone(),
        location: Location::default(),
        seen: "A COMMIT has waited for a synchronous standby for more than two seconds.".to_owned(),
        why: "No message is acknowledged before the standby has it. Messages are retried and use up their receives.".to_owned(),
        fix: "SELECT application_name, state, sync_state, flush_lag FROM pg_stat_replication;   -- which standbys are there\n\
              -- Pause the consumer, and bring the standby back. Do not cancel or end the sessions that wait:\n\
              -- that undoes nothing, and shows others work that a failover would lose."
            .to_owned(),
    }
}

/// Returns the explanation and the fix for the database's bottleneck, if it has one.
fn bottleneck(load: &Load) -> Option<[&'static str; 2]> {
    let active = load.running + load.flushing + load.reading + load.locked;
    let waits = [
        (load.locked, LOCK_BOUND),
        (load.reading, READ_BOUND),
        (load.flushing, FLUSH_BOUND),
    ];
    let is_dominant =
        |(sessions, _): &(f64, _)| *sessions >= WAITING_SESSIONS_THRESHOLD.max(active / 2.0);
    let wait = waits.into_iter().find(is_dominant).map(|(_, texts)| texts);
    wait.or((load.without_core >= CPU_WAIT_THRESHOLD).then_some(CPU_BOUND))
}

fn describe(load: &Load) -> String {
    let sessions = format!(
        "On average over a half-second sample, {:.1} sessions ran, {:.1} waited for a flush, {:.1} for a read and {:.1} for a lock.",
        load.running, load.flushing, load.reading, load.locked
    );
    match load.without_core >= CPU_WAIT_THRESHOLD {
        true => format!(
            "{sessions} A test query waited for a core for {:.0} % of its time.",
            load.without_core * 100.0
        ),
        false => sessions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_what_most_sessions_wait_for_or_else_the_cores() {
        let cases = [
            // A large server with free cores.
            ([30.0, 5.0, 0.0, 0.0, 0.02], None),
            ([0.2, 3.0, 0.0, 0.0, 0.0], None),
            ([6.0, 4.0, 0.0, 0.0, 0.6], Some(CPU_BOUND)),
            ([1.0, 9.0, 0.0, 1.0, 0.0], Some(FLUSH_BOUND)),
            ([1.0, 0.0, 5.0, 0.0, 0.0], Some(READ_BOUND)),
            ([2.0, 1.0, 0.0, 12.0, 0.3], Some(LOCK_BOUND)),
        ];
        for (figures, expected) in cases {
            let mut load = Load::default();
            [
                load.running,
                load.flushing,
                load.reading,
                load.locked,
                load.without_core,
            ] = figures;
            assert_eq!(bottleneck(&load), expected, "{figures:?}");
        }
    }
}
