//! A common representation for records from all streams and brokers.
//!
//! A record that keeps failing is saved to the `inbox_parked` table in this form. The Node and
//! Python packages use the same format.

use super::system::System;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The name of the attribute that holds the key of a Kafka record, in base64.
pub(crate) const KAFKA_KEY_ATTRIBUTE: &str = "KafkaKey";

/// The attribute that distinguishes identical user records within one aggregated Kinesis record.
/// Its value is the number of earlier user records with the same partition key and data.
pub(crate) const OCCURRENCE_ATTRIBUTE: &str = "EqualPartsBefore";

/// A record from a stream or a broker.
#[derive(Clone, Default)]
pub(crate) struct StreamRecord {
    /// The kind of stream or broker that the record is from.
    pub(crate) system: System,
    /// The source part of the default key, such as `kafka:TOPIC`.
    pub(crate) source: String,
    /// The id part of the default key. Only a RabbitMQ message can lack one.
    pub(crate) id: Option<String>,
    /// The name of the stream, table, topic or queue.
    pub(crate) queue: String,
    /// The ARN of the event source, if the event has one.
    pub(crate) arn: Option<String>,
    /// The equivalent of a FIFO message group, such as the partition key of a Kinesis record.
    pub(crate) group: Option<String>,
    /// The record's timestamp, in milliseconds since the Unix epoch.
    pub(crate) sent_at: Option<u64>,
    /// The body in base64, or `None` if the record has no body, like a Kafka tombstone.
    pub(crate) data: Option<String>,
    /// The headers, with their values in base64. If a name occurs twice, the last value is used.
    pub(crate) headers: Vec<(String, String)>,
    /// The fields that are specific to the source, which the handler sees as system attributes. A
    /// record that was read back from `inbox_parked` may lack them.
    pub(crate) attributes: Vec<(String, String)>,
    /// The header values that an earlier release formatted differently, such as `17.0` for what is
    /// now `17`. That release may have committed the record under a key with the old value. Unlike
    /// `headers`, these values are not base64-encoded or saved to `inbox_parked`.
    pub(crate) legacy_headers: Vec<(String, String)>,
}

/// Encodes bytes as base64.
pub(crate) fn encode_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes base64, or returns `None` if it is invalid.
pub(crate) fn decode_base64(base64: &str) -> Option<Vec<u8>> {
    STANDARD.decode(base64).ok()
}

impl StreamRecord {
    /// Creates an empty record for the stream, table, topic or queue named `queue`.
    pub(crate) fn new(system: System, queue: String) -> Self {
        Self {
            system,
            source: system.key_source(&queue),
            queue,
            ..Self::default()
        }
    }

    /// Returns whether the source stops redelivering this record after a few deliveries.
    pub(crate) fn has_delivery_limit(&self) -> bool {
        self.system.has_delivery_limit(&self.headers)
    }
}
