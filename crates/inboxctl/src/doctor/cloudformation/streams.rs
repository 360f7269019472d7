//! A stack's mappings of Kinesis, DynamoDB, Kafka and Amazon MQ.

use super::properties::Properties;
use super::stacks::Template;
use super::unknown::{distinct, origin, shown};
use crate::doctor::file::{entries, items, text};
use crate::doctor::parts::Function;
use crate::doctor::setting::Setting;
use crate::doctor::stream::{
    Destination, Kind, StreamMapping, kinesis_retention, limit, source_name,
};
use lambda_inbox_functions::streams::DYNAMODB_RETENTION;
use serde_json::Value;
use std::time::Duration;

const STREAMS: &[&str] = &["AWS::Kinesis::Stream"];
const FAN_OUTS: &[&str] = &["AWS::Kinesis::StreamConsumer"];
const TABLES: &[&str] = &["AWS::DynamoDB::Table", "AWS::DynamoDB::GlobalTable"];
const TOPICS: &[&str] = &["AWS::SNS::Topic"];

impl<'a> Template<'a> {
    pub(super) fn stream_mappings(self) -> Vec<StreamMapping> {
        let mut mappings = Vec::new();
        for id in self.of_type(&["AWS::Lambda::EventSourceMapping"]) {
            let it = self.properties(id);
            if let Some(kind) = it.kind() {
                let function = self.function_by_name(&it.text("FunctionName").unwrap_or_default());
                mappings.push(it.stream_mapping(kind, function, "EventSourceArn"));
            }
        }
        for id in self.of_type(&["AWS::Serverless::Function"]) {
            let function = self.properties(id);
            for (name, event) in entries(&function.quietly(&["Events"])) {
                let kind = match event["Type"].as_str() {
                    Some("Kinesis" | "DynamoDB") => Kind::Shards,
                    Some("MSK" | "SelfManagedKafka") => Kind::Kafka,
                    Some("MQ") => Kind::Broker,
                    _ => continue,
                };
                let it = function.event(name);
                let mut mapping = it.stream_mapping(kind, self.function(id), "Stream");
                if event["Type"] == "DynamoDB" {
                    mapping.retention = Some(DYNAMODB_RETENTION);
                }
                mappings.push(mapping);
            }
        }
        mappings
    }

    /// The resource, in whichever stack, that a text has a `Ref` or a `GetAtt` of.
    fn referred_to(self, kinds: &'static [&str], arn: &str) -> Option<(Self, &'a str)> {
        self.stacks.templates().find_map(|stack| {
            let is_in_it = |id: &&str| {
                let attributes = ["", ".Arn", ".StreamArn", ".ConsumerARN", ".TopicArn"];
                let mut values = attributes
                    .iter()
                    .map(|it| distinct(&format!("{id}{it}"), stack.index));
                values.any(|it| it.as_str().is_some_and(|it| arn.contains(it)))
            };
            Some((stack, stack.of_type(kinds).find(is_in_it)?))
        })
    }

    /// The name of a stream of Kinesis or DynamoDB, and how long it keeps its records.
    fn shards(self, arn: &str) -> (Option<String>, Option<Duration>) {
        let fan_out = self.referred_to(FAN_OUTS, arn);
        let behind = fan_out.and_then(|(stack, id)| stack.properties(id).text("StreamARN"));
        let arn = behind.as_deref().unwrap_or(arn);
        let name = source_name(arn).map(shown);
        if let Some((stack, id)) = self.referred_to(TABLES, arn) {
            let name = shown(&stack.name(id, "TableName"));
            return (Some(name), Some(DYNAMODB_RETENTION));
        }
        if arn.contains(":dynamodb:") {
            return (name, Some(DYNAMODB_RETENTION));
        }
        let by_name = || {
            let has_it = |id: &&str| {
                let given = self.given_name(id, "Name");
                given.is_some() && given.as_deref() == source_name(arn)
            };
            Some((self, self.of_type(STREAMS).find(has_it)?))
        };
        let Some((stack, id)) = self.referred_to(STREAMS, arn).or_else(by_name) else {
            return (name, None);
        };
        let hours = stack.properties(id).number(&["RetentionPeriodHours"]);
        (
            Some(shown(&stack.name(id, "Name"))),
            kinesis_retention(hours),
        )
    }
}

impl Properties<'_> {
    /// `None` for SQS, for DocumentDB, and if we cannot tell.
    fn kind(&self) -> Option<Kind> {
        let has = |name| self.quietly(&[name]);
        let arn = text(&has("EventSourceArn")).unwrap_or_default();
        let is_other = arn.contains(":sqs:") || arn.contains(":rds:");
        if is_other || !has("DocumentDBEventSourceConfig").is_null() {
            return None;
        }
        let (topics, queues) = (has("Topics"), has("Queues"));
        if let Some(kind) = Kind::of(&arn) {
            Some(kind)
        } else if topics.is_array() || has("SelfManagedEventSource").is_object() {
            Some(Kind::Kafka)
        } else if queues.is_array() {
            Some(Kind::Broker)
        } else if let Some(open) = [topics, queues].iter().find(|it| !it.is_null()) {
            self.unknown("the kind of source", open);
            None
        } else {
            (!has("StartingPosition").is_null()).then_some(Kind::Shards)
        }
    }

    fn stream_mapping(&self, kind: Kind, function: Function, source: &str) -> StreamMapping {
        if let Some(condition) = &self.doubt {
            self.unknown("Condition", condition);
        }
        let names = |name| Vec::from_iter(items(&self.quietly(&[name])).filter_map(text));
        let topics = names("Topics");
        let (name, retention) = match kind {
            Kind::Shards => self.template.shards(&self.text(source).unwrap_or_default()),
            Kind::Kafka => (topics.first().map(|it| shown(it)), None),
            Kind::Broker => (names("Queues").first().map(|it| shown(it)), None),
        };
        let name = name.unwrap_or_else(|| "a source".to_owned());
        let known = |it: &Value| text(it).filter(|it| origin(it).is_none());
        let start = self.read(&["StartingPosition"], known);
        let limit = |name| {
            self.read(&[name], limit)
                .or(Setting::Unset)
                .unwrap_or_default()
        };
        let window = self.number(&["TumblingWindowInSeconds"]);
        let is_provisioned = |it: &Value| Some(!it.as_object()?.is_empty());
        StreamMapping {
            common: StreamMapping::common(
                self.place.clone(),
                self.written.clone(),
                function,
                name,
                self.flag("Enabled", true),
            ),
            kind,
            starts_at_latest: start.value().is_some_and(|it| it == "LATEST"),
            retries_max: limit("MaximumRetryAttempts"),
            age_seconds_max: limit("MaximumRecordAgeInSeconds"),
            bisects: self.flag("BisectBatchOnFunctionError", false),
            destination: self.read(&["DestinationConfig", "OnFailure"], |it| {
                self.destination(it)
            }),
            has_tumbling_window: window.value().is_some_and(|it| *it > 0),
            is_provisioned: self
                .read(&["ProvisionedPollerConfig"], is_provisioned)
                .or(false),
            topics,
            retention,
        }
    }

    fn destination(&self, on_failure: &Value) -> Option<Destination> {
        // SAM makes the queue or the topic if there is only a type.
        if on_failure["Type"] == "SQS" || on_failure["Type"] == "SNS" {
            return Some(Destination::Pointers);
        }
        let address = text(on_failure.get("Destination")?)?;
        Some(match self.template.referred_to(TOPICS, &address) {
            Some(_) => Destination::Pointers,
            None => Destination::of(&address),
        })
    }
}
