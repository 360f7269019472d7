//! Report formats that GitHub displays as annotations on a pull request. Accepted findings are not
//! annotated, because GitHub would show them as open.

use crate::doctor::finding::{Finding, Severity};
use crate::doctor::report::Report;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The characters of a file's path that are percent-encoded in its URI.
const ENCODED_IN_URI: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'.')
    .remove(b'-')
    .remove(b'_');

/// Converts a report to SARIF.
///
/// Source: OASIS, "Static Analysis Results Interchange Format (SARIF) Version 2.1.0".
pub(crate) fn sarif(report: &Report) -> Value {
    let codes: BTreeSet<&str> = report.findings.iter().map(|finding| finding.code).collect();
    let rule = |code| json!({"id": code, "shortDescription": {"text": code}});
    let note = |text: String| json!({"level": "note", "message": sarif_message(&text)});
    json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": {"driver": {
                "name": "inboxctl doctor",
                "version": env!("CARGO_PKG_VERSION"),
                "rules": Value::from_iter(codes.iter().map(rule)),
            }},
            "invocations": [{
                "executionSuccessful": report.failed_requests.is_empty(),
                "toolExecutionNotifications": Value::from_iter(remarks(report).map(note)),
            }],
            "results": Value::from_iter(report.findings.iter().map(sarif_result)),
        }],
    })
}

fn sarif_result(finding: &Finding) -> Value {
    let locations = finding.location.file.iter().map(|file| {
        let uri = utf8_percent_encode(file, ENCODED_IN_URI).to_string();
        json!({"physicalLocation": {
            "artifactLocation": {"uri": uri},
            "region": {"startLine": finding.location.line},
        }})
    });
    json!({
        "ruleId": finding.code,
        "level": finding.severity,
        "message": sarif_message(&message(finding)),
        "locations": Value::from_iter(locations),
    })
}

/// Creates a SARIF message that shows `text` literally. Without escaping, `{0}` would be a
/// placeholder and `[a](b)` a link (sections 3.11.5 and 3.11.6).
fn sarif_message(text: &str) -> Value {
    let text = text.replace('{', "{{").replace('}', "}}");
    json!({"text": text.replace('\\', r"\\").replace('[', r"\[").replace(']', r"\]")})
}

/// Prints a report as GitHub Actions workflow commands.
///
/// Source: GitHub Docs, "Workflow commands for GitHub Actions".
pub(crate) fn print_workflow_commands(report: &Report) {
    // GitHub decodes only these escapes, so other characters must stay as they are.
    let one_line = |text: &str| {
        text.replace('%', "%25")
            .replace('\r', "%0D")
            .replace('\n', "%0A")
    };
    for finding in &report.findings {
        let level = match finding.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Note => "notice",
        };
        print!("::{level} ");
        if let (Some(file), Some(line)) = (&finding.location.file, finding.location.line) {
            let file = one_line(file).replace(':', "%3A").replace(',', "%2C");
            print!("file={file},line={line},");
        }
        println!("title={}::{}", finding.code, one_line(&message(finding)));
    }
    for remark in remarks(report) {
        println!("::notice::{}", one_line(&remark));
    }
}

fn message(finding: &Finding) -> String {
    format!(
        "{}: {} {}\n\n{}",
        finding.subject, finding.seen, finding.why, finding.fix
    )
}

fn remarks(report: &Report) -> impl Iterator<Item = String> {
    let remarks = report.remarks().into_iter();
    remarks.map(|(title, lines)| format!("{title}:\n{}", lines.join("\n")))
}
