//! Tells people about a verdict: the log, and the outcome hook.

use crate::key::lasting_id_time;
use crate::outcome::{Outcome, Report, Verdict, VerdictDetail};
use crate::process;
use crate::record::Record;
use crate::settings::Settings;
use lambda_inbox_store::Consumer;
use std::panic::{AssertUnwindSafe, catch_unwind};

pub(super) fn report(settings: &Settings, position: usize, record: &Record, verdict: &Verdict) {
    match process::runs_event_file() {
        true => print(record, verdict),
        false => log(&settings.consumer, record, verdict),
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

/// One line for each record that needs someone's attention, and for each duplicate. Keys may be logged, because people
/// search for them; the rest of a body never.
fn log(consumer: &Consumer, record: &Record, verdict: &Verdict) {
    let (consumer, outcome) = (consumer.as_str(), verdict.outcome.as_str());
    let message_id = record.id().unwrap_or("(none)");
    let key = record.entry.as_ref().map(|entry| entry.key.id());
    let reason = verdict.reason.as_deref().unwrap_or_default();
    let is_sqs = record.raw.is_from_sqs();
    let has_a_lasting_id = || {
        let entry = record.entry.as_ref();
        entry.is_some_and(|entry| lasting_id_time(&entry.key).is_some())
    };
    macro_rules! line {
        ($level:ident, $text:literal) => {
            tracing::$level!(consumer, message_id, key, outcome, reason, $text)
        };
    }
    match (verdict.outcome, verdict.detail) {
        (_, VerdictDetail::HandlerBug) => line!(error, "the handler has a bug"),
        (_, VerdictDetail::Skipped) => line!(warn, "record skipped"),
        (Outcome::Processed | Outcome::Ignored, _) => line!(debug, "record done"),
        // The sender cannot tell a new event from a second run if both have the same key and body.
        (Outcome::Duplicate, _) if has_a_lasting_id() => line!(
            warn,
            "a message from an outbox is skipped, because its id is known. That is right after a retry or a restore. If the \
             sender is a clone, or its producer uses keys again, it may be a new event: see \"Copies and restores\" in the \
             guide \"The outbox\""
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

/// The same for a person who runs an event from a file.
fn print(record: &Record, verdict: &Verdict) {
    let (id, outcome) = (record.id().unwrap_or("(none)"), verdict.outcome.as_str());
    match (verdict.outcome, &verdict.reason) {
        (Outcome::Duplicate, _) => println!("{id}: duplicate skipped"),
        (Outcome::Mismatch, _) => println!(
            "{id}: mismatch: its key was processed with another body; for a new message, change the messageId, or your own key"
        ),
        (_, Some(reason)) => println!("{id}: {outcome}: {reason}"),
        (_, None) => println!("{id}: {outcome}"),
    }
}
