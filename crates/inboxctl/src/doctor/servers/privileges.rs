//! Reports the database roles that lack privileges on the inbox's tables.

use crate::doctor::finding::{Finding, Location, Severity};
use lambda_inbox_functions::examine::{DatabaseFacts, MissingPrivileges};

/// The value of [`MissingPrivileges::duty`] that identifies a consumer's database role.
const CONSUMER_DUTY: &str = "consumer";

/// Reports each role that lacks privileges. `is_local` means that this process connected to the
/// database directly, rather than through the operate function.
pub(super) fn check(database: &DatabaseFacts, is_local: bool) -> impl Iterator<Item = Finding> {
    // The connected role is always checked for the operate function's privileges. Ignore that
    // result for a local connection, which may use a different role than the function does.
    let is_relevant = move |lacking: &&MissingPrivileges| {
        !is_local || lacking.duty == CONSUMER_DUTY || lacking.role != database.role
    };
    database
        .lacking
        .iter()
        .filter(is_relevant)
        .map(missing_grants)
}

/// Reports a role that does not exist or lacks privileges. This is only a note if all missing
/// privileges are on `inbox_parked`, which SQS consumers do not use.
fn missing_grants(lacking: &MissingPrivileges) -> Finding {
    let role = &lacking.role;
    let grants = &lacking.grants;
    let exists = lacking.exists;
    let seen = match exists {
        true => format!("The role lacks {}.", grants.join(", ")),
        false => "There is no such role.".to_owned(),
    };
    let fixes = grants
        .iter()
        .map(|grant| format!("GRANT {grant} TO \"{role}\";"));
    let is_enough_for_sqs = exists && grants.iter().all(|grant| grant.ends_with(".inbox_parked"));
    Finding {
        severity: match is_enough_for_sqs {
            true => Severity::Note,
            false => Severity::Error,
        },
        code: "grants-missing",
        subject: role.clone(),
        location: Location::default(),
        seen,
        why: match lacking.duty.as_str() {
            _ if is_enough_for_sqs => "SQS does not need this. Kinesis, DynamoDB, Kafka and Amazon MQ do not work without it.",
            CONSUMER_DUTY => "The consumer cannot process anything. Its messages are retried until they reach the DLQ.",
            _ => "The prune, the outbox relay or inboxctl commands can fail.",
        }
        .to_owned(),
        fix: match exists {
            true => fixes.collect::<Vec<_>>().join("\n"),
            false => format!("CREATE ROLE \"{role}\" LOGIN;   -- then run the migrate function, which grants its privileges"),
        },
    }
}
