//! The results of the checks. Each is printed as soon as it is known.

use crate::ask::ask;
use crate::call::{Error, FAILED};
use crate::doctor::FOUND;
use crate::doctor::print::inert;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use clap::builder::styling::AnsiColor;
use lambda_inbox_connect::chain;
use regex_lite::Regex;
use serde::Serialize;
use serde_json::json;
use std::collections::HashMap;
use std::process::ExitCode;

/// What a check has seen if it has passed, or why it has not.
pub(super) type Checked = Result<String, Problem>;

#[derive(Clone, Debug)]
pub(super) enum Problem {
    Failed { seen: String, fix: String },
    NotChecked(String),
}

impl Problem {
    pub(super) fn failed(seen: impl Into<String>, fix: impl Into<String>) -> Self {
        let (seen, fix) = (seen.into(), fix.into());
        Self::Failed { seen, fix }
    }

    pub(super) fn not_checked(why: impl Into<String>) -> Self {
        Self::NotChecked(why.into())
    }
}

/// Our own call has failed, which says nothing about the deployment.
impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Self::NotChecked(chain(&*error))
    }
}

/// Names the action of a call that has failed, because the user may lack the permission for it.
pub(super) fn of<E: ProvideErrorMetadata + std::error::Error + 'static>(
    action: &str,
) -> impl Fn(E) -> Error {
    move |error| {
        let said = error.message().map_or_else(|| chain(&error), str::to_owned);
        format!("{action} failed: {said}").into()
    }
}

/// Names the risk, also with `--yes`, and asks.
pub(super) fn agree(risk: &str, question: &str, is_yes_given: bool) -> Result<(), Problem> {
    eprintln!("\n{risk}\n");
    match ask(question, is_yes_given) {
        Ok(true) => Ok(()),
        Ok(false) | Err(_) => Err(Problem::not_checked(
            "Nothing was sent. Confirm in a terminal, or add --yes.",
        )),
    }
}

/// The order is from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Passed,
    NotChecked,
    /// Only for [`Report::warnings`], and never the status of a check.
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
    /// These count neither as checks nor for the exit code.
    warnings: Vec<Line>,
    /// Whether a check that did not run could hide lost messages, so that the result cannot be "Verified".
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

    /// Returns whether the check has passed.
    pub(super) fn add(&mut self, check: &'static str, checked: Checked) -> bool {
        let (status, seen, fix) = match checked {
            Ok(seen) => (Status::Passed, seen, String::new()),
            Err(Problem::Failed { seen, fix }) => (Status::Failed, seen, fix),
            Err(Problem::NotChecked(why)) => (Status::NotChecked, why, String::new()),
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

    pub(super) fn warn_of_alarms(&mut self, seen: String, fix: String) {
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

    /// Reports the `checks` that have not run, and names the first prerequisite that did not pass.
    pub(super) fn skip_remaining(&mut self, checks: &[&'static str], prerequisites: &[&str]) {
        let statuses = self.statuses();
        let has_not_passed = |check: &&&str| statuses.get(**check) != Some(&Status::Passed);
        let Some(cause) = prerequisites.iter().find(has_not_passed) else {
            return;
        };
        let why = format!("Skipped because the {cause} check failed or did not run.");
        for check in checks.iter().filter(|check| !statuses.contains_key(*check)) {
            self.add(check, Err(Problem::not_checked(&why)));
        }
    }

    /// A check may print several lines. Its status is the worst of them.
    fn statuses(&self) -> HashMap<&'static str, Status> {
        let mut statuses = HashMap::new();
        for line in &self.lines {
            let status = statuses.entry(line.check).or_insert(line.status);
            *status = line.status.max(*status);
        }
        statuses
    }

    pub(super) fn finish(self) -> Result<ExitCode, Error> {
        let statuses = self.statuses();
        let count = |wanted| {
            statuses
                .values()
                .filter(|status| **status == wanted)
                .count()
        };
        let [passed, failed, open] =
            [Status::Passed, Status::Failed, Status::NotChecked].map(count);
        let mut proofs = self
            .lines
            .iter()
            .filter(|line| ["queue", "duplicate"].contains(&line.check));
        let (status, word, code) = if failed > 0 {
            (Status::Failed, "Verification failed", FOUND)
        } else if !self.is_inconclusive && proofs.all(|line| line.status == Status::Passed) {
            (Status::Passed, "Verified", 0)
        } else {
            (Status::NotChecked, "Not verified", FAILED)
        };
        let mut summary =
            format!("\n{word}: {passed} passed, {failed} failed, {open} not checked.");
        if !self.warnings.is_empty() {
            summary += " Alarms may reach nobody: see the warnings above.";
        }
        if self.is_json {
            eprintln!("{summary}");
            let report = json!({ "inboxctl": env!("CARGO_PKG_VERSION"), "status": status, "checks": self.lines, "warnings": self.warnings });
            // An account's id can also be part of a name, or of an error's text. A UUID's end may look like one too.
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

/// The error of a user's function may quote its settings.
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
        let (word, colour) = match self.status {
            Status::Passed => ("passed", AnsiColor::Green),
            Status::Failed => ("FAILED", AnsiColor::Red),
            Status::NotChecked => ("not checked", AnsiColor::Yellow),
            Status::Warning => ("WARNING", AnsiColor::Yellow),
        };
        let style = colour.on_default();
        let mut text = format!(
            "{style}{word:12}{style:#} {:10} {}",
            self.check,
            inert(&self.seen)
        );
        for (number, line) in self.fix.lines().enumerate() {
            let label = if number == 0 { "fix:" } else { "" };
            text += &format!("\n{:12} {label:10} {}", "", inert(line));
        }
        text
    }
}
