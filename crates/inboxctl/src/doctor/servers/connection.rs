//! Checks the connection to Postgres, and how many more connections the server accepts.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::rules::WHY_UNDECLARED_POOLER;
use lambda_inbox_functions::examine::{ConnectionFacts, DatabaseFacts, Facts};

/// Returns the maximum number of concurrent client connections, excluding reserved ones.
pub(crate) fn connections_max(facts: &Facts) -> Option<u64> {
    let connections = facts.database.connections;
    (connections.max - connections.reserved).try_into().ok()
}

pub(super) fn unverified_tls(way: &ConnectionFacts, database: &DatabaseFacts) -> Option<Finding> {
    let mode = way.weak_tls.as_ref()?;
    Some(Finding {
        severity: Severity::Warning,
        code: "tls-not-verified",
        subject: database.database.clone(),
        location: Location::default(),
        seen: format!("The TLS mode is {mode}."),
        why: "Another server can impersonate the database, read messages and passwords, and acknowledge what it never stored."
            .to_owned(),
        fix: "LAMBDA_INBOX_DB_TLS=verify-full".to_owned(),
    })
}

pub(super) fn undeclared_pooler(
    way: &ConnectionFacts,
    database: &DatabaseFacts,
) -> Option<Finding> {
    way.has_undeclared_pooler.then(|| Finding {
        severity: Severity::Warning,
        code: "pooler-not-declared",
        subject: database.database.clone(),
        location: Location::default(),
        seen: "There is a pooler, such as RDS Proxy or PgBouncer, in front of the database, and LAMBDA_INBOX_DB_POOLED is off."
            .to_owned(),
        why: WHY_UNDECLARED_POOLER.to_owned(),
        fix: "LAMBDA_INBOX_DB_POOLED=on\n\
              # If the pooler is in session mode, set LAMBDA_INBOX_DB_POOLED=session instead, which also lets inboxctl use it."
            .to_owned(),
    })
}

/// Reports that at least 90% of the available connections are in use.
pub(super) fn connections_exhausted(database: &DatabaseFacts) -> Option<Finding> {
    let connections = database.connections;
    let max = connections.max - connections.reserved;
    (connections.open * 10 >= max * 9).then(|| Finding {
        severity: Severity::Warning,
        code: "connections-used-up",
        subject: database.database.clone(),
        location: Location::default(),
        seen: format!("{} of {max} connections are open.", connections.open),
        why: "When no connections are left, consumers cannot connect, and their messages use up their receives.".to_owned(),
        fix: "SELECT usename, application_name, state, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3 ORDER BY 4 DESC;   -- who has them"
            .to_owned(),
    })
}
