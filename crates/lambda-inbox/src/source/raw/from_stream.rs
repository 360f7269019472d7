//! Converts a stream record into the shape of an SQS message, so that handlers and key strategies
//! read every source in the same way.

use super::{OtherFields, RawRecord, StreamFields};
use crate::source::stream_record::{StreamRecord, decode_base64};
use aws_lambda_events::encodings::Base64Data;
use aws_lambda_events::sqs::SqsMessageAttribute;
use std::time::{Duration, UNIX_EPOCH};

/// How far in the future a producer's timestamp may be. A later one is ignored, because some
/// producers write microseconds instead of milliseconds.
const FUTURE_TIMESTAMP_TOLERANCE: Duration = Duration::from_secs(24 * 60 * 60);

impl RawRecord {
    /// Converts a stream record. If it has no id, its message id is derived from its `position` in
    /// the batch.
    ///
    /// If the data is not valid base64, the result has neither a text body nor a binary body, which
    /// [`decode_error`](Self::decode_error) reports.
    #[cold]
    pub(crate) fn from_stream(record: StreamRecord, position: usize) -> Self {
        let attributes = system_attributes(&record);
        let pairs = attributes
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let base = Self::from_system_attributes(pairs);
        let id = match &record.id {
            Some(id) => without_nul(id),
            None => format!("without-id-{position}"),
        };
        let (body, binary_body) = match record.data.as_deref().map(decode_base64) {
            // The record has no data, like a Kafka tombstone.
            None => (Some("null".to_owned()), None),
            // The data is not base64.
            Some(None) => (None, None),
            Some(Some(bytes)) => match String::from_utf8(bytes) {
                Ok(text) => (Some(text), None),
                Err(not_utf8) => (None, Some(not_utf8.into_bytes())),
            },
        };
        let to_attribute = |(name, value): &(String, String)| {
            let bytes = decode_base64(value).unwrap_or_default();
            (name.clone(), message_attribute(bytes))
        };
        Self {
            message_id: Some(id.into()),
            body,
            event_source_arn: record.arn.clone(),
            message_attributes: record.headers.iter().map(to_attribute).collect(),
            other_fields: OtherFields::Stream(record.system, attributes),
            stream: Some(Box::new(StreamFields {
                record,
                binary_body,
            })),
            ..base
        }
    }
}

/// Replaces NUL characters, which Postgres rejects. This is needed for the id and the group,
/// because they are sent to Postgres if the handler is an SQL statement.
fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

/// Returns the record's own attributes, plus its group and timestamp under the attribute names that
/// SQS uses.
fn system_attributes(record: &StreamRecord) -> Vec<(String, String)> {
    let group = record.group.as_deref().map(without_nul);
    let latest = UNIX_EPOCH.elapsed().unwrap_or_default() + FUTURE_TIMESTAMP_TOLERANCE;
    let is_plausible =
        |millis: &u64| record.system.has_aws_timestamp() || Duration::from_millis(*millis) < latest;
    let sent_at = record.sent_at.filter(is_plausible);
    let group = group.map(|group| ("MessageGroupId".to_owned(), group));
    let sent_at = sent_at.map(|millis| ("SentTimestamp".to_owned(), millis.to_string()));
    let own_attributes = record.attributes.iter().cloned();
    own_attributes.chain(group).chain(sent_at).collect()
}

/// Converts a header's value into a `String` attribute, or a `Binary` one if it is not UTF-8.
fn message_attribute(value: Vec<u8>) -> SqsMessageAttribute {
    let mut attribute = SqsMessageAttribute::default();
    let data_type = match String::from_utf8(value) {
        Ok(text) => {
            attribute.string_value = Some(text);
            "String"
        }
        Err(not_utf8) => {
            let mut binary = Base64Data::default();
            *binary = not_utf8.into_bytes();
            attribute.binary_value = Some(binary);
            "Binary"
        }
    };
    attribute.data_type = Some(data_type.to_owned());
    attribute
}
