//! Prints the result of a redrive, and decides whether the command has failed.

use crate::print;
use lambda_inbox_functions::{Redrive, RedriveDetails, Redriven};
use serde::Serialize;
use std::collections::BTreeMap;

/// The output of `--json`. It always includes `reasons` and `error`, whereas [`Redriven`] omits
/// them if they are empty.
#[derive(Serialize)]
struct JsonReport {
    reasons: BTreeMap<String, String>,
    error: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    would_delete: Vec<String>,
    #[serde(flatten)]
    report: Redriven,
}

/// Returns whether a request failed, or messages that the command selects may have been missed.
pub(super) fn has_failed(command: &Redrive, report: &Redriven) -> bool {
    if report.error.is_some() || command.dry_run {
        return report.error.is_some();
    }
    let held_back = report
        .reasons
        .keys()
        .filter(|id| !command.skip.contains(*id));
    let held_back = held_back.count() as u64;
    if let Some(only) = &command.only
        && report.sent + report.booked + held_back >= only.difference(&command.skip).count() as u64
    {
        return false;
    }
    // On a FIFO queue, the unread messages behind one that is held back would have stayed too.
    if report.unseen == 0 || (report.finished && held_back > 0) {
        return !report.finished;
    }
    // The unread messages may be the ones to skip, which an operator has hidden by inspecting them.
    let skipped = report.left.saturating_sub(held_back);
    skipped + report.unseen > command.skip.len() as u64
}

pub(super) fn print_json(mut report: Redriven, details: RedriveDetails) -> serde_json::Result<()> {
    print::json(&JsonReport {
        reasons: std::mem::take(&mut report.reasons),
        error: report.error.take(),
        would_delete: details.would_delete,
        report,
    })
}

pub(super) fn print_text(report: &Redriven, details: &RedriveDetails, can_read_keys: bool) {
    let (sent_label, deleted_label) = match report.dry_run {
        true => (
            "would be redriven",
            "would be deleted, because they were already processed",
        ),
        false => (
            "redriven",
            "were deleted, because they were already processed",
        ),
    };
    println!("{:>6} {sent_label}", report.sent);
    for id in &report.would_go_back {
        println!("       {id}");
    }
    if can_read_keys {
        println!("{:>6} {deleted_label}", report.booked);
    }
    for id in &details.would_delete {
        println!("       {id}");
    }
    println!("{:>6} stay in the dead-letter queue", report.left);
    if !report.would_go_back.is_empty() {
        println!(
            "The consumer's log shows why each message failed; with the failure log, `inboxctl explain` does too."
        );
    }
    if report.unseen > 0 && !report.finished {
        println!(
            "{:>6} more could not be read: they are in flight in another run, or SQS's count is \
             out of date. Try again in five minutes.",
            report.unseen
        );
    } else if report.unseen > 0 {
        println!(
            "{:>6} could not be read: SQS returns only the first ten messages in a message group \
             until those are deleted",
            report.unseen
        );
    }
    for (id, reason) in &report.reasons {
        println!(
            "       {}",
            print::escape_for_terminal(&format!("{id}: {reason}"))
        );
    }
    if let Some(error) = &report.error {
        println!(
            "The redrive did not complete: {}",
            print::escape_for_terminal(error)
        );
    }
    if !report.finished {
        println!("Not all messages were read. Run the command again.");
    }
}
