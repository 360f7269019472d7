//! A mapping of a source other than SQS: Kinesis, DynamoDB, Kafka or Amazon MQ. Its rules are not those of a queue.

use super::file::{Written, number, text};
use super::parts::{Function, Mapping, Queue};
use super::place::Place;
use super::setting::Setting;
use lambda_inbox_connect::Arn;
use serde_json::Value;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Kinesis or DynamoDB.
    Shards,
    Kafka,
    /// RabbitMQ or ActiveMQ.
    Broker,
}

impl Kind {
    /// By the service in the source's ARN.
    pub(super) fn of(arn: &str) -> Option<Self> {
        match service(arn)? {
            "kinesis" | "dynamodb" => Some(Self::Shards),
            "kafka" => Some(Self::Kafka),
            "mq" => Some(Self::Broker),
            _ => None,
        }
    }
}

/// Where Lambda reports the records that it gives up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    /// SQS and SNS are only told where the records are in the source.
    Pointers,
    /// A topic of the same Kafka cluster.
    Topic(String),
    /// S3, or something that we cannot see.
    Other,
}

impl Destination {
    pub(super) fn of(address: &str) -> Self {
        match (address.strip_prefix("kafka://"), service(address)) {
            (Some(topic), _) => Self::Topic(topic.to_owned()),
            (None, Some("sqs" | "sns")) => Self::Pointers,
            (None, _) => Self::Other,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct StreamMapping {
    /// Only what a queue's mapping has too: see [`StreamMapping::common`].
    pub(crate) common: Mapping,
    pub(crate) kind: Kind,
    pub(crate) starts_at_latest: bool,
    pub(crate) retries_max: Setting<u64>,
    pub(crate) age_seconds_max: Setting<u64>,
    pub(crate) bisects: Option<bool>,
    pub(crate) destination: Setting<Destination>,
    pub(crate) has_tumbling_window: bool,
    pub(crate) is_provisioned: Option<bool>,
    pub(crate) topics: Vec<String>,
    /// How long the source keeps a record. AWS does not tell it for Kafka and brokers.
    pub(crate) retention: Option<Duration>,
}

impl StreamMapping {
    /// What it shares with the mapping of a queue.
    pub(super) fn common(
        place: Place,
        written: Written,
        function: Function,
        source: String,
        is_enabled: Option<bool>,
    ) -> Mapping {
        Mapping {
            place,
            written,
            function,
            is_enabled,
            queue: Queue {
                name: source,
                ..Queue::default()
            },
            ..Mapping::default()
        }
    }
}

/// Not by [`Arn`], because a template may hide all that follows the service in one parameter.
fn service(arn: &str) -> Option<&str> {
    arn.strip_prefix("arn:")?.split(':').nth(1)
}

/// The name of the stream, the table, the cluster or the broker.
pub(super) fn source_name(arn: &str) -> Option<&str> {
    Arn::parse(arn)?.resource.split(['/', ':']).nth(1)
}

/// Reads a limit of retries or of age. -1 stands for none.
pub(super) fn limit(value: &Value) -> Option<Setting<u64>> {
    match text(value)?.as_str() {
        "-1" => Some(Setting::Unset),
        _ => number(value).map(Setting::Is),
    }
}

/// Source: Amazon Kinesis Data Streams Developer Guide, "Change the data retention period".
pub(super) fn kinesis_retention(hours: Setting<u64>) -> Option<Duration> {
    hours.or(24).map(|hours| Duration::from_secs(hours * 3_600))
}
