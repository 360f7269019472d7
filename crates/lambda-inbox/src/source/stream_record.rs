//! A record of any source but SQS, in one form. A parked record is stored in this form, by the packages too.

use super::system::System;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The attribute with the bytes of Kafka's key, in base64.
pub(crate) const KAFKA_KEY: &str = "KafkaKey";

/// The attribute that says how many equal parts of the same Kinesis record stand before this one in its batch.
pub(crate) const EQUAL_PARTS: &str = "EqualPartsBefore";

#[derive(Clone, Default)]
pub(crate) struct StreamRecord {
    pub(crate) system: System,
    /// The source of the default key, such as `kafka:TOPIC`.
    pub(crate) source: String,
    /// The id of the default key. Only a message of RabbitMQ can lack one.
    pub(crate) id: Option<String>,
    /// The name of the stream, table, topic or queue.
    pub(crate) queue: String,
    pub(crate) arn: Option<String>,
    pub(crate) group: Option<String>,
    /// In milliseconds since 1970.
    pub(crate) sent_at: Option<u64>,
    /// The body in base64; `None` if there is none, as in a tombstone.
    pub(crate) data: Option<String>,
    /// The values are in base64. If a name stands twice, the last counts.
    pub(crate) headers: Vec<(String, String)>,
    /// What only its source has. The handler gets them as system attributes. A stored record may lack the field.
    pub(crate) attributes: Vec<(String, String)>,
    /// The headers that an earlier release spelled otherwise, as text. They are not stored.
    pub(crate) legacy_headers: Vec<(String, String)>,
}

/// What a [`RawRecord`](super::raw::Raw) has of a source other than SQS.
pub(crate) struct Origin {
    pub(crate) item: StreamRecord,
    /// The body, if it is no text.
    pub(crate) bytes: Option<Vec<u8>>,
}

pub(crate) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub(crate) fn decode(base64: &str) -> Option<Vec<u8>> {
    STANDARD.decode(base64).ok()
}

impl StreamRecord {
    pub(crate) fn new(system: System, queue: String) -> Self {
        Self {
            system,
            source: system.key_source(&queue),
            queue,
            ..Self::default()
        }
    }

    /// Whether its source gives it up after a few deliveries.
    pub(crate) fn is_given_up_soon(&self) -> bool {
        self.system.gives_up_soon(&self.headers)
    }
}
