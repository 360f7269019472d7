//! The names of this crate's metrics. They are recorded through the [`metrics`] 0.24 facade, so
//! your own exporter receives them if it uses that version. Without an exporter they cost almost
//! nothing.
//!
//! Each metric has the label `consumer`. Units in braces, such as `{message}`, are OpenTelemetry's
//! notation for what is counted.

use crate::outcome::Outcome;
use lambda_inbox_store::Consumer;
use std::collections::HashMap;
use std::time::Duration;

/// Histogram, seconds: the time from a message's first statement to its outcome. On Redis, it
/// excludes the commands that claim and mark the key. It is not recorded for bulk calls. The name
/// follows OpenTelemetry's conventions.
pub const PROCESS_DURATION: &str = "messaging.process.duration";

/// Histogram, seconds: the time to claim (insert) the key of a message, or the keys of a bulk call,
/// including the BEGIN and the wait for other deliveries of the same keys. A claim that is sent
/// together with the previous COMMIT is not measured. On DynamoDB, this is the time to look up a
/// batch's keys.
pub const CLAIM_DURATION: &str = "lambda_inbox.claim.duration";

/// Counter, `{message}`: processed and committed.
pub const PROCESSED: &str = "lambda_inbox.inbox.processed";
/// Counter, `{message}`: skipped on purpose, such as an S3 test event. Only the key was committed.
pub const IGNORED: &str = "lambda_inbox.inbox.ignored";
/// Counter, `{message}`: skipped, because an earlier delivery had committed.
pub const DUPLICATES: &str = "lambda_inbox.inbox.duplicates";
/// Counter, `{message}`: the key was committed for a different body.
pub const MISMATCHES: &str = "lambda_inbox.inbox.mismatches";
/// Counter, `{message}`: another delivery with the same key was still being processed, the inbox
/// table was locked, or DynamoDB kept reporting conflicts or throttling.
pub const BUSY: &str = "lambda_inbox.inbox.busy";
/// Counter, `{message}`: returned to the queue untouched.
pub const NOT_STARTED: &str = "lambda_inbox.inbox.not_started";
/// Counter, `{message}`: the handler or the database failed.
pub const FAILED: &str = "lambda_inbox.inbox.failed";
/// Counter, `{message}`: can never be processed.
pub const POISON: &str = "lambda_inbox.inbox.poison";
/// Counter, `{message}`: the result of the COMMIT was lost, or the commit could not be confirmed on
/// disk. On Redis, the key could not be marked as done.
pub const UNKNOWN: &str = "lambda_inbox.inbox.unknown";
/// Counter, `{message}`: the handler ended the transaction or ignored an SQL error, which is a bug.
pub const BOUNDARY_VIOLATIONS: &str = "lambda_inbox.inbox.boundary_violations";
/// Counter, `{message}`: the message's id is all zeros or a hash of its body, so a different key
/// was used. The producer needs a fix.
pub const WEAK_IDS: &str = "lambda_inbox.inbox.weak_ids";
/// Counter, `{warning}`: another function uses the same consumer name, or this function's consumer
/// name has changed and it can no longer find its earlier keys.
pub const SHARED_NAMES: &str = "lambda_inbox.inbox.shared_names";
/// Counter, `{message}`: a stream or broker record failed and was parked (set aside for an
/// operator).
pub const PARKED: &str = "lambda_inbox.inbox.parked";
/// Counter, `{invocation}`: the invocation failed because the database could not be used.
pub const OUTAGES: &str = "lambda_inbox.inbox.outages";

/// Adds a batch's outcomes to their counters. Each counter is incremented only once, because
/// building its labels costs more than the increment.
pub(crate) fn count_outcomes(consumer: &Consumer, outcomes: impl Iterator<Item = Outcome>) {
    let mut counts: HashMap<&'static str, u64> = HashMap::new();
    for outcome in outcomes {
        *counts.entry(counter_name(outcome)).or_default() += 1;
    }
    for (name, count) in counts {
        add(name, consumer.as_str(), count);
    }
}

fn counter_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Processed => PROCESSED,
        Outcome::Ignored => IGNORED,
        Outcome::Duplicate => DUPLICATES,
        Outcome::Mismatch => MISMATCHES,
        Outcome::Busy => BUSY,
        Outcome::NotStarted => NOT_STARTED,
        Outcome::Failed => FAILED,
        Outcome::Poison => POISON,
        Outcome::Unknown => UNKNOWN,
    }
}

pub(crate) fn increment(name: &'static str, consumer: &str) {
    add(name, consumer, 1);
}

fn add(name: &'static str, consumer: &str, count: u64) {
    metrics::counter!(name, "consumer" => consumer.to_owned()).increment(count);
    #[cfg(feature = "emf")]
    crate::emf::update_unrecorded(name, consumer, |sum| {
        *sum = (sum.as_u64().unwrap_or(0) + count).into();
    });
}

pub(crate) fn record_process_duration(consumer: &str, elapsed: Duration) {
    record_duration(PROCESS_DURATION, consumer, elapsed);
}

pub(crate) fn record_claim_duration(consumer: &Consumer, elapsed: Duration) {
    record_duration(CLAIM_DURATION, consumer.as_str(), elapsed);
}

fn record_duration(name: &'static str, consumer: &str, elapsed: Duration) {
    metrics::histogram!(name, "consumer" => consumer.to_owned()).record(elapsed.as_secs_f64());
    #[cfg(feature = "emf")]
    crate::emf::count_histogram_value();
    #[cfg(feature = "emf")]
    crate::emf::update_unrecorded(name, consumer, |value| match value.as_array_mut() {
        Some(durations) => durations.push(elapsed.as_secs_f64().into()),
        None => *value = vec![elapsed.as_secs_f64()].into(),
    });
}
