//! The report: all findings, together with what the doctor assumed or could not check.

use super::finding::{Finding, Severity};
use crate::doctor::model::deployment::Deployment;
use serde::Serialize;
use std::collections::{BTreeSet, HashMap};

#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    /// The findings. After [`Self::finalize`], the most serious come first.
    pub(crate) findings: Vec<Finding>,
    /// One short line for each thing that could not be checked, with a hint on how to check it.
    pub(crate) not_checked: Vec<String>,
    /// The assumptions that the findings are based on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) assumed: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) accepted: Vec<Accepted>,
    /// The names of the queues and dead-letter queues whose settings could not be read. Each also
    /// has a line in `not_checked`.
    #[serde(skip)]
    pub(crate) unreadable_queues: Vec<String>,
    /// Errors from failed requests, which make the command fail. Each also has a line in
    /// `not_checked`. If a request for AWS settings was optional or lacked permission, its error
    /// appears only in `not_checked`.
    #[serde(skip)]
    pub(crate) failed_requests: Vec<String>,
}

/// A finding that the user has accepted, so it does not affect the exit code.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Accepted {
    #[serde(flatten)]
    finding: Finding,
    reason: String,
}

impl Report {
    /// Appends the findings and the `not_checked` lines of another report.
    pub(crate) fn add(&mut self, other: Self) {
        self.findings.extend(other.findings);
        self.not_checked.extend(other.not_checked);
    }

    /// Copies over the deployment's lists of unknown values, failed requests and unreadable queues.
    pub(super) fn add_unchecked(&mut self, deployment: &Deployment) {
        self.not_checked.extend_from_slice(&deployment.not_checked);
        self.failed_requests
            .extend_from_slice(&deployment.failed_requests);
        self.unreadable_queues
            .extend_from_slice(&deployment.unreadable_queues);
    }

    /// Separates the accepted findings, sorts the others by severity, and removes duplicates.
    ///
    /// A finding is accepted if its code is in `accepted_codes` or in its template's metadata. An
    /// accepted code that matches no finding is listed in `not_checked`. However, this method sees
    /// only the metadata of resources that have a finding, so it misses unused codes on other
    /// resources.
    pub(crate) fn finalize(&mut self, accepted_codes: &HashMap<String, String>) {
        let template_codes = self
            .findings
            .iter()
            .flat_map(|finding| finding.location.accepted_codes.keys());
        for code in BTreeSet::from_iter(template_codes.chain(accepted_codes.keys())) {
            if self.findings.iter().all(|finding| finding.code != code) {
                let line = format!("accept {code}: no finding has this code; correct or remove it");
                self.not_checked.push(line);
            }
        }
        for mut finding in std::mem::take(&mut self.findings) {
            let template_reason =
                std::mem::take(&mut finding.location.accepted_codes).remove(finding.code);
            match template_reason.or_else(|| accepted_codes.get(finding.code).cloned()) {
                Some(reason) => self.accepted.push(Accepted { finding, reason }),
                None => self.findings.push(finding),
            }
        }
        self.findings
            .sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        // Two mappings may read the same queue, and then produce the same finding.
        remove_duplicates(&mut self.findings);
        remove_duplicates(&mut self.accepted);
        remove_duplicates(&mut self.not_checked);
        remove_duplicates(&mut self.assumed);
        remove_duplicates(&mut self.unreadable_queues);
    }

    /// Returns the non-empty lists that are printed after the findings, each with its title.
    pub(crate) fn remarks(&self) -> Vec<(&str, Vec<String>)> {
        let line = |Accepted { finding, reason }: &_| {
            format!("{} {}: {reason}", finding.subject, finding.code)
        };
        let mut lists = vec![
            ("Accepted", self.accepted.iter().map(line).collect()),
            ("Assumed", self.assumed.clone()),
            ("Not checked", self.not_checked.clone()),
        ];
        lists.retain(|(_, lines)| !lines.is_empty());
        lists
    }

    pub(crate) fn has_warnings_or_errors(&self) -> bool {
        let mut severities = self.findings.iter().map(|finding| finding.severity);
        severities.any(|severity| severity > Severity::Note)
    }
}

/// Keeps only the first occurrence of each item.
fn remove_duplicates<T: PartialEq>(list: &mut Vec<T>) {
    for item in std::mem::take(list) {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
