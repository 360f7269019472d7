//! A plan's mappings of Kinesis, DynamoDB, Kafka and Amazon MQ.

use super::plan::Resource;
use super::references::block;
use super::{QUEUE, function_of};
use crate::doctor::file::{flag, items, number, text};
use crate::doctor::setting::Setting;
use crate::doctor::stream::{
    Destination, Kind, StreamMapping, kinesis_retention, limit, source_name,
};
use lambda_inbox_functions::streams::DYNAMODB_RETENTION;
use serde_json::Value;
use std::time::Duration;

const SOURCE: &str = "event_source_arn";
const DESTINATION: &str = "/destination_config/0/on_failure/0/destination_arn";

/// `None` for SQS, for DocumentDB, and if we cannot tell.
pub(super) fn mapping(it: Resource<'_>) -> Option<StreamMapping> {
    let kind = kind(it)?;
    let topics = Vec::from_iter(items(&it.values["topics"]).filter_map(text));
    let (name, retention) = match kind {
        Kind::Shards => shards(it),
        Kind::Kafka => (topics.first().cloned(), None),
        Kind::Broker => (text(&it.values["queues"][0]), None),
    };
    let name = name.unwrap_or_else(|| "a source".to_owned());
    let limit = |name| {
        optional(it, name, limit)
            .or(Setting::Unset)
            .unwrap_or_default()
    };
    let window = optional(it, "tumbling_window_in_seconds", number);
    let is_enabled = optional(it, "enabled", flag).or(true);
    Some(StreamMapping {
        common: StreamMapping::common(it.place(), it.written(), function_of(it), name, is_enabled),
        kind,
        starts_at_latest: it.text("starting_position") == Some("LATEST"),
        retries_max: limit("maximum_retry_attempts"),
        // A state has 0 if AWS has named none. The least limit is 60.
        age_seconds_max: match limit("maximum_record_age_in_seconds") {
            Setting::Is(0) => Setting::Unset,
            age @ (Setting::Is(_) | Setting::Unset | Setting::Unknown) => age,
        },
        bisects: optional(it, "bisect_batch_on_function_error", flag).or(false),
        destination: destination(it),
        has_tumbling_window: window.value().is_some_and(|it| *it > 0),
        is_provisioned: Some(it.values["provisioned_poller_config"][0].is_object()),
        topics,
        retention,
    })
}

fn kind(it: Resource<'_>) -> Option<Kind> {
    let has = |name: &str| !it.values[name][0].is_null();
    if let Some(arn) = it.text(SOURCE).filter(|it| !it.is_empty()) {
        Kind::of(arn)
    } else if has("topics") || has("self_managed_event_source") {
        Some(Kind::Kafka)
    } else if has("queues") {
        Some(Kind::Broker)
    } else {
        let may_be_a_queue = it.others(QUEUE, SOURCE, None).iter().any(Option::is_some);
        let is_other = may_be_a_queue || has("document_db_event_source_config");
        (it.text("starting_position").is_some() && !is_other).then_some(Kind::Shards)
    }
}

/// A plan lacks an argument that AWS fills in, also if the configuration does not set it.
fn optional<T>(it: Resource<'_>, name: &str, parse: impl Fn(&Value) -> Option<T>) -> Setting<T> {
    match it.values.get(name).is_none() && !it.is_pending(name) {
        true => Setting::Unset,
        false => it.read(name, parse),
    }
}

/// The name of a stream of Kinesis or DynamoDB, and how long it keeps its records.
fn shards<'a>(it: Resource<'a>) -> (Option<String>, Option<Duration>) {
    let find =
        |from: Resource<'a>, kind, key| from.likely(key, &from.others(kind, key, from.text(key)));
    let arn = it.text(SOURCE).unwrap_or_default();
    let name = source_name(arn).map(str::to_owned);
    if arn.contains(":dynamodb:") {
        return (name, Some(DYNAMODB_RETENTION));
    }
    if let Some(table) = find(it, "aws_dynamodb_table", SOURCE) {
        return (Some(table.label()), Some(DYNAMODB_RETENTION));
    }
    let stream = match find(it, "aws_kinesis_stream_consumer", SOURCE) {
        Some(fan_out) => find(fan_out, "aws_kinesis_stream", "stream_arn"),
        None => find(it, "aws_kinesis_stream", SOURCE),
    };
    stream.map_or((name, None), |stream| {
        let hours = optional(stream, "retention_period", number);
        (Some(stream.label()), kinesis_retention(hours))
    })
}

fn destination(it: Resource<'_>) -> Setting<Destination> {
    if it.values["destination_config"][0]["on_failure"][0].is_null() {
        return Setting::Unset;
    }
    if let Some(address) = it.values.pointer(DESTINATION).and_then(Value::as_str) {
        return match address {
            "" => Setting::Unset,
            _ => Setting::Is(Destination::of(address)),
        };
    }
    let expression =
        block(&it.plan.file.root, it.address).and_then(|it| it["expressions"].pointer(DESTINATION));
    let references = items(&expression.unwrap_or(&Value::Null)["references"]);
    let mut kinds = references.filter_map(|it| it.as_str()?.split('.').next());
    Setting::Is(match kinds.any(|it| it == QUEUE || it == "aws_sns_topic") {
        true => Destination::Pointers,
        false => Destination::Other,
    })
}
