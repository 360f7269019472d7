//! Simulates events and event source mappings for streams and message brokers, including retries
//! after a failure.
//!
//! ```
//! use lambda_inbox_testkit::source::{Item, Source};
//!
//! let event = Source::Kafka.event(&[Item::new(41, r#"{"amount":250}"#).key("account-7")]);
//! assert_eq!(event["records"]["orders-0"][0]["offset"], 41);
//! ```
//!
//! A [`Mapping`] follows AWS's documentation, but has not been compared with Lambda's own pollers.
//! If the inbox stores or parks a record because it keeps failing, the mapping sees a
//! success, so the record appears in the `lambda_inbox.inbox_parked` table rather than in
//! [`Delivered::given_up`].
//!
//! ```no_run
//! use lambda_inbox_testkit::consumer::Consumer;
//! use lambda_inbox_testkit::source::{Item, Mapping, Source};
//!
//! async fn deliver_twice(consumer: &mut impl Consumer) {
//!     let batch = [
//!         Item::new(0, "payment 0").key("account-7"),
//!         Item::new(1, "payment 1").key("account-7").header("type", "refund"),
//!     ];
//!     let mut mapping = Mapping::new(Source::Kafka);
//!     mapping.retries = Some(3); // without a limit, a batch that fails is retried forever
//!     mapping.bisects = true;
//!     // The second delivery simulates a lost offset commit. Expect two effects, not four.
//!     for _ in 0..2 {
//!         let delivered = mapping.deliver(&batch, consumer).await;
//!         assert!(delivered.given_up.is_empty());
//!     }
//! }
//! ```

mod events;
mod mapping;

use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

pub use events::pack;
pub use mapping::{Delivered, Mapping};

/// A kind of stream or message broker. The simulated mapping does not support partial batch
/// responses for these sources, so an invocation succeeds or fails as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Source {
    /// A Kinesis data stream.
    Kinesis,
    /// The stream of a DynamoDB table.
    DynamoDb,
    /// A Kafka topic.
    Kafka,
    /// A RabbitMQ queue.
    RabbitMq,
    /// An ActiveMQ queue.
    ActiveMq,
}

impl Source {
    /// All sources.
    pub const ALL: &[Self] = &[
        Self::Kinesis,
        Self::DynamoDb,
        Self::Kafka,
        Self::RabbitMq,
        Self::ActiveMq,
    ];

    /// Returns the source's name in lower case, such as `dynamodb`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kinesis => "kinesis",
            Self::DynamoDb => "dynamodb",
            Self::Kafka => "kafka",
            Self::RabbitMq => "rabbitmq",
            Self::ActiveMq => "activemq",
        }
    }

    /// Returns whether items with the same key keep their order.
    pub fn is_ordered(self) -> bool {
        !matches!(self, Self::RabbitMq | Self::ActiveMq)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Source {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let mut all = Self::ALL.iter().copied();
        let found = all.find(|source| source.name().eq_ignore_ascii_case(name.trim()));
        found.ok_or_else(|| {
            format!("unknown source {name:?}; use kinesis, dynamodb, kafka, rabbitmq or activemq")
        })
    }
}

/// A stream record or broker message. The stream, table, topic or queue is always named `orders`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Item {
    /// The shard or partition number.
    pub partition: u32,
    /// The position in the shard or partition. A stream record's id is derived from `partition` and
    /// `offset`.
    pub offset: u64,
    /// The partition key on Kinesis, the table item's key on DynamoDB, or the record's key on
    /// Kafka.
    pub key: Option<String>,
    /// The message id on RabbitMQ and ActiveMQ.
    pub id: Option<String>,
    /// The body. `None` is a tombstone on Kafka, and a `REMOVE` on DynamoDB. On DynamoDB, the body
    /// is the string at `/dynamodb/NewImage/body/S`.
    pub body: Option<Vec<u8>>,
    /// The headers on Kafka, RabbitMQ and ActiveMQ.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The time at which the item was sent.
    pub sent_at: SystemTime,
}

impl Item {
    /// Creates an item at this offset of partition 0, with the current time and no key. Its id is
    /// `m-` followed by the offset.
    pub fn new(offset: u64, body: impl Into<Vec<u8>>) -> Self {
        Self {
            partition: 0,
            offset,
            key: None,
            id: Some(format!("m-{offset}")),
            body: Some(body.into()),
            headers: Vec::new(),
            sent_at: SystemTime::now(),
        }
    }

    /// Sets the key.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }
}
