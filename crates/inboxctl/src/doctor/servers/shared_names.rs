//! Checks for consumer names that are used by more than one function.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::report::Report;
use lambda_inbox_functions::examine::DatabaseFacts;

const NOT_CHECKED: &str = "whether functions share a consumer name: migrate and upgrade lambda-inbox-operate, or grant EXECUTE on the function shared_names";

pub(super) fn check(database: &DatabaseFacts) -> Report {
    let mut report = Report::default();
    if database.shared_names.is_none() && !database.tables.is_empty() {
        report.not_checked.push(NOT_CHECKED.to_owned());
    }
    for (consumer, readers) in database.shared_names.iter().flatten() {
        report.findings.push(Finding {
            severity: Severity::Warning,
            code: "consumer-name-shared",
            subject: consumer.clone(),
            location: Location::default(),
            seen: format!("Several functions share this consumer name: {readers}."),
            why: "If two of them get the same event, the second skips it as a duplicate and never processes it.".to_owned(),
            // The `UPDATE`, which suppresses this finding, is commented out so that nobody runs it
            // by accident when pasting the fix.
            fix: format!(
                "-- Give each function a name of its own. A new name has no keys, so follow\n\
                 -- docs/guide/operating.md#two-functions-under-one-name. Only if they do the same work:\n\
                 -- UPDATE \"{}\".inbox_reader SET is_accepted = true WHERE consumer = '{consumer}';",
                database.schema
            ),
        });
    }
    report
}
