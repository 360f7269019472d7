//! An event becomes records.

use super::{Record, sqs};
use crate::error::EventError;
use crate::json::object::Object;
use crate::outcome::Verdict;
use crate::source;
use crate::source::event::InboxEvent;
use crate::source::raw::RawRecord;
use crate::source::stream_record::StreamRecord;
use std::sync::Arc;

/// What an event brings.
pub(crate) enum Delivery {
    /// SQS takes single records back.
    Sqs(Vec<Record>),
    /// The other sources deliver the whole batch again, unless every record is done.
    Whole(Vec<Record>),
    /// A person wants the stored and due records to run, and may have named their source.
    Parked(Option<String>),
    /// `inboxctl verify` asks about a probe. Without one, it only wants to know who we are.
    Verify(Question, Vec<Record>),
}

/// What `inboxctl verify` wants for its probe.
#[derive(Clone, Copy)]
pub(crate) enum Question {
    /// Only say whether it has committed.
    LookUp,
    /// Process it, as if SQS had delivered it.
    Probe,
}

impl Delivery {
    pub(crate) fn into_records(self) -> Vec<Record> {
        match self {
            Self::Sqs(records) | Self::Whole(records) | Self::Verify(_, records) => records,
            Self::Parked(_) => Vec::new(),
        }
    }
}

/// The records, in the order of arrival. Drops the event's text, which may be 6 MB.
///
/// # Errors
/// [`EventError`] if the event is from no source that Lambda polls.
pub(crate) fn read(event: InboxEvent, partition_order: bool) -> Result<Delivery, EventError> {
    if let Some(usual) = event.messages() {
        return Ok(Delivery::Sqs(sqs::records(usual)));
    }
    let event = Object::read(event.object()?);
    let verify = |question| Ok(Delivery::Verify(question, sqs::read_one_by_one(&event)?));
    match event.text("lambdaInbox").as_deref() {
        Some("look-up") => return verify(Question::LookUp),
        Some("probe") => return verify(Question::Probe),
        Some("parked") => {
            let source = event.text("source").map(|it| it.trim().to_owned());
            return Ok(Delivery::Parked(source.filter(|it| !it.is_empty())));
        }
        _ => {}
    }
    match source::items(&event, partition_order)? {
        Some(items) if items.is_empty() => Ok(Delivery::Parked(None)),
        Some(items) => {
            let items = items.into_iter().enumerate();
            let records = items.map(|(position, item)| Record::from_stream(item, position));
            Ok(Delivery::Whole(records.collect()))
        }
        None => sqs::read_one_by_one(&event).map(Delivery::Sqs),
    }
}

impl Record {
    /// The record of a source other than SQS.
    #[cold]
    pub(crate) fn from_stream(item: StreamRecord, position: usize) -> Self {
        let raw = RawRecord::from_stream(item, position);
        Self {
            rejection: raw.undecoded().map(Verdict::poison),
            group: raw.group_id.as_deref().map(Arc::from),
            ..Self::new(Arc::new(raw))
        }
    }
}
