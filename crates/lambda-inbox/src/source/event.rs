//! The event as Lambda delivers it, still as JSON text.
//!
//! Deserializing into a typed event fails as a whole, so one malformed record would cause the rest
//! of the batch to be redelivered too. The inbox therefore keeps the text. It first tries to decode
//! all records in one pass ([`InboxEvent::decode_sqs_records`]). If that fails, it checks only the
//! event's shape ([`records`]) and decodes each record separately.

use super::raw::RawRecord;
use crate::error::EventError;
use crate::json::object::Object;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::sync::Arc;

/// The `eventSource` of an SQS record.
const SQS_EVENT_SOURCE: &str = "aws:sqs";

/// The undecoded event of an invocation.
///
/// It deserializes from any JSON, so that [`InboxService`](crate::InboxService) can reject the
/// wrong kind of event with an error message that explains the fix.
///
/// It serializes to the same JSON, so a tower layer or a wrapper can read it with `serde_json`.
/// That JSON and the `Debug` output contain the message bodies, so do not log them.
///
/// ```
/// let event = lambda_inbox::InboxEvent::from_json(r#"{"Records": [{"body": "7"}]}"#)?;
/// let json = serde_json::to_value(&event)?;
/// assert_eq!(json["Records"].as_array().map(Vec::len), Some(1));
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(transparent)]
pub struct InboxEvent(Box<RawValue>);

impl InboxEvent {
    /// Creates an event from JSON text, for example the contents of a file.
    ///
    /// # Errors
    /// If `json` is not valid JSON.
    pub fn from_json(json: impl Into<String>) -> Result<Self, serde_json::Error> {
        RawValue::from_string(json.into()).map(Self)
    }

    /// Decodes all messages of a well-formed SQS event in a single pass over the text. This is the
    /// fast path.
    ///
    /// Returns `None` if any record differs from what SQS writes, if there are no records, or if
    /// the event has a `lambdaInbox` field, which holds the command of a direct invocation. The
    /// caller must then inspect the event more closely.
    pub(crate) fn decode_sqs_records(&self) -> Option<Vec<Arc<RawRecord>>> {
        #[derive(Deserialize)]
        struct SqsEvent {
            #[serde(rename = "Records")]
            records: Vec<Arc<RawRecord>>,
            #[serde(rename = "lambdaInbox")]
            command: Option<IgnoredAny>,
        }
        let json = self.object_json().ok()?;
        let SqsEvent { records, command } = serde_json::from_str(json).ok()?;
        if records.is_empty() || command.is_some() {
            return None;
        }
        Some(records)
    }

    /// Returns the event's JSON text if it is an object. The check is needed because serde would
    /// also deserialize a struct from an array of its values.
    pub(crate) fn object_json(&self) -> Result<&str, EventError> {
        let json = self.0.get();
        if !json.starts_with('{') {
            return Err(EventError::NotAnObject);
        }
        Ok(json)
    }
}

/// Returns the JSON of each record of an SQS event, without decoding it.
///
/// # Errors
/// [`EventError`] if the event has no `Records` array, or if all records are from another service.
pub(crate) fn records<'a>(event: &Object<'a>) -> Result<Vec<&'a RawValue>, EventError> {
    let records = event
        .list("Records")
        .ok_or_else(|| no_records_error(event))?;
    match non_sqs_source(&records) {
        Some(event_source) => Err(EventError::OtherSource { event_source }),
        None => Ok(records),
    }
}

/// Returns the error for an event without a `Records` array. If possible, the error says what kind
/// of event it appears to be.
fn no_records_error(event: &Object<'_>) -> EventError {
    if event.has("Records") {
        return EventError::RecordsNotAList;
    }
    if event.has("records") {
        return EventError::LowerCaseRecords;
    }
    let what = if event.has("detail-type") {
        "an EventBridge or schedule event"
    } else if event.has("requestContext") {
        "an HTTP request"
    } else {
        "an object without \"Records\""
    };
    EventError::Unrecognised { what }
}

/// Returns the source of the last record, if every record names a source other than SQS.
fn non_sqs_source(records: &[&RawValue]) -> Option<String> {
    let mut last_source = None;
    for record in records {
        let record = Object::read(record.get());
        // SNS capitalizes the field's name.
        let source_json = record.raw("eventSource").or(record.raw("EventSource"))?;
        let source: String = serde_json::from_str(source_json).ok()?;
        if source == SQS_EVENT_SOURCE {
            return None;
        }
        last_source = Some(source);
    }
    last_source
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(json: &str) -> Result<usize, EventError> {
        let event: InboxEvent = serde_json::from_str(json).unwrap();
        super::records(&Object::read(event.object_json()?)).map(|records| records.len())
    }

    #[test]
    fn an_event_that_is_not_from_sqs_is_an_error_with_a_clear_text() {
        let cases = [
            (
                r#"{"detail-type":"Scheduled Event","source":"aws.events"}"#,
                "schedule event",
            ),
            (r#"{"records":[{"messageId":"1"}]}"#, "capital R"),
            (
                r#"{"Records":[{"eventSource":"aws:kinesis","kinesis":{}}]}"#,
                "aws:kinesis",
            ),
            (
                r#"{"Records":[{"EventSource":"aws:sns","Sns":{}}]}"#,
                "aws:sns",
            ),
            (r#"{"requestContext":{}}"#, "HTTP request"),
            (r#"{"Records":null}"#, "without \"Records\""),
            (r#"{"Records":{}}"#, "not a list"),
            ("{}", "without \"Records\""),
            ("[]", "not a JSON object"),
            ("null", "not a JSON object"),
            ("\"x\"", "not a JSON object"),
        ];
        for (json, text) in cases {
            let error = records(json).unwrap_err().to_string();
            assert!(error.contains(text), "{json}: {error}");
        }
    }

    #[test]
    fn an_sqs_event_gives_its_records_whatever_they_hold() {
        let cases = [
            (r#"{"Records":[]}"#, 0),
            (
                r#"{"Records":[{"messageId":"1","eventSource":"aws:sqs"},null,7]}"#,
                3,
            ),
            (r#"{"Records":[{"messageId":"1"}]}"#, 1),
        ];
        for (json, count) in cases {
            assert_eq!(records(json), Ok(count), "{json}");
        }
    }
}
