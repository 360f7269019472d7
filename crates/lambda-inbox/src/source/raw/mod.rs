//! A record as it came.
//!
//! An [`SqsMessage`] takes twenty allocations, and few handlers ask for one. So we keep the fields that the inbox reads, pack
//! the others into one text, and make the `SqsMessage` if somebody asks.

mod from_stream;

use super::stream_record::{Origin, StreamRecord};
use super::system::System;
use crate::json::object::Fields;
use aws_lambda_events::sqs::{SqsMessage, SqsMessageAttribute};
use serde::{Deserialize, Deserializer};
use std::collections::HashMap;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

/// It deserialises only from a record as AWS writes it. Any other is read as an [`SqsMessage`] and converted.
pub(crate) struct RawRecord {
    pub(crate) message_id: Option<Arc<str>>,
    pub(crate) body: Option<String>,
    pub(crate) event_source_arn: Option<String>,
    pub(crate) message_attributes: HashMap<String, SqsMessageAttribute>,
    pub(crate) receive_count: NonZeroU32,
    pub(crate) sent_at: Option<SystemTime>,
    pub(crate) group_id: Option<String>,
    pub(crate) trace_header: Option<String>,
    /// `None` for SQS.
    origin: Option<Box<Origin>>,
    rest: Rest,
    whole: OnceLock<Box<SqsMessage>>,
}

/// The fields that the inbox does not read for each record.
enum Rest {
    /// A line each for the receipt, the two hashes and the region, then for the name and the value of each attribute.
    Lines(String),
    Message(Box<SqsMessage>),
    /// Another source has only these system attributes.
    Attributes(System, Vec<(String, String)>),
}

/// A `&str` borrows from JSON that has no escape, so it has no line end either.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Usual<'a> {
    message_id: &'a str,
    receipt_handle: &'a str,
    body: String,
    md5_of_body: &'a str,
    md5_of_message_attributes: Option<&'a str>,
    #[serde(borrow)]
    attributes: Fields<&'a str, &'a str>,
    message_attributes: HashMap<String, SqsMessageAttribute>,
    #[serde(rename = "eventSource")]
    _event_source: Sqs,
    #[serde(rename = "eventSourceARN")]
    event_source_arn: String,
    aws_region: &'a str,
}

#[derive(Deserialize)]
enum Sqs {
    #[serde(rename = "aws:sqs")]
    Sqs,
}

/// The line of a field that is absent. No borrowed text has a control character.
const ABSENT: &str = "\0";

impl RawRecord {
    fn new<'a>(attributes: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut raw = Self {
            message_id: None,
            body: None,
            event_source_arn: None,
            message_attributes: HashMap::new(),
            receive_count: NonZeroU32::MIN,
            sent_at: None,
            group_id: None,
            trace_header: None,
            origin: None,
            rest: Rest::Lines(String::new()),
            whole: OnceLock::new(),
        };
        for (name, value) in attributes {
            match name {
                "ApproximateReceiveCount" => {
                    raw.receive_count = value.parse().unwrap_or(NonZeroU32::MIN);
                }
                "SentTimestamp" => {
                    let since = value.parse().ok().map(Duration::from_millis);
                    raw.sent_at = since.and_then(|it| SystemTime::UNIX_EPOCH.checked_add(it));
                }
                "MessageGroupId" => raw.group_id = Some(value.to_owned()),
                "AWSTraceHeader" => raw.trace_header = Some(value.to_owned()),
                _ => {}
            }
        }
        raw
    }

    /// An attribute that SQS itself has set.
    pub(crate) fn system_attribute(&self, name: &str) -> Option<&str> {
        let mut lines = match &self.rest {
            Rest::Lines(lines) => lines.split('\n').skip(4),
            Rest::Message(message) => return Some(message.attributes.get(name)?),
            Rest::Attributes(_, all) => return Some(&all.iter().find(|it| it.0 == name)?.1),
        };
        std::iter::from_fn(|| lines.next().zip(lines.next()))
            .find_map(|(it, value)| (it == name).then_some(value))
    }

    /// Whether the record is from SQS, rather than from a stream or a broker.
    pub(crate) fn is_from_sqs(&self) -> bool {
        self.origin.is_none()
    }

    /// Returns the record in its stream's own form, or `None` if it is from SQS.
    pub(crate) fn stream(&self) -> Option<&StreamRecord> {
        self.origin.as_ref().map(|origin| &origin.item)
    }

    /// The body, if it is no text.
    pub(crate) fn binary_body(&self) -> Option<&[u8]> {
        self.origin.as_ref()?.bytes.as_deref()
    }

    /// Whether the source has sent no body, which reads as JSON's `null`.
    pub(crate) fn is_tombstone(&self) -> bool {
        self.origin
            .as_ref()
            .is_some_and(|it| it.item.data.is_none())
    }

    pub(crate) fn is_from(&self, system: System) -> bool {
        self.origin
            .as_ref()
            .is_some_and(|it| it.item.system == system)
    }

    /// Why a record of another source cannot be read, if so.
    pub(crate) fn decode_error(&self) -> Option<&'static str> {
        let reason = match self.is_from(System::Kafka) {
            true => "the record's value is not base64",
            false => "the record's data is not base64",
        };
        (self.body.is_none() && self.binary_body().is_none()).then_some(reason)
    }

    /// All of the record. The first call copies the body.
    pub(crate) fn sqs_message(&self) -> &SqsMessage {
        self.whole.get_or_init(|| {
            let mut whole = match &self.rest {
                Rest::Lines(lines) => Box::new(unpack(lines)),
                Rest::Message(message) => message.clone(),
                Rest::Attributes(system, all) => {
                    let mut message = Box::<SqsMessage>::default();
                    message.event_source = Some(system.name().to_owned());
                    message.attributes.extend(all.iter().cloned());
                    message
                }
            };
            whole.message_id = self.message_id.as_deref().map(str::to_owned);
            whole.body.clone_from(&self.body);
            whole.event_source_arn.clone_from(&self.event_source_arn);
            whole.message_attributes = self.message_attributes.clone();
            whole
        })
    }
}

fn unpack(lines: &str) -> SqsMessage {
    let mut lines = lines.split('\n');
    let mut next = || lines.next().filter(|it| *it != ABSENT).map(str::to_owned);
    let mut message = SqsMessage::default();
    message.event_source = Some("aws:sqs".to_owned());
    message.receipt_handle = next();
    message.md5_of_body = next();
    message.md5_of_message_attributes = next();
    message.aws_region = next();
    while let (Some(name), Some(value)) = (next(), next()) {
        message.attributes.insert(name, value);
    }
    message
}

impl<'de> Deserialize<'de> for RawRecord {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Usual::deserialize(json).map(Self::from)
    }
}

impl From<Usual<'_>> for RawRecord {
    fn from(usual: Usual<'_>) -> Self {
        let attributes = || usual.attributes.0.iter().copied();
        let mut lines = String::with_capacity(usual.receipt_handle.len() + 320);
        lines.push_str(usual.receipt_handle);
        let md5_of_attributes = usual.md5_of_message_attributes.unwrap_or(ABSENT);
        let fields = [usual.md5_of_body, md5_of_attributes, usual.aws_region];
        for line in fields
            .into_iter()
            .chain(attributes().flat_map(<[_; 2]>::from))
        {
            lines.push('\n');
            lines.push_str(line);
        }
        let raw = Self::new(attributes());
        Self {
            message_id: Some(usual.message_id.into()),
            body: Some(usual.body),
            event_source_arn: Some(usual.event_source_arn),
            message_attributes: usual.message_attributes,
            rest: Rest::Lines(lines),
            ..raw
        }
    }
}

impl From<SqsMessage> for RawRecord {
    fn from(mut message: SqsMessage) -> Self {
        let attributes = message.attributes.iter();
        let raw = Self::new(attributes.map(|(name, value)| (&**name, &**value)));
        Self {
            message_id: message.message_id.take().map(Arc::from),
            body: message.body.take(),
            event_source_arn: message.event_source_arn.take(),
            message_attributes: std::mem::take(&mut message.message_attributes),
            rest: Rest::Message(Box::new(message)),
            ..raw
        }
    }
}

impl fmt::Debug for RawRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sqs_message().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_testkit::event::{Record, event};
    use serde_json::{Value, json};

    fn record(change: impl FnOnce(&mut Value)) -> String {
        let mut record = event([Record::new("{\"a\":\n1}")])["Records"][0].take();
        change(&mut record);
        record.to_string()
    }

    #[test]
    fn the_whole_record_is_the_same_whichever_way_it_was_read() {
        let attribute = json!({"k": {"stringValue": "a\nb", "dataType": "String"}});
        for json in [
            record(|_| ()),
            record(|it| it["md5OfMessageAttributes"] = json!("")),
            record(|it| it["md5OfMessageAttributes"] = json!(null)),
            record(|it| it["attributes"] = json!({})),
            record(|it| it["attributes"] = json!({"": "", "MessageGroupId": "g", "New": "é"})),
            record(|it| it["messageAttributes"] = attribute),
        ] {
            let message: SqsMessage = serde_json::from_str(&json).unwrap();
            let packed: RawRecord = serde_json::from_str(&json).unwrap();
            assert_eq!(packed.sqs_message(), &message);
            for name in ["SenderId", "New", "g", ""] {
                assert_eq!(
                    packed.system_attribute(name),
                    message.attributes.get(name).map(String::as_str)
                );
            }
            assert_eq!(RawRecord::from(message.clone()).sqs_message(), &message);
        }
    }

    #[test]
    fn a_record_that_would_lose_something_is_not_packed() {
        for json in [
            record(|it| it["attributes"]["SenderId"] = json!("a\nb")),
            record(|it| it["md5OfBody"] = json!("\0")),
            record(|it| it["eventSource"] = json!("aws:kinesis")),
            record(|it| it["new"] = json!(1)),
        ] {
            assert!(serde_json::from_str::<RawRecord>(&json).is_err(), "{json}");
        }
    }

    #[test]
    fn metadata_that_makes_no_sense_is_absent_and_harmless() {
        for (count, sent) in [("0", "-1"), ("x", "soon"), ("", "99999999999999999999")] {
            let attributes = [("ApproximateReceiveCount", count), ("SentTimestamp", sent)];
            let raw = RawRecord::new(attributes.into_iter());
            assert_eq!((raw.receive_count.get(), raw.sent_at), (1, None));
        }
    }
}
