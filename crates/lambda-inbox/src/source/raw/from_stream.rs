//! Puts a record of another source into SQS's words, so that handlers and key strategies read every source in the same way.

use super::{RawRecord, Rest};
use crate::source::stream_record::{Origin, StreamRecord, decode};
use aws_lambda_events::encodings::Base64Data;
use aws_lambda_events::sqs::SqsMessageAttribute;
use std::time::{Duration, UNIX_EPOCH};

/// A producer's time that is further ahead is no time. Some producers write microseconds.
const AHEAD_MAX: Duration = Duration::from_secs(24 * 60 * 60);

impl RawRecord {
    /// It has neither a body nor bytes if the item's data is not base64.
    #[cold]
    pub(crate) fn from_stream(item: StreamRecord, position: usize) -> Self {
        let attributes = system_attributes(&item);
        let raw = Self::new(attributes.iter().map(|(name, value)| (&**name, &**value)));
        let id = item.id.as_deref().map(without_nul);
        let id = id.unwrap_or_else(|| format!("without-id-{position}"));
        let (body, bytes) = match item
            .data
            .as_deref()
            .map(|it| decode(it).map(String::from_utf8))
        {
            None => (Some("null".to_owned()), None),
            Some(Some(Ok(text))) => (Some(text), None),
            Some(Some(Err(no_text))) => (None, Some(no_text.into_bytes())),
            Some(None) => (None, None),
        };
        let header = |(name, value): &(String, String)| {
            (name.clone(), attribute(decode(value).unwrap_or_default()))
        };
        Self {
            message_id: Some(id.into()),
            body,
            event_source_arn: item.arn.clone(),
            message_attributes: item.headers.iter().map(header).collect(),
            rest: Rest::Attributes(item.system, attributes),
            origin: Some(Box::new(Origin { item, bytes })),
            ..raw
        }
    }
}

/// Postgres cannot take a NUL, and a statement gets the id and the group.
fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

fn system_attributes(item: &StreamRecord) -> Vec<(String, String)> {
    let group = item.group.as_deref().map(without_nul);
    let latest = UNIX_EPOCH.elapsed().unwrap_or_default() + AHEAD_MAX;
    let is_a_time =
        |it: &u64| item.system.has_aws_timestamp() || Duration::from_millis(*it) < latest;
    let sent_at = item.sent_at.filter(is_a_time);
    let group = group.map(|it| ("MessageGroupId".to_owned(), it));
    let sent_at = sent_at.map(|it| ("SentTimestamp".to_owned(), it.to_string()));
    item.attributes
        .iter()
        .cloned()
        .chain(group)
        .chain(sent_at)
        .collect()
}

fn attribute(value: Vec<u8>) -> SqsMessageAttribute {
    let mut attribute = SqsMessageAttribute::default();
    let data_type = match String::from_utf8(value) {
        Ok(text) => {
            attribute.string_value = Some(text);
            "String"
        }
        Err(no_text) => {
            **attribute.binary_value.insert(Base64Data::default()) = no_text.into_bytes();
            "Binary"
        }
    };
    attribute.data_type = Some(data_type.to_owned());
    attribute
}
