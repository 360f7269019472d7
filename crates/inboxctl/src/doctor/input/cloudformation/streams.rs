//! Reads a stack's Kinesis, DynamoDB, Kafka and Amazon MQ mappings.

use super::properties::Properties;
use super::stacks::Template;
use super::unknown::{distinct_placeholder, for_display, unknown_origin};
use crate::doctor::file::{entries, items, text};
use crate::doctor::model::parts::{Function, Queue};
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{
    Destination, SourceKind, StreamInfo, StreamMapping, broker_queue_id, kinesis_retention,
    parse_limit, source_name, strip_consumer_suffix, unsupported_source_line,
};
use serde_json::Value;

const STREAMS: &[&str] = &["AWS::Kinesis::Stream"];
const STREAM_CONSUMERS: &[&str] = &["AWS::Kinesis::StreamConsumer"];
const TABLES: &[&str] = &["AWS::DynamoDB::Table", "AWS::DynamoDB::GlobalTable"];
const TOPICS: &[&str] = &["AWS::SNS::Topic"];

impl<'a> Template<'a> {
    pub(super) fn stream_mappings(self) -> Vec<StreamMapping> {
        let mut mappings = Vec::new();
        for id in self.ids_of_type(&["AWS::Lambda::EventSourceMapping"]) {
            let resource = self.properties(id);
            if let Some(kind) = resource.source_kind() {
                let function =
                    self.function_by_name(&resource.text("FunctionName").unwrap_or_default());
                mappings.push(resource.stream_mapping(kind, function, "EventSourceArn"));
            } else if !resource.reads_sqs() {
                self.note_not_checked(unsupported_source_line(id));
            }
        }
        for id in self.ids_of_type(&["AWS::Serverless::Function"]) {
            let function = self.properties(id);
            for (name, event) in entries(&function.read_silently(&["Events"])) {
                let (kind, source_property) = match event["Type"].as_str() {
                    Some("Kinesis" | "DynamoDB") => (SourceKind::ShardedStream, "Stream"),
                    Some("MSK" | "SelfManagedKafka") => (SourceKind::Kafka, "Stream"),
                    Some("MQ") => (SourceKind::Broker, "Broker"),
                    Some("DocumentDB") => {
                        self.note_not_checked(unsupported_source_line(&format!("{id}.{name}")));
                        continue;
                    }
                    _ => continue,
                };
                let mut mapping =
                    function
                        .event(name)
                        .stream_mapping(kind, self.function(id), source_property);
                if event["Type"] == "DynamoDB" && mapping.stream_info.readers_max.is_none() {
                    mapping.stream_info = StreamInfo::for_table(false);
                }
                mappings.push(mapping);
            }
        }
        mappings
    }

    /// Finds the resource, in any stack, whose `Ref` or ARN attribute appears in `arn`. Returns its
    /// stack and logical ID.
    fn find_by_reference(self, kinds: &'static [&str], arn: &str) -> Option<(Self, &'a str)> {
        self.stacks.templates().find_map(|stack| {
            let is_referenced = |id: &&str| {
                let attributes = ["", ".Arn", ".StreamArn", ".ConsumerARN", ".TopicArn"];
                let mut values = attributes.iter().map(|attribute| {
                    distinct_placeholder(&format!("{id}{attribute}"), stack.index)
                });
                values.any(|value| {
                    value
                        .as_str()
                        .is_some_and(|placeholder| arn.contains(placeholder))
                })
            };
            Some((stack, stack.ids_of_type(kinds).find(is_referenced)?))
        })
    }

    /// Returns the name of a Kinesis or DynamoDB stream, and any settings that the templates
    /// reveal.
    fn stream_info(self, arn: &str) -> (Option<String>, StreamInfo) {
        if let Some((stack, id)) = self.find_by_reference(TABLES, arn) {
            let is_global = items(&stack.properties(id).read_silently(&["Replicas"])).count() > 1;
            return (
                Some(for_display(&stack.tagged_name(id, "TableName"))),
                StreamInfo::for_table(is_global),
            );
        }
        let mut stream_info = StreamInfo::from_arn(arn);
        let consumer = self.find_by_reference(STREAM_CONSUMERS, arn);
        let stream_arn = consumer.and_then(|(stack, id)| stack.properties(id).text("StreamARN"));
        let arn = strip_consumer_suffix(stream_arn.as_deref().unwrap_or(arn));
        stream_info.has_fan_out |= consumer.is_some();
        stream_info.source_table = self.source_table_name(arn);
        let Some((stack, id)) = self.find_kinesis_stream(arn) else {
            return (source_name(arn).map(for_display), stream_info);
        };
        stream_info.retention =
            kinesis_retention(stack.properties(id).number(&["RetentionPeriodHours"]));
        (
            Some(for_display(&stack.tagged_name(id, "Name"))),
            stream_info,
        )
    }

    /// Finds a Kinesis stream by reference in any stack, or else by name in this stack.
    fn find_kinesis_stream(self, arn: &str) -> Option<(Self, &'a str)> {
        self.find_by_reference(STREAMS, arn).or_else(|| {
            let name = source_name(arn).filter(|_| !arn.contains(":dynamodb:"))?;
            let has_name = |id: &&str| self.explicit_name(id, "Name").as_deref() == Some(name);
            Some((self, self.ids_of_type(STREAMS).find(has_name)?))
        })
    }

    /// Returns the name of a DynamoDB table that writes its changes to this Kinesis stream. A
    /// global table specifies a stream for each replica.
    fn source_table_name(self, arn: &str) -> Option<String> {
        const STREAM_PROPERTY: &str = "KinesisStreamSpecification";
        let find_stream = |from: Self, arn: &str| {
            from.find_kinesis_stream(arn)
                .map(|(stack, id)| (stack.index, id))
        };
        let stream = find_stream(self, arn);
        self.stacks.templates().find_map(|stack| {
            let id = stack.ids_of_type(TABLES).find(|id| {
                let [own, replicas] = [STREAM_PROPERTY, "Replicas"]
                    .map(|property| stack.properties(id).read_silently(&[property]));
                let specifications = items(&replicas)
                    .map(|replica| &replica[STREAM_PROPERTY])
                    .chain([&own]);
                let mut arns =
                    specifications.filter_map(|specification| specification["StreamArn"].as_str());
                arns.any(|target| {
                    target == arn || stream.is_some() && find_stream(stack, target) == stream
                })
            })?;
            Some(for_display(&stack.tagged_name(id, "TableName")))
        })
    }
}

impl Properties<'_> {
    /// Returns the kind of source that this mapping reads. Returns `None` for SQS and DocumentDB,
    /// or if the kind cannot be determined.
    fn source_kind(&self) -> Option<SourceKind> {
        let property = |name| self.read_silently(&[name]);
        let arn = text(&property("EventSourceArn")).unwrap_or_default();
        let is_other_source = arn.contains(":sqs:") || arn.contains(":rds:");
        if is_other_source || !property("DocumentDBEventSourceConfig").is_null() {
            return None;
        }
        let topics = property("Topics");
        let queues = property("Queues");
        if let Some(kind) = SourceKind::from_arn(&arn) {
            Some(kind)
        } else if topics.is_array() || property("SelfManagedEventSource").is_object() {
            Some(SourceKind::Kafka)
        } else if queues.is_array() {
            Some(SourceKind::Broker)
        } else if let Some(unknown) = [topics, queues].iter().find(|value| !value.is_null()) {
            self.note_unknown("the kind of source", unknown);
            None
        } else {
            (!property("StartingPosition").is_null()).then_some(SourceKind::ShardedStream)
        }
    }

    /// Reads the mapping's settings. `source_property` is the property that holds the source's ARN.
    fn stream_mapping(
        &self,
        kind: SourceKind,
        function: Function,
        source_property: &str,
    ) -> StreamMapping {
        let topics = Vec::from_iter(items(&self.read_silently(&["Topics"])).filter_map(text));
        let (source, stream_info) = match kind {
            SourceKind::ShardedStream => {
                let arn = self.text(source_property).unwrap_or_default();
                let (name, stream_info) = self.template.stream_info(&arn);
                (Queue::named(name, self.source_id(&arn)), stream_info)
            }
            SourceKind::Kafka => (
                Queue::named(topics.first().map(|topic| for_display(topic)), None),
                StreamInfo::default(),
            ),
            SourceKind::Broker => (self.broker_queue(source_property), StreamInfo::default()),
        };
        let known_text = |value: &Value| text(value).filter(|text| unknown_origin(text).is_none());
        let start = self.read(&["StartingPosition"], known_text);
        // In a SAM event, `ConsumptionMode` is a top-level property.
        let mode_path: &[&str] = match self.values.get("ConsumptionMode") {
            Some(_) => &["ConsumptionMode"],
            None => &["SelfManagedKafkaEventSourceConfig", "ConsumptionMode"],
        };
        let limit = |name| {
            self.read(&[name], parse_limit)
                .or(Setting::Unset)
                .unwrap_or_default()
        };
        let window = self.number(&["TumblingWindowInSeconds"]);
        let is_provisioned = |value: &Value| Some(!value.as_object()?.is_empty());
        StreamMapping {
            common: self.common_mapping(function, source),
            kind,
            starts_at_latest: start.value().is_some_and(|position| position == "LATEST"),
            retries_max: limit("MaximumRetryAttempts"),
            age_seconds_max: limit("MaximumRecordAgeInSeconds"),
            bisects: self.flag("BisectBatchOnFunctionError", false),
            destination: self.read(&["DestinationConfig", "OnFailure"], |on_failure| {
                self.destination(on_failure)
            }),
            has_tumbling_window: window.value().is_some_and(|seconds| *seconds > 0),
            is_provisioned: self
                .read(&["ProvisionedPollerConfig"], is_provisioned)
                .or(false),
            is_queue_mode: self
                .read(mode_path, |value| Some(known_text(value)? == "Queue"))
                .or(false),
            topics,
            stream_info,
        }
    }

    /// Returns the name and ID of the Amazon MQ queue that this mapping reads.
    fn broker_queue(&self, source_property: &str) -> Queue {
        let name = text(&self.read_silently(&["Queues"])[0]);
        let access = self.read_silently(&["SourceAccessConfigurations"]);
        let host = items(&access).find(|entry| entry["Type"] == "VIRTUAL_HOST");
        let id = self
            .text(source_property)
            .zip(name.as_ref())
            .and_then(|(broker, name)| {
                self.source_id(&broker_queue_id(
                    &broker,
                    host.and_then(|host| host["URI"].as_str()),
                    name,
                ))
            });
        Queue::named(name.as_deref().map(for_display), id)
    }

    fn destination(&self, on_failure: &Value) -> Option<Destination> {
        // If only the type is given, SAM generates the queue or topic.
        if on_failure["Type"] == "SQS" || on_failure["Type"] == "SNS" {
            return Some(Destination::MetadataOnly);
        }
        let address = text(on_failure.get("Destination")?)?;
        Some(match self.template.find_by_reference(TOPICS, &address) {
            Some(_) => Destination::MetadataOnly,
            None => Destination::from_address(&address),
        })
    }
}
