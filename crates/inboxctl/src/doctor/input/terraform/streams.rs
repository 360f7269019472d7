//! Reads a plan's Kinesis, DynamoDB, Kafka and Amazon MQ mappings.

use super::plan::{Resource, unique};
use super::references::configuration_block;
use super::{QUEUE, common_mapping, reads_sqs};
use crate::doctor::file::{flag, items, number, text};
use crate::doctor::model::parts::{Mapping, Queue};
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{
    Destination, SourceKind, StreamInfo, StreamMapping, broker_queue_id, kinesis_retention,
    parse_limit, source_name, strip_consumer_suffix, unsupported_source_line,
};
use serde_json::Value;

const SOURCE_ARN: &str = "event_source_arn";
const STREAM: &str = "aws_kinesis_stream";
const TABLE: &str = "aws_dynamodb_table";
const DESTINATION_POINTER: &str = "/destination_config/0/on_failure/0/destination_arn";

/// Reads a stream or broker mapping. Returns `None` for SQS and DocumentDB, or if the kind of
/// source cannot be determined.
pub(super) fn mapping(resource: Resource<'_>) -> Option<StreamMapping> {
    let Some(kind) = source_kind(resource) else {
        let line = (!reads_sqs(resource)).then(|| unsupported_source_line(resource.address));
        resource.plan.not_checked.borrow_mut().extend(line);
        return None;
    };
    let topics = Vec::from_iter(items(&resource.values["topics"]).filter_map(text));
    let (source, stream_info) = match kind {
        SourceKind::ShardedStream => {
            let (name, stream_info) = stream_info(resource);
            (
                Queue::named(
                    name,
                    stream_info
                        .readers_max
                        .and_then(|_| source_id(resource, TABLE)),
                ),
                stream_info,
            )
        }
        SourceKind::Kafka => (
            Queue::named(topics.first().cloned(), None),
            StreamInfo::default(),
        ),
        SourceKind::Broker => (
            Queue::named(text(&resource.values["queues"][0]), queue_id(resource)),
            StreamInfo::default(),
        ),
    };
    let mode = &resource.values["self_managed_kafka_event_source_config"][0]["consumption_mode"];
    let limit = |name| {
        read_optional(resource, name, parse_limit)
            .or(Setting::Unset)
            .unwrap_or_default()
    };
    let window = read_optional(resource, "tumbling_window_in_seconds", number);
    let is_enabled = read_optional(resource, "enabled", flag).or(true);
    Some(StreamMapping {
        common: Mapping {
            is_enabled,
            ..common_mapping(resource, source)
        },
        kind,
        starts_at_latest: resource.text("starting_position") == Some("LATEST"),
        retries_max: limit("maximum_retry_attempts"),
        // Terraform stores 0 in the state if AWS returned no value. It cannot be a real limit,
        // because the minimum is 60 seconds.
        age_seconds_max: match limit("maximum_record_age_in_seconds") {
            Setting::Is(0) => Setting::Unset,
            age @ (Setting::Is(_) | Setting::Unset | Setting::Unknown) => age,
        },
        bisects: read_optional(resource, "bisect_batch_on_function_error", flag).or(false),
        destination: destination(resource),
        has_tumbling_window: window.value().is_some_and(|seconds| *seconds > 0),
        is_provisioned: Some(resource.values["provisioned_poller_config"][0].is_object()),
        is_queue_mode: Some(mode == "Queue"),
        topics,
        stream_info,
    })
}

fn source_kind(mapping: Resource<'_>) -> Option<SourceKind> {
    let has_items = |name: &str| !mapping.values[name][0].is_null();
    if let Some(arn) = mapping.text(SOURCE_ARN).filter(|arn| !arn.is_empty()) {
        SourceKind::from_arn(arn)
    } else if has_items("topics") || has_items("self_managed_event_source") {
        Some(SourceKind::Kafka)
    } else if has_items("queues") {
        Some(SourceKind::Broker)
    } else {
        let may_be_queue = mapping
            .candidates(QUEUE, SOURCE_ARN, None)
            .iter()
            .any(Option::is_some);
        let is_other_source = may_be_queue || has_items("document_db_event_source_config");
        (mapping.text("starting_position").is_some() && !is_other_source)
            .then_some(SourceKind::ShardedStream)
    }
}

/// Reads an argument, and returns `Setting::Unset` if both the plan and the configuration omit it.
/// This matters if AWS computes the default, because the plan then omits an unset argument as
/// though it were unknown.
fn read_optional<T>(
    resource: Resource<'_>,
    name: &str,
    parse: impl Fn(&Value) -> Option<T>,
) -> Setting<T> {
    match resource.values.get(name).is_none() && !resource.is_pending(name) {
        true => Setting::Unset,
        false => resource.read(name, parse),
    }
}

/// Returns an ID based on the source's ARN, or on its Terraform address if the ARN is not known
/// yet. This never guesses, because a wrong guess could make two mappings appear to share a source.
fn source_id(mapping: Resource<'_>, kind: &'static str) -> Option<String> {
    let id = mapping
        .text(SOURCE_ARN)
        .or_else(|| Some(unique(&mapping.candidates(kind, SOURCE_ARN, None))?.address));
    Some(format!("{} {}", mapping.plan.file.path.display(), id?))
}

/// Returns an ID for the Amazon MQ queue that the mapping reads.
fn queue_id(mapping: Resource<'_>) -> Option<String> {
    let mut access = items(&mapping.values["source_access_configuration"]);
    let host = match access.find(|entry| entry["type"] == "VIRTUAL_HOST") {
        Some(entry) => Some(entry["uri"].as_str()?),
        None => None,
    };
    let queue = mapping.values["queues"][0].as_str()?;
    Some(broker_queue_id(
        &source_id(mapping, "aws_mq_broker")?,
        host,
        queue,
    ))
}

/// Returns the name of a Kinesis or DynamoDB stream, and any settings that the plan reveals.
fn stream_info<'a>(mapping: Resource<'a>) -> (Option<String>, StreamInfo) {
    let find = |referrer: Resource<'a>, kind, key| {
        referrer.assume_unique(key, &referrer.candidates(kind, key, referrer.text(key)))
    };
    let arn = mapping.text(SOURCE_ARN).unwrap_or_default();
    let by_arn = mapping
        .plan
        .of_type(TABLE)
        .find(|table| !arn.is_empty() && table.text("stream_arn") == Some(arn));
    if let Some(table) = by_arn.or_else(|| find(mapping, TABLE, SOURCE_ARN)) {
        let is_global = table.values["replica"][0].is_object();
        return (Some(table.display_name()), StreamInfo::for_table(is_global));
    }
    let consumer = find(mapping, "aws_kinesis_stream_consumer", SOURCE_ARN);
    let (referrer, key) =
        consumer.map_or((mapping, SOURCE_ARN), |consumer| (consumer, "stream_arn"));
    let stream = find(referrer, STREAM, key);
    // Check whether a DynamoDB table feeds its changes into this Kinesis stream.
    let mut feeds = mapping
        .plan
        .of_type("aws_dynamodb_kinesis_streaming_destination");
    let feed = feeds.find(|feed| match feed.text("stream_arn") {
        Some(target_arn) => referrer.text(key).map(strip_consumer_suffix) == Some(target_arn),
        None => stream.is_some_and(|stream| stream.is_same_as(find(*feed, STREAM, "stream_arn"))),
    });
    let mut stream_info = StreamInfo::from_arn(arn);
    stream_info.has_fan_out |= consumer.is_some();
    stream_info.source_table =
        feed.map(|feed| feed.text("table_name").unwrap_or(feed.address).to_owned());
    let Some(stream) = stream else {
        return (source_name(arn).map(str::to_owned), stream_info);
    };
    stream_info.retention = kinesis_retention(read_optional(stream, "retention_period", number));
    (Some(stream.display_name()), stream_info)
}

fn destination(mapping: Resource<'_>) -> Setting<Destination> {
    if mapping.values["destination_config"][0]["on_failure"][0].is_null() {
        return Setting::Unset;
    }
    if let Some(address) = mapping
        .values
        .pointer(DESTINATION_POINTER)
        .and_then(Value::as_str)
    {
        return match address {
            "" => Setting::Unset,
            _ => Setting::Is(Destination::from_address(address)),
        };
    }
    let expression = configuration_block(&mapping.plan.file.root, mapping.address)
        .and_then(|block| block["expressions"].pointer(DESTINATION_POINTER));
    let references = items(&expression.unwrap_or(&Value::Null)["references"]);
    let mut kinds = references.filter_map(|reference| reference.as_str()?.split('.').next());
    Setting::Is(
        match kinds.any(|kind| kind == QUEUE || kind == "aws_sns_topic") {
            true => Destination::MetadataOnly,
            false => Destination::Other,
        },
    )
}
