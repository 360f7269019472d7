//! Checks the deployment's settings by running `inboxctl doctor`, and adds its findings to the
//! report as checks.

use super::report::{Problem, Report};
use super::target::Target;
use super::{inboxes, name, probe, retention};
use crate::call::Common;
use crate::doctor::Doctor;
use crate::doctor::finding::{Finding, Severity};
use crate::doctor::rules::notifications;

/// The doctor's findings about alarms that may notify nobody. They are reported last, where users
/// are most likely to see them.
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
            let seen = describe(&finding);
            match finding.code {
                notifications::NO_SUBSCRIPTION => {
                    report.add("alarm", Err(Problem::failed(seen, finding.fix)));
                }
                _ => report.add_alarm_warning(seen, finding.fix),
            }
        }
    }
}

/// Adds the `mapping` and `doctor` checks to the report. Returns the findings about notifications,
/// which the caller adds at the end.
pub(super) async fn check(
    report: &mut Report,
    doctor: &Doctor,
    target: &Target,
    common: &Common,
) -> Notifications {
    // This check is separate from the doctor, so that it does not depend on the doctor's
    // permissions and cannot be overridden with `--accept`.
    report.add("mapping", target.check_report_batch_item_failures());
    let (mut doctor_report, checked) = match doctor.report(common).await {
        Ok(result) => result,
        Err(error) => {
            report.add("doctor", Err(error.into()));
            report.is_inconclusive = true;
            return Notifications::default();
        }
    };
    let findings = doctor_report
        .findings
        .extract_if(.., |finding| notifications::CODES.contains(&finding.code));
    let not_checked = doctor_report
        .not_checked
        .extract_if(.., |line| line.contains("the alarms"));
    let notifications = Notifications {
        findings: findings.collect(),
        not_checked: not_checked.collect(),
    };
    // An unreadable queue or a failed request could conceal message loss. For example, if the
    // dead-letter queue has been deleted, a message that keeps failing eventually expires.
    report.is_inconclusive |=
        !doctor_report.unreadable_queues.is_empty() || !doctor_report.failed_requests.is_empty();
    let (mut informational, problems): (Vec<_>, Vec<_>) = doctor_report
        .findings
        .into_iter()
        .partition(is_informational);
    // Collapse consecutive informational findings with the same code. For example, a deleted
    // function can leave a dozen alarms behind.
    informational.dedup_by_key(|finding| finding.code);
    if problems.is_empty() {
        let accepted = match doctor_report.accepted.len() {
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
    for finding in problems {
        let problem = Problem::failed(describe(&finding), finding.fix);
        report.add("doctor", Err(problem));
    }
    for finding in informational {
        report.add("doctor", Err(Problem::NotChecked(describe(&finding))));
    }
    // The doctor reports each `--accept` code that matched none of its findings. Drop those lines
    // for the codes that `verify` uses itself.
    let prefixes = [
        inboxes::CODE,
        name::SHARED_CODE,
        name::CHANGED_CODE,
        probe::REDELIVERY_CODE,
        retention::CODE,
    ]
    .map(|code| format!("accept {code}:"));
    let mut not_checked = doctor_report.not_checked;
    not_checked.retain(|line| !prefixes.iter().any(|prefix| line.starts_with(prefix)));
    for line in not_checked {
        report.add("doctor", Err(Problem::NotChecked(line)));
    }
    if common.function.is_none() && !target.is_on_dynamodb {
        let reason = "The database was not examined. Pass the lambda-inbox-operate function as --function, or run `inboxctl doctor` with DATABASE_URL.";
        report.add("doctor", Err(Problem::not_checked(reason)));
    }
    notifications
}

/// Returns whether a finding should be reported without failing the check. This covers notes, and
/// the warning that the schema is outdated but still supported.
fn is_informational(finding: &Finding) -> bool {
    finding.severity == Severity::Note
        || (finding.code == "migrations-missing" && finding.severity == Severity::Warning)
}

fn describe(finding: &Finding) -> String {
    let subject = &finding.subject;
    let code = finding.code;
    format!("{subject} ({code}): {} {}", finding.seen, finding.why)
}
