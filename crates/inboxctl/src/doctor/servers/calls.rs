//! Reports the calls of `once` whose outcome is unknown.

use crate::call::Common;
use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::report::Report;
use crate::print::format_count;
use crate::unknown_calls::count;
use lambda_inbox_functions::examine::DatabaseFacts;
use lambda_inbox_functions::inspect::Count;

pub(super) async fn check(common: &Common, database: &DatabaseFacts) -> Report {
    let mut report = Report::default();
    match count(common, None).await {
        Ok(Count::Exactly(0)) => {}
        Ok(count) => report.findings.push(Finding {
            // A warning would fail the pipeline that deploys the fix.
            severity: Severity::Note,
            code: "calls-unknown",
            subject: database.database.clone(),
            location: Location::default(),
            seen: format!("Calls with an unknown outcome: {}.", format_count(count)),
            why: "Unless a call has a check, its message fails until you resolve it.".to_owned(),
            fix: "inboxctl calls   # lists them, and shows how to resolve them".to_owned(),
        }),
        Err(_) => {
            let line =
                "calls with an unknown outcome: inboxctl calls shows why they cannot be read";
            report.not_checked.push(line.to_owned());
        }
    }
    report
}
