//! Rules for when a Kinesis, DynamoDB or Kafka mapping discards records.
//!
//! Lambda retries a failing batch until it succeeds, but discards the batch if it reaches the
//! mapping's retry or age limit. The inbox saves a failing record in the database, either to wait
//! for an operator (*parked*) or to be retried automatically (*stored*). The inbox cannot see the
//! mapping's limits, so they must be high enough for it to save the record first.
//!
//! Source: AWS Lambda Developer Guide, "services-kinesis-errors", "kafka-retry-configurations",
//! "kafka-on-failure-destination" and "polling-kafka-queue".

use super::fix::{BISECT, FAILURE_BUCKET, FAILURE_TOPIC, NO_AGE_MAX, RETRIES_MAX};
use super::{Finding, Severity, show};
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{Destination, SourceKind, StreamMapping};
use lambda_inbox_connect::facts::{KAFKA_QUEUE_DELIVERIES, KAFKA_RETRIES_WITH_DESTINATION};
use lambda_inbox_connect::table::PARK_AFTER_S;
use std::time::Duration;

/// With this many retries or fewer, Lambda can discard a record during an ordinary database outage.
const FEW_RETRIES: u64 = 10;
/// With a maximum record age below this, Lambda can discard a record during an ordinary database
/// outage.
const SHORT_RECORD_AGE: Duration = Duration::from_secs(3_600);
/// The retry limit to propose. It matches this project's template.
const RETRIES_ADVISED: u64 = 1_000;

// Once a record has failed three times, the inbox stores it at the latest when it reaches one of
// the following limits. The rule is in lambda-inbox/src/streams/parking/mod.rs.
const STORE_AFTER_FAILURES: u64 = 500;
/// The record age limit, which applies only to Kinesis and DynamoDB.
const STORE_AT_RECORD_AGE: Duration = Duration::from_secs(20 * 3_600);
/// How long a record may block the stream, unless `LAMBDA_INBOX_PARK_AFTER_S` is longer.
const STORE_AFTER_BLOCKING: Duration = Duration::from_secs(3_600);

pub(super) fn check(mapping: &StreamMapping) -> Vec<Finding> {
    if let Some(finding) = queue_mode_defaults(mapping) {
        return vec![finding];
    }
    let rules = [not_bisected, lossy_destination, no_limit, few_retries];
    rules.iter().filter_map(|rule| rule(mapping)).collect()
}

impl StreamMapping {
    /// Returns whether the mapping supports batch bisection, retry limits and record age limits. On
    /// Kafka, all three need queue mode or provisioned pollers.
    fn supports_retry_settings(&self) -> Option<bool> {
        match self.kind {
            SourceKind::ShardedStream => Some(true),
            SourceKind::Kafka if self.is_queue_mode? => Some(true),
            SourceKind::Kafka => self.is_provisioned,
            SourceKind::Broker => Some(false),
        }
    }

    /// Returns the retry limit that is in effect. A Kafka mapping ignores the configured limit
    /// unless it has provisioned pollers or is in queue mode. A Kafka mapping with a destination
    /// but no limit gets Lambda's default.
    fn effective_retries(&self) -> Setting<u64> {
        let configured = match self.supports_retry_settings() {
            Some(true) => self.retries_max,
            Some(false) => Setting::Unset,
            None => Setting::Unknown,
        };
        match (configured, self.kind, &self.destination) {
            (Setting::Unset, SourceKind::Kafka, Setting::Is(_)) => {
                Setting::Is(KAFKA_RETRIES_WITH_DESTINATION)
            }
            (Setting::Unset, SourceKind::Kafka, Setting::Unknown) => Setting::Unknown,
            _ => configured,
        }
    }

    /// Returns the delay before a record is parked, if the user has configured one.
    fn park_after(&self) -> Option<Duration> {
        let seconds = self.common.function.environment.get(PARK_AFTER_S.name);
        let seconds = seconds.value()?.parse().ok().filter(|seconds| *seconds > 0);
        seconds.map(Duration::from_secs)
    }

    /// Returns the longest time that the inbox lets one record block the stream.
    fn blocking_time_max(&self) -> Duration {
        self.park_after()
            .unwrap_or_default()
            .max(STORE_AFTER_BLOCKING)
    }

    /// Returns the maximum record age, if it is set and the mapping supports it.
    fn effective_age_max(&self) -> Option<Duration> {
        let seconds = self.age_seconds_max.value().copied();
        let seconds = seconds.filter(|_| self.supports_retry_settings() == Some(true));
        seconds.map(Duration::from_secs)
    }

    /// Describes when Lambda discards a failing batch, as the start of a sentence. Returns `None`
    /// if there is no known limit.
    fn discard_sentence(&self) -> Option<String> {
        let retries = self
            .effective_retries()
            .value()
            .map(|retries| format!("after {retries} retries"));
        let age = self
            .effective_age_max()
            .map(|age| format!("if it is {} old", show(age)));
        let when = Vec::from_iter(retries.into_iter().chain(age)).join(", or ");
        (!when.is_empty()).then(|| format!("Lambda discards a failing batch {when}"))
    }

    /// Returns sentences to append to a finding, which explain why a low limit is a problem for the
    /// inbox. Returns an empty string if the function does not use the inbox.
    fn inbox_explanation(&self) -> String {
        if !self.common.function.has_inbox() {
            return String::new();
        }
        let age_clause = match self.kind {
            SourceKind::ShardedStream => format!(", or if it is {} old", show(STORE_AT_RECORD_AGE)),
            SourceKind::Kafka | SourceKind::Broker => String::new(),
        };
        let park_after_note = self.park_after().map(|delay| {
            format!(
                " Lambda may therefore discard a record before {PARK_AFTER_S}={} elapses.",
                delay.as_secs()
            )
        });
        format!(
            " The inbox cannot see this limit. If all records fail, as after a bad release, it \
             stores a record only after {STORE_AFTER_FAILURES} failures or a wait of \
             {}{age_clause}.{}",
            show(self.blocking_time_max()),
            park_after_note.unwrap_or_default()
        )
    }
}

/// Reports a Kafka mapping in queue mode that relies on that mode's low default limits. Once it has
/// a destination and a retry limit above zero, the other rules apply instead.
fn queue_mode_defaults(mapping: &StreamMapping) -> Option<Finding> {
    let mut changes = vec![(&RETRIES_MAX, RETRIES_ADVISED.to_string())];
    if mapping.bisects != Some(true) {
        changes.push((&BISECT, String::new()));
    }
    let (property, seen, why) = match (mapping.is_queue_mode?, &mapping.destination, mapping.retries_max) {
        (true, Setting::Unset, _) => {
            changes.push((&FAILURE_TOPIC, String::new()));
            (
                "DestinationConfig",
                format!("In queue mode the broker discards a record after {KAFKA_QUEUE_DELIVERIES} \
                         deliveries by default, and the mapping has no on-failure destination."),
                "A short outage exhausts those deliveries, and good records are lost.",
            )
        }
        (true, Setting::Is(_), Setting::Unset | Setting::Is(0)) => (
            "MaximumRetryAttempts",
            "In queue mode Lambda sends a failing batch to the destination after 0 retries, unless you raise MaximumRetryAttempts.".to_owned(),
            "One short outage is enough for that. Good records then wait there until you resend them.",
        ),
        _ => return None,
    };
    let why = why.to_owned() + &mapping.inbox_explanation();
    let fix = mapping.common.fix_target.combined_snippet(&changes);
    Some(mapping.finding(
        Severity::Error,
        "queue-mode-gives-up",
        property,
        [&seen, &why, &fix],
    ))
}

/// Reports a mapping that discards a whole batch because of one bad record.
fn not_bisected(mapping: &StreamMapping) -> Option<Finding> {
    let discard_text = mapping.discard_sentence()?;
    let (seen, fix) = match mapping.supports_retry_settings()? {
        true if mapping.bisects? => return None,
        true => (
            format!("{discard_text}, and BisectBatchOnFunctionError is off."),
            mapping.common.fix_target.snippet(&BISECT, ""),
        ),
        false => (
            format!("{discard_text}, because the mapping has a destination. Without provisioned pollers it cannot bisect."),
            "Remove the destination. Or set ProvisionedPollerConfig, BisectBatchOnFunctionError and MaximumRetryAttempts.".to_owned(),
        ),
    };
    let mut why =
        "One bad record causes its whole batch to be discarded, so the good records are never processed."
            .to_owned();
    if !mapping.supports_retry_settings()? {
        why += &mapping.inbox_explanation();
    }
    Some(mapping.finding(
        Severity::Error,
        "good-records-discarded",
        "BisectBatchOnFunctionError",
        [&seen, &why, &fix],
    ))
}

/// Reports a mapping that can discard records without saving their contents anywhere.
fn lossy_destination(mapping: &StreamMapping) -> Option<Finding> {
    let discard_text = mapping.discard_sentence()?;
    let (severity, code, seen, why) = match mapping.destination {
        Setting::Unset => (
            Severity::Error,
            "no-failure-destination",
            "the mapping has no on-failure destination",
            "The discarded records are neither stored nor reported, so they are lost.",
        ),
        Setting::Is(Destination::MetadataOnly) => (
            Severity::Warning,
            "destination-lacks-records",
            "its destination is SQS or SNS",
            "SQS and SNS receive only the records' positions, so the records are lost when they \
             expire from the source. An S3 bucket or a Kafka topic receives the records \
             themselves.",
        ),
        Setting::Is(Destination::Topic(_) | Destination::Other) | Setting::Unknown => return None,
    };
    let change = match mapping.is_queue_mode? {
        true => FAILURE_TOPIC,
        false => FAILURE_BUCKET,
    };
    let seen = format!("{discard_text}, and {seen}.");
    let fix = mapping.common.fix_target.snippet(&change, "");
    Some(mapping.finding(severity, code, "DestinationConfig", [&seen, why, &fix]))
}

/// Reports a mapping that retries a failing batch until its records expire. Mappings that cannot
/// bisect are not reported, because a retry limit would make them discard good records too.
fn no_limit(mapping: &StreamMapping) -> Option<Finding> {
    let is_unlimited =
        mapping.effective_retries() == Setting::Unset && mapping.age_seconds_max == Setting::Unset;
    let bad_record = match mapping.common.function.has_inbox() {
        true => "A record that crashes the process, for example by running out of memory,",
        false => "A record that always fails",
    };
    let why = format!(
        "{bad_record} blocks its shard or partition until it expires. The records behind it can expire too."
    );
    let mut changes = vec![
        (&BISECT, String::new()),
        (&RETRIES_MAX, RETRIES_ADVISED.to_string()),
    ];
    if mapping.destination == Setting::Unset {
        changes.push((&FAILURE_BUCKET, String::new()));
    }
    let texts = [
        "The mapping limits neither retries nor the age of a record.",
        &why,
        &mapping.common.fix_target.combined_snippet(&changes),
    ];
    (is_unlimited && mapping.supports_retry_settings()?).then(|| {
        mapping.finding(
            Severity::Warning,
            "no-retry-limit",
            "MaximumRetryAttempts",
            texts,
        )
    })
}

/// Reports retry or age limits that an outage could exhaust. For a function without the inbox, this
/// is only a note, because a low limit may be intentional: it is that function's only way to skip a
/// bad record.
fn few_retries(mapping: &StreamMapping) -> Option<Finding> {
    let has_inbox = mapping.common.function.has_inbox();
    let has_few_retries =
        mapping
            .effective_retries()
            .value()
            .is_some_and(|retries| match has_inbox {
                true => *retries < STORE_AFTER_FAILURES,
                false => *retries <= FEW_RETRIES,
            });
    let has_short_age_limit =
        mapping
            .effective_age_max()
            .is_some_and(|age| match (has_inbox, mapping.kind) {
                // A record can already be old when it first fails, for example if the mapping was
                // disabled for a while. So compare with `STORE_AT_RECORD_AGE` rather than
                // `blocking_time_max`.
                (true, SourceKind::ShardedStream) => age <= STORE_AT_RECORD_AGE,
                (true, _) => age <= mapping.blocking_time_max(),
                (false, _) => age < SHORT_RECORD_AGE,
            });
    let severity = match has_inbox {
        true => Severity::Warning,
        false => Severity::Note,
    };
    let why = "A database outage can outlast this limit, so good records are discarded.".to_owned()
        + &mapping.inbox_explanation();
    let mut changes = Vec::new();
    if has_few_retries || mapping.effective_retries() == Setting::Unset {
        changes.push((&RETRIES_MAX, RETRIES_ADVISED.to_string()));
    }
    if has_short_age_limit {
        changes.push((&NO_AGE_MAX, String::new()));
    }
    let property = if has_few_retries {
        "MaximumRetryAttempts"
    } else {
        "MaximumRecordAgeInSeconds"
    };
    let texts: [&str; 3] = [
        &format!("{}.", mapping.discard_sentence()?),
        &why,
        &mapping.common.fix_target.combined_snippet(&changes),
    ];
    (mapping.supports_retry_settings()? && (has_few_retries || has_short_age_limit))
        .then(|| mapping.finding(severity, "few-retries", property, texts))
}
