//! Prints the result of a redrive, and decides whether the command has failed.

use crate::call::Common;
use crate::print::{escape_for_terminal, format_time};
use lambda_inbox_functions::redrive::{Cause, CauseKind, Redrive, Redriven};
use std::cmp::Reverse;
use std::collections::BTreeMap;

// These limits keep the text on one screen. The JSON is complete.
const ERRORS_MAX: usize = 4;
const NAMES_MAX: usize = 3;
const COUNTS_MAX: usize = 5;

/// The scope of the default key, which says nothing about who is affected.
const DEFAULT_SCOPE: &str = "sqs";

/// What a dry run says about the FIFO groups that it lists.
pub(crate) const OVERTAKEN: &str = "Later messages of these FIFO groups may have run already, and redriven messages run after them.";

/// Returns whether a request failed, or messages that the command selects may have been missed.
pub(crate) fn has_failed(command: &Redrive, report: &Redriven) -> bool {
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

pub(super) fn print_text(common: &Common, report: &Redriven, can_read_keys: bool) {
    print_causes(common, &report.causes, COUNTS_MAX);
    if report.causes.iter().any(|cause| !cause.groups.is_empty()) {
        println!("{OVERTAKEN}");
    }
    if !report.causes.is_empty() {
        print!("\n");
    }
    let (sent_label, deleted_label) = match report.dry_run {
        true => ("would be redriven", "would be deleted as duplicates"),
        false => ("redriven", "were deleted as duplicates"),
    };
    // The real run also reaches the messages that a dry run could not read.
    let is_partial = report.dry_run && (report.unseen > 0 || !report.finished);
    let print_count = |count: u64, label: &str| match is_partial {
        true => println!("at least {count} {label}"),
        false => println!("{count:>6} {label}"),
    };
    print_count(report.sent, sent_label);
    if can_read_keys {
        print_count(report.booked, deleted_label);
    }
    print_count(report.left, "stay in the dead-letter queue");
    print_reasons_to_stay(&report.reasons);
    if report.unseen > 0 && !report.finished {
        println!(
            "{:>6} more could not be read: they are in flight in another run, or SQS's count is \
             out of date. Try again in five minutes, or in 20 if a dry run was killed.",
            report.unseen
        );
    } else if report.unseen > 0 && !report.dry_run {
        println!(
            "{:>6} could not be read: SQS returns only the first ten messages in a message group \
             until those are deleted",
            report.unseen
        );
    }
    if let Some(error) = &report.error {
        println!(
            "The redrive did not complete: {}",
            escape_for_terminal(error)
        );
    }
    if !report.finished {
        println!("Not all messages were read. Run the command again.");
    }
}

/// Prints each cause with up to `counts_max` of its scopes and groups.
pub(crate) fn print_causes(common: &Common, causes: &[Cause], counts_max: usize) {
    let print = |cause| print_cause(common, cause, counts_max);
    let (errors, others) =
        causes.split_at(causes.partition_point(|cause| cause.kind == CauseKind::Failed));
    let (common, rare) = errors.split_at(errors.len().min(ERRORS_MAX));
    common.iter().for_each(print);
    if !rare.is_empty() {
        let count: u64 = rare.iter().map(|cause| cause.count).sum();
        println!(
            "{count:>6} failed for other reasons, of which --json lists all {}",
            rare.len()
        );
        let mut groups = BTreeMap::new();
        for (group, count) in rare.iter().flat_map(|cause| &cause.groups) {
            *groups.entry(group.clone()).or_default() += count;
        }
        print_counts("groups", &groups, counts_max);
    }
    others.iter().for_each(print);
}

/// Prints one cause with up to `counts_max` of its scopes and groups.
pub(crate) fn print_cause(common: &Common, cause: &Cause, counts_max: usize) {
    let reason = common.with_function(&cause.reason);
    let title = match cause.kind == CauseKind::Failed {
        true => format!("{}: {reason}", cause.outcome.as_deref().unwrap_or("failed")),
        false => reason,
    };
    println!("{:>6} {}", cause.count, escape_for_terminal(&title));
    print_counts("consumers", &cause.consumers, counts_max);
    if cause.scopes.keys().any(|scope| scope != DEFAULT_SCOPE) {
        print_counts("scopes", &cause.scopes, counts_max);
    }
    print_counts("groups", &cause.groups, counts_max);
    if let Some(last) = cause.last_at.as_deref().map(format_time) {
        print_detail(&match &cause.first_at {
            Some(first) => format!("from {} to {last}", format_time(first)),
            None => format!("last failure at {last}"),
        });
    }
    let example = match (&cause.example_key, cause.message_ids.first()) {
        (Some(key), Some(id)) if key != id => format!("example: {key} (MessageId {id})"),
        (_, Some(id)) => format!("example: {id}"),
        (_, None) => return,
    };
    match &cause.example_error {
        Some(error) if cause.kind == CauseKind::Failed && *error != cause.reason => {
            print_detail(&format!("{example}: {}", common.with_function(error)));
        }
        _ => print_detail(&example),
    }
}

/// Prints the names with the most messages, if there are any.
fn print_counts(label: &str, counts: &BTreeMap<String, u64>, shown: usize) {
    if counts.is_empty() {
        return;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(**count));
    let names = counts
        .iter()
        .map(|(name, count)| format!("{name} ({count})"));
    let names = abbreviate(names.collect(), shown);
    print_detail(&format!("{label}: {names}"));
}

fn print_reasons_to_stay(reasons: &BTreeMap<String, String>) {
    let mut ids_by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (id, reason) in reasons {
        ids_by_reason.entry(reason).or_default().push(id.clone());
    }
    for (reason, ids) in ids_by_reason {
        print_detail(&format!("{}: {reason}", abbreviate(ids, NAMES_MAX)));
    }
}

fn print_detail(text: &str) {
    println!("       {}", escape_for_terminal(text));
}

/// Joins the first `shown` names, and counts the others.
pub(crate) fn abbreviate(names: Vec<String>, shown: usize) -> String {
    match names.len().saturating_sub(shown) {
        0 => names.join(", "),
        others => format!("{} and {others} more", names[..shown].join(", ")),
    }
}
