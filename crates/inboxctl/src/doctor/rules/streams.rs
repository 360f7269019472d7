//! Rules for Kinesis, DynamoDB, Kafka and Amazon MQ mappings.

use super::batches::rejected_by_lambda;
use super::fix::{ENABLE, KAFKA_POLLERS_MAX, NO_TUMBLING, TIMEOUT, TRIM_HORIZON};
use super::{
    Finding, Severity, connectivity, dynamodb, filter_deletes_messages, mapping_problem, redis,
    retries, stream_keys,
};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{Destination, SourceKind, StreamMapping};
use lambda_inbox_connect::facts::{BROKER_TIMEOUT_MAX, KAFKA_MAXIMUM_POLLERS};
use lambda_inbox_connect::table::LAYOUT;

pub(super) fn check(deployments: &[Deployment], not_checked: &mut Vec<String>) -> Vec<Finding> {
    let mappings = || {
        deployments
            .iter()
            .flat_map(|deployment| &deployment.streams)
    };
    let mut findings = Vec::new();
    for mapping in mappings() {
        if mapping.common.function.is_on_dynamodb() {
            findings.push(dynamodb::unsupported_source(&mapping.common));
            continue;
        }
        if mapping.common.function.is_on_redis() {
            findings.push(redis::unsupported_source(&mapping.common));
            continue;
        }
        let rules = [
            mapping_disabled,
            function_stopped,
            starts_at_latest,
            invalid_timeout,
            invalid_pollers,
            tumbling_window,
            unsupported_layout,
            stream_keys::fan_out,
            stream_keys::fed_by_table,
        ];
        let mapping_findings = rules.iter().filter_map(|rule| rule(mapping));
        let mapping_findings = mapping_problem(&mapping.common)
            .into_iter()
            .chain(mapping_findings)
            .chain(retries::check(mapping))
            // Records that a filter excludes are deleted on Amazon MQ, whereas a stream keeps them.
            .chain(
                filter_deletes_messages(&mapping.common)
                    .filter(|_| mapping.kind == SourceKind::Broker),
            )
            .chain(mappings().find_map(|other| reads_own_failures(mapping, other)))
            .chain(connectivity::undeclared_pooler(&mapping.common))
            .chain(connectivity::unverified_tls(&mapping.common));
        findings
            .extend(mapping_findings.map(|finding| mapping.common.with_accepted_codes(finding)));
        not_checked.extend(broker_not_checked(mapping));
    }
    findings
}

/// Returns a `not_checked` line for Amazon MQ and for Kafka's queue mode. These brokers discard
/// records according to their own settings, which neither the mapping nor Lambda exposes.
fn broker_not_checked(mapping: &StreamMapping) -> Option<String> {
    let hint = match (mapping.kind, mapping.is_queue_mode) {
        (SourceKind::Broker, _) => {
            "send persistent messages to ActiveMQ, and configure a dead-letter exchange for a \
             RabbitMQ quorum queue"
        }
        (_, Some(true)) => {
            "raise its group.share.delivery.count.limit, or create a mapping without queue mode"
        }
        _ => return None,
    };
    Some(format!(
        "what the broker does if a record of {} keeps failing: {hint}",
        mapping.common.queue.name
    ))
}

fn mapping_disabled(mapping: &StreamMapping) -> Option<Finding> {
    let texts = [
        "The mapping is disabled.",
        "Nothing reads the source. Records that expire meanwhile are lost. If the consumer was paused \
         for a repair, finish that before you enable the mapping.",
        &mapping.common.fix_target.snippet(&ENABLE, ""),
    ];
    (!mapping.common.is_enabled?)
        .then(|| mapping.finding(Severity::Error, "mapping-disabled", "Enabled", texts))
}

fn starts_at_latest(mapping: &StreamMapping) -> Option<Finding> {
    let why = "Records that arrive while the mapping is created or updated can be skipped. \
               Caution: changing the starting position replaces a deployed mapping, and the \
               function receives old records again.";
    let fix = match matches!(mapping.common.fix_target, FixTarget::Account(_)) {
        true => "Delete the mapping, and create it again with --starting-position TRIM_HORIZON."
            .to_owned(),
        false => mapping.common.fix_target.snippet(&TRIM_HORIZON, ""),
    };
    let texts = ["StartingPosition is LATEST.", why, &fix];
    // Queue mode has no starting position.
    (mapping.starts_at_latest && mapping.is_queue_mode != Some(true)).then(|| {
        mapping.finding(
            Severity::Warning,
            "starts-at-latest",
            "StartingPosition",
            texts,
        )
    })
}

fn function_stopped(mapping: &StreamMapping) -> Option<Finding> {
    let function = &mapping.common.function;
    let texts = [
        "The function's reserved concurrency is 0.",
        "The function never runs. Records that expire meanwhile are lost.",
        "Remove the reserved concurrency, or raise it.",
    ];
    (function.reserved_concurrency == Setting::Is(0)).then(|| Finding {
        location: function.declaration.locate("ReservedConcurrentExecutions"),
        ..mapping.finding(Severity::Error, "function-stopped", "", texts)
    })
}

fn invalid_timeout(mapping: &StreamMapping) -> Option<Finding> {
    let function = &mapping.common.function;
    let seconds = function.timeout?.as_secs();
    let max = BROKER_TIMEOUT_MAX.as_secs();
    let seen = format!(
        "The function's timeout is {seconds} s. For Kafka and Amazon MQ it can be {max} s at most."
    );
    let fix = function.fix_target.snippet(&TIMEOUT, max);
    (mapping.kind != SourceKind::ShardedStream && seconds > max).then(|| Finding {
        location: function.declaration.locate("Timeout"),
        ..rejected_by_lambda("timeout-refused", &mapping.common, "", seen, fix)
    })
}

fn invalid_pollers(mapping: &StreamMapping) -> Option<Finding> {
    let maximum = *mapping.common.pollers_max.value()?;
    let (from, to) = KAFKA_MAXIMUM_POLLERS.into_inner();
    let seen = format!(
        "The maximum number of pollers is {maximum}. For Kafka it must be from {from} to {to}."
    );
    let fix = mapping
        .common
        .fix_target
        .snippet(&KAFKA_POLLERS_MAX, maximum.clamp(from, to));
    let property = "ProvisionedPollerConfig";
    (mapping.kind == SourceKind::Kafka && !KAFKA_MAXIMUM_POLLERS.contains(&maximum))
        .then(|| rejected_by_lambda("concurrency-refused", &mapping.common, property, seen, fix))
}

fn tumbling_window(mapping: &StreamMapping) -> Option<Finding> {
    let why = "The inbox does not return the state that tumbling windows require, so every batch \
               fails.";
    let texts = [
        "The mapping has a tumbling window.",
        why,
        &mapping.common.fix_target.snippet(&NO_TUMBLING, ""),
    ];
    (mapping.has_tumbling_window && mapping.common.function.has_inbox()).then(|| {
        mapping.finding(
            Severity::Error,
            "tumbling-window",
            "TumblingWindowInSeconds",
            texts,
        )
    })
}

/// Reports the time-ordered table layout on Kafka or Amazon MQ. That layout partitions keys by
/// record time, so it rejects sources where the producer sets the timestamp.
fn unsupported_layout(mapping: &StreamMapping) -> Option<Finding> {
    let function = &mapping.common.function;
    let is_time_ordered = function.environment.get(LAYOUT.name) == Setting::Is("time-ordered");
    (is_time_ordered && mapping.kind != SourceKind::ShardedStream).then(|| Finding {
        severity: Severity::Error,
        code: "layout-refuses-source",
        subject: mapping.common.subject(),
        location: function
            .declaration
            .locate(&format!("Environment/Variables/{LAYOUT}")),
        seen: format!("{LAYOUT} is time-ordered."),
        why: "In Kafka and Amazon MQ the producer sets a record's time, so the time-ordered table \
              rejects every record."
            .to_owned(),
        fix: function.variable_snippet(LAYOUT.name, "keyed"),
    })
}

/// Reports a function that reads its own on-failure topic. That is the case if `mapping` reads the
/// destination of `other`, and both invoke the same function.
fn reads_own_failures(mapping: &StreamMapping, other: &StreamMapping) -> Option<Finding> {
    let Setting::Is(Destination::Topic(topic)) = &other.destination else {
        return None;
    };
    let function = &mapping.common.function;
    let other_function = &other.common.function;
    let why = "In that topic, a record has a new offset and therefore a new key. Records that \
               committed before their batch was discarded are processed twice, and a failing \
               record loops forever.";
    let fix = "Delete this mapping. Inspect the topic, and resend only the records that were never \
               processed.";
    let texts = ["The function reads its own on-failure topic.", why, fix];
    (mapping.topics.contains(topic)
        && (&function.name, &function.id) == (&other_function.name, &other_function.id))
        .then(|| mapping.finding(Severity::Error, "reads-own-failures", "Topics", texts))
}
