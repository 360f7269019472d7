//! Checks for handler writes that commit on a different server than the message's key, and so may
//! not be atomic with it. That can happen with Citus workers, foreign tables and dblink.

use crate::doctor::finding::{Finding, Location, Severity};
use lambda_inbox_functions::examine::DatabaseFacts;

/// The maximum number of names in a finding. An imported schema can have thousands of foreign
/// tables.
const NAMES_MAX: usize = 5;

/// Reports a Citus database on which `citus_two_phase.sql` has not been fully applied.
pub(super) fn missing_citus_script(database: &DatabaseFacts) -> Option<Finding> {
    let gaps = database.citus_gaps.as_ref()?;
    let schema = &database.schema;
    Some(Finding {
        severity: Severity::Error,
        code: "citus-script-missing",
        subject: format!("schema {schema} of {}", database.database),
        location: Location::default(),
        seen: format!("The database has Citus, and citus_two_phase.sql is not in effect: {gaps}."),
        why: "A worker can commit a handler's writes before the coordinator commits the message's \
              key. After a crash, the message is processed twice."
            .to_owned(),
        fix: format!(
            "# On the coordinator, as the tables' owner\n\
             LAMBDA_INBOX_SCHEMA='{schema}' inboxctl migrate"
        ),
    })
}

pub(super) fn foreign_writes(database: &DatabaseFacts) -> Option<Finding> {
    let objects = &database.ways_to_other_servers;
    let mut names = objects.chunks(NAMES_MAX).next()?.join(", ");
    if objects.len() > NAMES_MAX {
        names += &format!(" and {} more", objects.len() - NAMES_MAX);
    }
    Some(Finding {
        severity: Severity::Warning,
        code: "foreign-writes-not-protected",
        subject: database.database.clone(),
        location: Location::default(),
        seen: format!("The database has {names}."),
        why: "If a handler or a trigger writes to another server, that write commits before the \
              message's key. After a crash in between, the write is repeated. Reading is safe."
            .to_owned(),
        fix: "Send such work through the outbox, to a consumer on the other database. If no \
              handler writes to another server, add\n\
              --accept 'foreign-writes-not-protected=Handlers only read there'"
            .to_owned(),
    })
}
