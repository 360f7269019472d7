//! The sources other than SQS, and the rules in which they differ. Each `match` names all of them, so the compiler asks for
//! each rule of a new source.

/// Where a record is from, if not from SQS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum System {
    Kinesis,
    DynamoDb,
    Kafka,
    RabbitMq,
    ActiveMq,
    /// A parked record names a source that we do not know, or cannot be read at all.
    #[default]
    Unknown,
}

impl System {
    /// By the `eventSource` of an event, or of one of its records.
    pub(crate) fn of_event(event_source: &str) -> Option<Self> {
        match event_source {
            "aws:kinesis" => Some(Self::Kinesis),
            "aws:dynamodb" => Some(Self::DynamoDb),
            "aws:kafka" | "SelfManagedKafka" => Some(Self::Kafka),
            "aws:rmq" => Some(Self::RabbitMq),
            "aws:mq" | "aws:amq" => Some(Self::ActiveMq),
            _ => None,
        }
    }

    /// By the [source of a default key](Self::key_source), which a parked record has.
    pub(crate) fn of_key(key_source: &str) -> Self {
        let name = key_source.split(':').next();
        let all = [
            Self::Kinesis,
            Self::DynamoDb,
            Self::Kafka,
            Self::RabbitMq,
            Self::ActiveMq,
        ];
        all.into_iter()
            .find(|it| Some(it.name()) == name)
            .unwrap_or_default()
    }

    /// Its name in keys and spans. It never changes, because keys are stored with it.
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

    /// The source of the default key, for a record of this stream, table, topic or queue. A broker's has no queue in it, because
    /// a dead letter keeps its id and is still the same message.
    pub(crate) fn key_source(self, queue: &str) -> String {
        match self {
            Self::Kinesis | Self::DynamoDb | Self::Kafka => format!("{}:{queue}", self.name()),
            Self::RabbitMq | Self::ActiveMq | Self::Unknown => self.name().to_owned(),
        }
    }

    /// Whether a record's time is AWS's, and not the producer's.
    pub(crate) fn has_aws_timestamp(self) -> bool {
        match self {
            Self::Kinesis | Self::DynamoDb => true,
            Self::Kafka | Self::RabbitMq | Self::ActiveMq | Self::Unknown => false,
        }
    }

    /// Whether each record has an id of its own. If the producer sets it, two records may have the same, or none.
    pub(crate) fn has_unique_ids(self) -> bool {
        match self {
            Self::Kinesis | Self::DynamoDb | Self::Kafka | Self::ActiveMq | Self::Unknown => true,
            Self::RabbitMq => false,
        }
    }

    /// Whether two different records can get the same default key.
    pub(crate) fn may_repeat_keys(self) -> bool {
        match self {
            Self::Kinesis | Self::Kafka | Self::RabbitMq => true,
            Self::DynamoDb | Self::ActiveMq | Self::Unknown => false,
        }
    }

    /// Whether each delivery of a record has the same body. If AWS writes the body, it may add a field between two.
    pub(crate) fn has_fixed_bodies(self) -> bool {
        match self {
            Self::Kinesis | Self::Kafka | Self::RabbitMq | Self::ActiveMq | Self::Unknown => true,
            Self::DynamoDb => false,
        }
    }

    /// Whether the source gives a record with these headers up after a few deliveries.
    pub(crate) fn gives_up_soon(self, headers: &[(String, String)]) -> bool {
        match self {
            Self::Kinesis | Self::DynamoDb | Self::Kafka | Self::Unknown => false,
            // Only quorum queues give up, and they count the deliveries in this header.
            Self::RabbitMq => headers.iter().any(|(name, _)| name == "x-delivery-count"),
            Self::ActiveMq => true,
        }
    }

    /// The shard or partition of the record with this id; `None` if the id does not tell.
    pub(crate) fn shard(self, id: &str) -> Option<&str> {
        match self {
            Self::Kinesis | Self::Kafka => id.split(':').next(),
            Self::DynamoDb | Self::RabbitMq | Self::ActiveMq | Self::Unknown => None,
        }
    }
}
