//! The doctor's findings become checks.

use super::report::{Problem, Report};
use super::target::Target;
use super::{inboxes, name, probe, retention};
use crate::call::Common;
use crate::doctor::Doctor;
use crate::doctor::finding::{Finding, Severity};
use crate::doctor::rules::notifications;

/// What the doctor says about alarms that can reach nobody. It is reported last, where people look.
#[derive(Default)]
pub(super) struct Notifications {
    findings: Vec<Finding>,
    not_checked: Vec<String>,
}

impl Notifications {
    pub(super) fn add_to(self, report: &mut Report) {
        for line in self.not_checked {
            report.add("doctor", Err(Problem::NotChecked(line)));
        }
        for finding in self.findings {
            report.warn_of_alarms(describe(&finding), finding.fix);
        }
    }
}

pub(super) async fn check(
    report: &mut Report,
    doctor: &Doctor,
    target: &Target,
    common: &Common,
) -> Notifications {
    // This does not depend on the doctor's permissions, and cannot be accepted.
    report.add("mapping", target.reads_failures());
    let (mut found, checked) = match doctor.report(common).await {
        Ok(done) => done,
        Err(error) => {
            report.add("doctor", Err(error.into()));
            report.is_inconclusive = true;
            return Notifications::default();
        }
    };
    let findings = found
        .findings
        .extract_if(.., |finding| notifications::CODES.contains(&finding.code));
    let not_checked = found
        .not_checked
        .extract_if(.., |line| line.contains("the alarms"));
    let notifications = Notifications {
        findings: findings.collect(),
        not_checked: not_checked.collect(),
    };
    // For example, if the dead-letter queue is gone, a message that keeps failing expires and is lost.
    report.is_inconclusive |= !found.unread_queues.is_empty() || !found.failed_requests.is_empty();
    let (mut remarks, faults): (Vec<_>, Vec<_>) = found.findings.into_iter().partition(is_remark);
    // For example, a deleted function can leave a dozen alarms behind.
    remarks.dedup_by_key(|finding| finding.code);
    if faults.is_empty() {
        let accepted = match found.accepted.len() {
            0 => String::new(),
            count => format!(" Accepted findings: {count}."),
        };
        report.add(
            "doctor",
            Ok(format!(
                "No errors or warnings. Checked: {}.{accepted}",
                checked.join(", ")
            )),
        );
    }
    for finding in faults {
        let problem = Problem::failed(describe(&finding), finding.fix);
        report.add("doctor", Err(problem));
    }
    for finding in remarks {
        report.add("doctor", Err(Problem::NotChecked(describe(&finding))));
    }
    // The doctor does not know that `verify` has findings with these codes too.
    let accepts = [
        inboxes::CODE,
        name::SHARED,
        name::CHANGED,
        probe::REDELIVERY_CODE,
        retention::CODE,
    ]
    .map(|code| format!("accept {code}:"));
    let mut not_checked = found.not_checked;
    not_checked.retain(|line| !accepts.iter().any(|accept| line.starts_with(accept)));
    for line in not_checked {
        report.add("doctor", Err(Problem::NotChecked(line)));
    }
    if common.function.is_none() && !target.is_on_dynamodb {
        let why = "The database was not examined. Pass the lambda-inbox-operate function as --function, or run `inboxctl doctor` with DATABASE_URL.";
        report.add("doctor", Err(Problem::not_checked(why)));
    }
    notifications
}

/// Notes do not fail the check. Nor does the warning about old tables that this release supports.
fn is_remark(finding: &Finding) -> bool {
    finding.severity == Severity::Note
        || (finding.code == "migrations-missing" && finding.severity == Severity::Warning)
}

fn describe(finding: &Finding) -> String {
    let (subject, code) = (&finding.subject, finding.code);
    format!("{subject} ({code}): {} {}", finding.seen, finding.why)
}
