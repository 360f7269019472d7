//! Reports each verdict to the log and to the outcome hook.

use crate::key::lasting_id_time;
use crate::outcome::{Outcome, Report, Verdict, VerdictDetail};
use crate::process;
use crate::record::Record;
use crate::settings::Settings;
use lambda_inbox_store::Consumer;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Logs or prints a verdict, and calls the outcome hook. A panic in the hook is only logged.
pub(super) fn report_verdict(
    settings: &Settings,
    position: usize,
    record: &Record,
    verdict: &Verdict,
) {
    if process::is_event_file_mode() {
        print_verdict(record, verdict);
    } else {
        log_verdict(&settings.consumer, record, verdict);
    }
    if let Some(hook) = &settings.hook {
        let report = Report {
            consumer: settings.consumer.clone(),
            position,
            message_id: record.id().map(str::to_owned),
            key: record.entry.as_ref().map(|entry| entry.key.clone()),
            outcome: verdict.outcome,
            reason: verdict.reason.as_deref().map(str::to_owned),
        };
        if catch_unwind(AssertUnwindSafe(|| hook(&report))).is_err() {
            tracing::error!(consumer = %settings.consumer, "the outcome hook panicked");
        }
    }
}

/// Logs one line for a record, at a level that depends on how much attention it needs. The line
/// includes the key, because operators search for it, but never the rest of the body.
fn log_verdict(consumer: &Consumer, record: &Record, verdict: &Verdict) {
    let consumer = consumer.as_str();
    let outcome = verdict.outcome.as_str();
    let message_id = record.id().unwrap_or("(none)");
    let key = record.entry.as_ref().map(|entry| entry.key.id());
    let scope = record.entry.as_ref().map(|entry| entry.key.source());
    let reason = verdict.reason.as_deref().unwrap_or_default();
    let is_sqs = record.raw.is_from_sqs();
    let has_lasting_id = || {
        let entry = record.entry.as_ref();
        entry.is_some_and(|entry| lasting_id_time(&entry.key).is_some())
    };
    macro_rules! line {
        ($level:ident, $text:literal) => {
            tracing::$level!(consumer, message_id, key, scope, outcome, reason, $text)
        };
    }
    match (verdict.outcome, verdict.detail) {
        (_, VerdictDetail::HandlerBug) => line!(error, "the handler has a bug"),
        (_, VerdictDetail::Skipped) => line!(warn, "record skipped"),
        (Outcome::Processed | Outcome::Ignored, _) => line!(debug, "record done"),
        // With `OutboxIds::Lasting`, the function that published this message derived its id from
        // the key and body of the message that it was handling. A new event with the same key and
        // body gets the same id, and would be skipped here by mistake, so log a warning.
        (Outcome::Duplicate, _) if has_lasting_id() => line!(
            warn,
            "skipped an outbox message because its id was already processed. This is expected \
             after a retry or a restore. If the sender is a clone, or its producer reuses keys, \
             it may be a new event: see docs/guide/outbox.md#copies-and-restores"
        ),
        (Outcome::Duplicate, _) => line!(info, "duplicate skipped"),
        (Outcome::Busy | Outcome::NotStarted, _) if !is_sqs => line!(info, "record waits"),
        (_, _) if !is_sqs => line!(warn, "record failed"),
        (Outcome::Busy | Outcome::NotStarted, _) => line!(info, "record reported to SQS"),
        (Outcome::Failed | Outcome::Poison | Outcome::Unknown | Outcome::Mismatch, _) => {
            line!(warn, "record reported to SQS");
        }
    }
}

/// Prints one line for a record to standard output. This replaces the log line when a developer
/// runs the function locally with an event file.
fn print_verdict(record: &Record, verdict: &Verdict) {
    let id = escape_controls(record.id().unwrap_or("(none)"));
    let outcome = verdict.outcome.as_str();
    match (
        verdict.outcome,
        verdict.reason.as_deref().map(escape_controls),
    ) {
        (Outcome::Duplicate, _) => println!("{id}: duplicate skipped"),
        (Outcome::Mismatch, _) => println!(
            "{id}: mismatch: its key was already processed with another body; to send a new \
             message, change the messageId or your custom key"
        ),
        (_, Some(reason)) => println!("{id}: {outcome}: {reason}"),
        (_, None) => println!("{id}: {outcome}"),
    }
}

/// Escapes control characters, because a message could otherwise send commands to the terminal.
fn escape_controls(text: &str) -> String {
    let escape = |character: char| match character.is_control() {
        true => character.escape_debug().to_string(),
        false => character.to_string(),
    };
    text.chars().map(escape).collect()
}
