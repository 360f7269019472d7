//! The supported streams and brokers, and how they differ.
//!
//! The methods that describe a source's behavior use an exhaustive `match`, so a new source does
//! not compile until all of them cover it.
//!
//! # Adding a source
//! A source that Lambda polls needs no change to `service.rs` or to an engine.
//!
//! 1. Add cases to `tests/conformance`, with events and their expected keys, groups and bodies.
//! 2. Add a variant to `System`, and fill in the matches that the compiler reports. Also add it to
//!    `from_event_source` and `from_key_source`, which map names to variants.
//! 3. Add a file to `streams/events/` that converts the event to `StreamRecord`s, like `kafka.rs`,
//!    and call it from `read_records`.
//! 4. Make the cases pass in both packages. `source/events` parses events, and
//!    `streams/parking/note` defines when the source discards a record. For Node, add the event's
//!    type to `index.d.ts`.
//! 5. Add the source to the messages in `error.rs`, and to `docs/guide/other-sources.md`.
//! 6. Update the tools: the test kit's `source/` builds events, `doctor/model/stream.rs` reads
//!    event source mappings, and `crates/inboxctl/init` deploys them with the alarms and
//!    permissions in `deploy/alarms-and-rights.json`.

/// The kind of stream or broker that a record is from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum System {
    Kinesis,
    DynamoDb,
    Kafka,
    RabbitMq,
    ActiveMq,
    /// Used for a record in the `inbox_parked` table that is unreadable or has an unrecognized
    /// source.
    #[default]
    Unknown,
}

impl System {
    /// Returns whether a record's own id is enough to detect a producer's resend. The producer sets
    /// that id in RabbitMQ, and a change in DynamoDB is never resent.
    pub(crate) fn detects_resends(self) -> bool {
        matches!(self, Self::RabbitMq | Self::DynamoDb)
    }

    /// Parses the `eventSource` field of an event or a record.
    pub(crate) fn from_event_source(event_source: &str) -> Option<Self> {
        match event_source {
            "aws:kinesis" => Some(Self::Kinesis),
            "aws:dynamodb" => Some(Self::DynamoDb),
            "aws:kafka" | "SelfManagedKafka" => Some(Self::Kafka),
            "aws:rmq" => Some(Self::RabbitMq),
            "aws:mq" | "aws:amq" => Some(Self::ActiveMq),
            _ => None,
        }
    }

    /// Parses the [source part of a default key](Self::key_source), which is stored with each
    /// parked record.
    pub(crate) fn from_key_source(key_source: &str) -> Self {
        let name = key_source.split(':').next();
        let all = [
            Self::Kinesis,
            Self::DynamoDb,
            Self::Kafka,
            Self::RabbitMq,
            Self::ActiveMq,
        ];
        all.into_iter()
            .find(|system| Some(system.name()) == name)
            .unwrap_or_default()
    }

    /// Returns the name used in keys and spans. It must never change, because existing keys in the
    /// database contain it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kinesis => "kinesis",
            Self::DynamoDb => "dynamodb",
            Self::Kafka => "kafka",
            Self::RabbitMq => "rabbitmq",
            Self::ActiveMq => "activemq",
            Self::Unknown => "unknown",
        }
    }

    /// Returns the source part of the default key. `queue` is the name of the stream, table, topic
    /// or queue. The name is omitted for RabbitMQ and ActiveMQ, because a message that moves to a
    /// dead-letter queue keeps its id and is still the same message.
    pub(crate) fn key_source(self, queue: &str) -> String {
        match self {
            Self::Kinesis | Self::DynamoDb | Self::Kafka => format!("{}:{queue}", self.name()),
            Self::RabbitMq | Self::ActiveMq | Self::Unknown => self.name().to_owned(),
        }
    }

    /// Returns whether a record's timestamp is set by AWS rather than by the producer.
    pub(crate) fn has_aws_timestamp(self) -> bool {
        match self {
            Self::Kinesis | Self::DynamoDb => true,
            Self::Kafka | Self::RabbitMq | Self::ActiveMq | Self::Unknown => false,
        }
    }

    /// Returns whether the source assigns an id to each record. If the producer sets the id
    /// instead, it may be missing or shared by two records.
    pub(crate) fn has_unique_ids(self) -> bool {
        match self {
            Self::Kinesis | Self::DynamoDb | Self::Kafka | Self::ActiveMq | Self::Unknown => true,
            Self::RabbitMq => false,
        }
    }

    /// Returns whether two different records can get the same default key. This is possible even if
    /// `has_unique_ids` is true. For example, the user records within an aggregated Kinesis record
    /// share an id. Their keys differ only by an index, which depends on where the batch begins.
    pub(crate) fn may_repeat_keys(self) -> bool {
        match self {
            Self::Kinesis | Self::Kafka | Self::RabbitMq => true,
            Self::DynamoDb | Self::ActiveMq | Self::Unknown => false,
        }
    }

    /// Returns whether every delivery of a record has the same body. AWS generates the body of a
    /// DynamoDB Streams record, and might add a field to it between two deliveries.
    pub(crate) fn has_stable_body(self) -> bool {
        match self {
            Self::Kinesis | Self::Kafka | Self::RabbitMq | Self::ActiveMq | Self::Unknown => true,
            Self::DynamoDb => false,
        }
    }

    /// Returns whether the source limits how many times it redelivers a record. For RabbitMQ, this
    /// depends on the record's headers.
    pub(crate) fn has_delivery_limit(self, headers: &[(String, String)]) -> bool {
        match self {
            Self::Kinesis | Self::DynamoDb | Self::Kafka | Self::Unknown => false,
            // Only quorum queues have a limit, and they count the deliveries in this header.
            Self::RabbitMq => headers.iter().any(|(name, _)| name == "x-delivery-count"),
            Self::ActiveMq => true,
        }
    }

    /// Returns the shard or partition of the record with this id, if the id contains it.
    pub(crate) fn shard(self, id: &str) -> Option<&str> {
        match self {
            Self::Kinesis | Self::Kafka => id.split(':').next(),
            Self::DynamoDb | Self::RabbitMq | Self::ActiveMq | Self::Unknown => None,
        }
    }
}
