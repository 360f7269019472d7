//! Checks for handlers that may run at a weaker isolation level than the database's default.

use crate::doctor::finding::{Finding, Location, Severity};
use lambda_inbox_functions::examine::{DatabaseFacts, IsolationDefaults, RoleIsolation};

pub(super) fn check(database: &DatabaseFacts) -> Vec<Finding> {
    let Some(defaults) = &database.isolation else {
        return Vec::new();
    };
    defaults
        .roles
        .iter()
        .filter(|role| strictness(&role.level) < strictness(&defaults.database))
        .map(|role| weaker_role(role, defaults, &database.database))
        .collect()
}

/// Postgres treats READ UNCOMMITTED as READ COMMITTED.
fn strictness(level: &str) -> u8 {
    match level {
        "serializable" => 2,
        "repeatable read" => 1,
        _ => 0,
    }
}

fn weaker_role(role: &RoleIsolation, defaults: &IsolationDefaults, database: &str) -> Finding {
    let quote = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let place = match role.is_in_database {
        true => format!(" IN DATABASE {}", quote(database)),
        false => String::new(),
    };
    Finding {
        severity: Severity::Warning,
        code: "role-isolation-weaker",
        subject: role.role.clone(),
        location: Location::default(),
        seen: format!(
            "The role's default isolation level is {}, but that of the database {database} is {}.",
            role.level, defaults.database
        ),
        why: "Handlers run at the weaker level, so code that relies on the database's default can \
              lose updates."
            .to_owned(),
        fix: format!(
            "-- First upgrade all functions that use this role to this release. A handler that takes a\n\
             -- lock and then reads can fail at the stricter level, so set its inbox to read committed.\n\
             ALTER ROLE {}{place} RESET default_transaction_isolation;\n\
             -- Open sessions keep the old level, so terminate them: see docs/upgrading-older-releases.md.",
            quote(&role.role)
        ),
    }
}
