//! An event becomes records.

use super::{Record, sqs};
use crate::error::EventError;
use crate::json::object::Object;
use crate::outcome::Verdict;
use crate::source;
use crate::source::event::InboxEvent;
use crate::source::item::{Item, Origin, decode};
use crate::source::raw::Raw;
use aws_lambda_events::encodings::Base64Data;
use aws_lambda_events::sqs::{SqsMessage, SqsMessageAttribute};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// A producer's time that is further ahead is no time. Some producers write microseconds.
const AHEAD_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// What an event brings.
pub(crate) enum Delivery {
    /// SQS takes single records back.
    Sqs(Vec<Record>),
    /// The other sources deliver the whole batch again, unless every record is done. It is empty if a person only wants
    /// parked records to run.
    Whole(Vec<Record>),
}

/// The records, in the order of arrival. Drops the event's text, which may be 6 MB.
///
/// # Errors
/// [`EventError`] if the event is from no source that Lambda polls.
pub(crate) fn read(event: InboxEvent) -> Result<Delivery, EventError> {
    if let Some(usual) = event.messages() {
        return Ok(Delivery::Sqs(sqs::records(usual)));
    }
    let event = Object::read(event.object()?);
    match source::items(&event)? {
        Some(items) => Ok(Delivery::Whole(records(items))),
        None => sqs::read_one_by_one(&event).map(Delivery::Sqs),
    }
}

fn records(items: Vec<Item>) -> Vec<Record> {
    let records = items.into_iter().enumerate();
    records
        .map(|(position, item)| item.into_record(position))
        .collect()
}

impl Item {
    /// Puts it into SQS's words, so that handlers and key strategies read every source in the same way.
    #[cold]
    pub(crate) fn into_record(self, position: usize) -> Record {
        let mut message = SqsMessage::default();
        let without_id = || format!("without-id-{position}");
        message.message_id = Some(self.id.clone().unwrap_or_else(without_id));
        message.event_source = Some(self.system().to_owned());
        message.event_source_arn.clone_from(&self.arn);
        // Postgres cannot take a NUL, and a statement gets the group.
        let group = self.group.as_ref().map(|it| it.replace('\0', "\u{fffd}"));
        let latest = UNIX_EPOCH.elapsed().unwrap_or_default() + AHEAD_MAX;
        let sent_at = self
            .sent_at
            .filter(|it| self.has_a_true_time() || Duration::from_millis(*it) < latest);
        for (name, value) in [
            ("MessageGroupId", group),
            ("SentTimestamp", sent_at.map(|it| it.to_string())),
        ] {
            if let Some(value) = value {
                message.attributes.insert(name.to_owned(), value);
            }
        }
        for (name, value) in &self.headers {
            let attribute = attribute(decode(value).unwrap_or_default());
            message.message_attributes.insert(name.clone(), attribute);
        }
        let (mut bytes, mut refusal) = (None, None);
        match self
            .data
            .as_deref()
            .map(|it| decode(it).map(String::from_utf8))
        {
            None => message.body = Some("null".to_owned()),
            Some(Some(Ok(text))) => message.body = Some(text),
            Some(Some(Err(no_text))) => bytes = Some(no_text.into_bytes()),
            Some(None) => refusal = Some(Verdict::poison("the record's data is not base64")),
        }
        let mut raw = Raw::from(message);
        raw.origin = Some(Box::new(Origin { item: self, bytes }));
        Record {
            refusal,
            group: raw.group_id.as_deref().map(Arc::from),
            ..Record::new(Arc::new(raw))
        }
    }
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
