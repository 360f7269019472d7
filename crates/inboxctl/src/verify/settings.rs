//! The doctor's findings become checks.

use super::report::{Problem, Report};
use super::target::Target;
use crate::call::Common;
use crate::doctor::Doctor;
use crate::doctor::finding::Severity;

pub(super) async fn check(report: &mut Report, doctor: &Doctor, target: &Target, common: &Common) {
    // This does not depend on the doctor's rights, and cannot be accepted.
    report.add("mapping", target.reads_failures());
    let (found, checked) = match doctor.report(common).await {
        Ok(done) => done,
        Err(error) => {
            report.add("doctor", Err(error.into()));
            return;
        }
    };
    if !found.is_bad() {
        let accepted = match found.accepted.len() {
            0 => String::new(),
            count => format!(" Accepted findings: {count}."),
        };
        report.add(
            "doctor",
            Ok(format!(
                "Nothing is wrong in what it could check: {}.{accepted}",
                checked.join(", ")
            )),
        );
    }
    for it in found
        .findings
        .into_iter()
        .filter(|it| it.severity > Severity::Note)
    {
        let seen = format!("{} ({}): {} {}", it.subject, it.code, it.seen, it.why);
        report.add("doctor", Err(Problem::failed(seen, it.fix)));
    }
    for line in found.not_checked {
        report.add("doctor", Err(Problem::NotChecked(line)));
    }
    if common.function.is_none() && !target.is_on_dynamodb {
        let why = "The database's own settings. To check them, run `inboxctl doctor` with DATABASE_URL, or name the function operate with --function.";
        report.add("doctor", Err(Problem::not_checked(why)));
    }
}
