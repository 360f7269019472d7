//! Collects the results of the checks, prints each as soon as it is known, and determines the exit
//! code.

use crate::call::{EXIT_FAILURE, Error};
use crate::doctor::EXIT_FINDINGS;
use crate::doctor::print::escape_for_ci;
use crate::prompt::ask;
use clap::builder::styling::AnsiColor;
use lambda_inbox_connect::chain;
use regex_lite::Regex;
use serde::Serialize;
use serde_json::json;
use std::collections::HashMap;
use std::process::ExitCode;

/// The result of a check. If it passed, the string describes what was observed.
pub(super) type CheckResult = Result<String, Problem>;

/// The reason why a check did not pass.
#[derive(Clone, Debug)]
pub(super) enum Problem {
    /// The check found a problem. `seen` describes it, and `fix` says how to correct it.
    Failed { seen: String, fix: String },
    /// The check could not run or was inconclusive, for this reason.
    NotChecked(String),
}

impl Problem {
    pub(super) fn failed(seen: impl Into<String>, fix: impl Into<String>) -> Self {
        let seen = seen.into();
        let fix = fix.into();
        Self::Failed { seen, fix }
    }

    pub(super) fn not_checked(reason: impl Into<String>) -> Self {
        Self::NotChecked(reason.into())
    }
}

/// An error in one of our own requests says nothing about the deployment, so it becomes "not
/// checked".
impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Self::NotChecked(chain(&*error))
    }
}

/// Prints the risk, even with `--yes`, and asks for confirmation.
pub(super) fn confirm_risk(risk: &str, question: &str, assume_yes: bool) -> Result<(), Problem> {
    eprintln!("\n{risk}\n");
    match ask(question, assume_yes) {
        Ok(true) => Ok(()),
        Ok(false) | Err(_) => Err(Problem::not_checked(
            "Nothing was sent. Confirm in a terminal, or add --yes.",
        )),
    }
}

/// The status of a line in the report, ordered from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Passed,
    NotChecked,
    /// Used only in [`Report::warnings`], and never as the status of a check.
    Warning,
    Failed,
}

#[derive(Serialize)]
struct Line {
    check: &'static str,
    status: Status,
    seen: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    fix: String,
}

pub(super) struct Report {
    is_json: bool,
    lines: Vec<Line>,
    /// Warnings about alarms, which do not count as checks and do not affect the exit code.
    warnings: Vec<Line>,
    /// Whether an essential check gave no result, such as one that could have revealed message
    /// loss. If so, the result cannot be "Verified".
    pub(super) is_inconclusive: bool,
}

impl Report {
    pub(super) fn new(is_json: bool) -> Self {
        Self {
            is_json,
            lines: Vec::new(),
            warnings: Vec::new(),
            is_inconclusive: false,
        }
    }

    /// Prints and records the result of a check, and returns whether it passed.
    pub(super) fn add(&mut self, check: &'static str, result: CheckResult) -> bool {
        let (status, seen, fix) = match result {
            Ok(seen) => (Status::Passed, seen, String::new()),
            Err(Problem::Failed { seen, fix }) => (Status::Failed, seen, fix),
            Err(Problem::NotChecked(reason)) => (Status::NotChecked, reason, String::new()),
        };
        let seen = without_passwords(&seen);
        let line = Line {
            check,
            status,
            seen,
            fix,
        };
        self.print(&line);
        self.lines.push(line);
        status == Status::Passed
    }

    pub(super) fn add_alarm_warning(&mut self, seen: String, fix: String) {
        let line = Line {
            check: "alarm",
            status: Status::Warning,
            seen,
            fix,
        };
        self.print(&line);
        self.warnings.push(line);
    }

    fn print(&self, line: &Line) {
        match self.is_json {
            true => anstream::eprintln!("{}", line.text()),
            false => anstream::println!("{}", line.text()),
        }
    }

    /// Reports each of the `checks` that has not run as skipped, and gives the first prerequisite
    /// that did not pass as the reason. Does nothing if all `prerequisites` passed.
    pub(super) fn skip_remaining(&mut self, checks: &[&'static str], prerequisites: &[&str]) {
        let statuses = self.statuses();
        let has_not_passed = |check: &&&str| statuses.get(**check) != Some(&Status::Passed);
        let Some(cause) = prerequisites.iter().find(has_not_passed) else {
            return;
        };
        let reason = format!("Skipped because the {cause} check failed or did not run.");
        for check in checks.iter().filter(|check| !statuses.contains_key(*check)) {
            self.add(check, Err(Problem::not_checked(&reason)));
        }
    }

    /// Returns the status of each check. If a check has several lines, the worst status counts.
    fn statuses(&self) -> HashMap<&'static str, Status> {
        let mut statuses = HashMap::new();
        for line in &self.lines {
            let status = statuses.entry(line.check).or_insert(line.status);
            *status = line.status.max(*status);
        }
        statuses
    }

    /// Prints the summary, and returns the exit code. The result is "Verified" only if no check
    /// failed, the report is not inconclusive, and the `queue` and `duplicate` checks passed.
    pub(super) fn finish(self) -> Result<ExitCode, Error> {
        let statuses = self.statuses();
        let count = |wanted| {
            statuses
                .values()
                .filter(|status| **status == wanted)
                .count()
        };
        let [passed, failed, unchecked] =
            [Status::Passed, Status::Failed, Status::NotChecked].map(count);
        let mut required = self
            .lines
            .iter()
            .filter(|line| ["queue", "duplicate"].contains(&line.check));
        let (status, status_label, code) = if failed > 0 {
            (Status::Failed, "Verification failed", EXIT_FINDINGS)
        } else if !self.is_inconclusive && required.all(|line| line.status == Status::Passed) {
            (Status::Passed, "Verified", 0)
        } else {
            (Status::NotChecked, "Not verified", EXIT_FAILURE)
        };
        let mut summary =
            format!("\n{status_label}: {passed} passed, {failed} failed, {unchecked} not checked.");
        if !self.warnings.is_empty() {
            summary += " Alarms may reach nobody: see the warnings above.";
        }
        if self.is_json {
            eprintln!("{summary}");
            let report = json!({ "inboxctl": env!("CARGO_PKG_VERSION"), "status": status, "checks": self.lines, "warnings": self.warnings });
            // Mask every run of 12 or more digits, because an account id can also be part of a name
            // or an error message. The last group of a UUID may be masked too.
            println!(
                "{}",
                Regex::new("[0-9]{12,}")?.replace_all(&format!("{report:#}"), "ACCOUNT")
            );
        } else {
            println!("{summary}");
        }
        Ok(code.into())
    }
}

/// Masks passwords, because the error message of a user's function may quote its settings.
fn without_passwords(text: &str) -> String {
    let pattern =
        Regex::new(r#"(?i)(://[^\s:/]*:)\S*(@)|(password\\*["']?\s*[=:]\s*)("[^"]*"|'[^']*'|\S+)"#);
    pattern.map_or_else(
        |_| String::new(),
        |regex| regex.replace_all(text, "${1}${3}***${2}").into_owned(),
    )
}

impl Line {
    fn text(&self) -> String {
        let (status_label, colour) = match self.status {
            Status::Passed => ("passed", AnsiColor::Green),
            Status::Failed => ("FAILED", AnsiColor::Red),
            Status::NotChecked => ("not checked", AnsiColor::Yellow),
            Status::Warning => ("WARNING", AnsiColor::Yellow),
        };
        let style = colour.on_default();
        let mut text = format!(
            "{style}{status_label:12}{style:#} {:10} {}",
            self.check,
            escape_for_ci(&self.seen)
        );
        for (number, line) in self.fix.lines().enumerate() {
            let label = if number == 0 { "fix:" } else { "" };
            text += &format!("\n{:12} {label:10} {}", "", escape_for_ci(line));
        }
        text
    }
}
