//! The event as Lambda delivers it, kept as text.
//!
//! A typed event fails as a whole: one record that does not fit would send the other nine back too. So we check only
//! the event's shape here, and decode each record on its own.

use super::raw::RawRecord;
use crate::error::EventError;
use crate::json::object::Object;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use std::sync::Arc;

/// An invocation's undecoded event. It deserialises from any JSON, so that [`InboxService`](crate::InboxService) can
/// refuse a wrong event with a text that names the fix.
#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
pub struct InboxEvent(Box<RawValue>);

impl InboxEvent {
    /// Takes an event's JSON text, for example from a file.
    ///
    /// # Errors
    /// If `json` is not JSON.
    pub fn from_json(json: impl Into<String>) -> Result<Self, serde_json::Error> {
        RawValue::from_string(json.into()).map(Self)
    }

    /// The event's messages if all records are as SQS writes them. This reads the text once instead of twice.
    /// `None` if we must decode them one by one.
    pub(crate) fn messages(&self) -> Option<Vec<Arc<RawRecord>>> {
        #[derive(Deserialize)]
        struct Messages {
            #[serde(rename = "Records")]
            records: Vec<Arc<RawRecord>>,
            #[serde(rename = "lambdaInbox")]
            command: Option<IgnoredAny>,
        }
        let Messages { records, command } = serde_json::from_str(self.object().ok()?).ok()?;
        Some(records).filter(|it| !it.is_empty() && command.is_none())
    }

    /// The event's text, if it is an object. serde also reads a struct from a list of its values.
    pub(crate) fn object(&self) -> Result<&str, EventError> {
        let text = Some(self.0.get()).filter(|text| text.starts_with('{'));
        text.ok_or(EventError::NotAnObject)
    }
}

/// The raw records of an SQS event.
pub(crate) fn records<'a>(event: &Object<'a>) -> Result<Vec<&'a RawValue>, EventError> {
    let records = event.list("Records").ok_or_else(|| refusal(event))?;
    match foreign_source(&records) {
        Some(event_source) => Err(EventError::OtherSource { event_source }),
        None => Ok(records),
    }
}

fn refusal(event: &Object<'_>) -> EventError {
    let what = if event.has("Records") {
        return EventError::RecordsNotAList;
    } else if event.has("records") {
        return EventError::LowerCaseRecords;
    } else if event.has("detail-type") {
        "an EventBridge or schedule event"
    } else if event.has("requestContext") {
        "an HTTP request"
    } else {
        "an object without \"Records\""
    };
    EventError::Unrecognised { what }
}

/// The event's source if none of its records is from SQS. SNS spells the field with a capital.
fn foreign_source(records: &[&RawValue]) -> Option<String> {
    let mut foreign = None;
    for record in records {
        let record = Object::read(record.get());
        let source = record.raw("eventSource").or(record.raw("EventSource"))?;
        foreign = Some(
            serde_json::from_str(source)
                .ok()
                .filter(|it: &String| it != SQS)?,
        );
    }
    foreign
}

const SQS: &str = "aws:sqs";

#[cfg(test)]
mod tests {
    use super::*;

    fn records(json: &str) -> Result<usize, EventError> {
        let event: InboxEvent = serde_json::from_str(json).unwrap();
        super::records(&Object::read(event.object()?)).map(|records| records.len())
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
