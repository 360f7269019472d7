//! Prints a report as human-readable text.

use crate::doctor::finding::{Finding, Severity};
use crate::doctor::report::Report;
use crate::print::{escape_for_terminal, pluralize};
use clap::builder::styling::{AnsiColor, Style};

const DIM: Style = Style::new().dimmed();
const BOLD: Style = Style::new().bold();

/// Prints the findings, then what was accepted, assumed or not checked, and finally a summary.
/// Colours are used only on a terminal, and only if `NO_COLOR` is not set.
pub(crate) fn report(report: &Report, checked: &[String]) {
    for finding in &report.findings {
        print_finding(finding);
    }
    for (title, lines) in report.remarks() {
        anstream::println!("{DIM}{title}:{DIM:#}");
        for line in lines {
            anstream::println!("{DIM}  {}{DIM:#}", escape_for_ci(&line));
        }
        anstream::println!();
    }
    anstream::println!("{}", summary(report, checked));
}

fn print_finding(finding: &Finding) {
    let (label, colour) = match finding.severity {
        Severity::Error => ("error", AnsiColor::Red),
        Severity::Warning => ("warning", AnsiColor::Yellow),
        Severity::Note => ("note", AnsiColor::Cyan),
    };
    let style = colour.on_default().bold();
    let subject = escape_for_ci(&finding.subject);
    let code = finding.code;
    anstream::println!("{style}{label}{style:#} {BOLD}{subject}{BOLD:#} {DIM}{code}{DIM:#}");
    if let (Some(file), Some(line)) = (&finding.location.file, finding.location.line) {
        anstream::println!("  {DIM}{}:{line}{DIM:#}", escape_for_ci(file));
    }
    anstream::println!(
        "  {}\n  {}\n",
        escape_for_ci(&finding.seen),
        escape_for_ci(&finding.why)
    );
    for line in finding.fix.lines() {
        anstream::println!("    {}", escape_for_ci(line));
    }
    anstream::println!();
}

/// Escapes text from a template so that it stays on one line and cannot act as a CI command. CI
/// runners interpret `::` at the start of a line, and `##[` or `##vso[` anywhere, as a command.
pub(crate) fn escape_for_ci(text: &str) -> String {
    let mut text = escape_for_terminal(text);
    if text.trim_start().starts_with("::") {
        text = text.replacen("::", r"\::", 1);
    }
    text.replace("##[", r"##\[").replace("##vso[", r"##vso\[")
}

/// Returns the report's last line, which counts the findings or says what was checked.
fn summary(report: &Report, checked: &[String]) -> String {
    let labels = [
        (Severity::Error, "error"),
        (Severity::Warning, "warning"),
        (Severity::Note, "note"),
    ];
    let counts = labels.into_iter().filter_map(|(severity, label)| {
        let found = report
            .findings
            .iter()
            .filter(|finding| finding.severity == severity);
        let count = found.count() as u64;
        (count > 0).then(|| pluralize(count, label))
    });
    let counts = counts.collect::<Vec<_>>().join(", ");
    let not_checked = match report.not_checked.len() as u64 {
        0 => String::new(),
        count => format!("{} could not be checked. ", pluralize(count, "item")),
    };
    match counts.is_empty() {
        false => format!("{counts}."),
        true if checked.is_empty() => "No queue was checked.".to_owned(),
        true if !report.accepted.is_empty() => "All findings are accepted.".to_owned(),
        true => format!("{not_checked}No problems found in {}.", checked.join(", ")),
    }
}
