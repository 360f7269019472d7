//! SQS's event becomes records.

use crate::error::EventError;
use crate::json::object::Object;
use crate::outcome::Verdict;
use crate::record::Record;
use crate::source::decode::{decode, salvage};
use crate::source::event;
use crate::source::raw::RawRecord;
use serde_json::value::RawValue;
use std::sync::Arc;

/// The records of an event as SQS writes it.
pub(crate) fn records(usual: Vec<Arc<RawRecord>>) -> Vec<Record> {
    grouped(usual.into_iter().map(Record::new).collect())
}

/// The records of any other event, so that one which does not decode costs itself alone.
///
/// # Errors
/// [`EventError`] if the event is not from SQS.
pub(crate) fn decode_individually(event: &Object<'_>) -> Result<Vec<Record>, EventError> {
    Ok(grouped(
        event::records(event)?.into_iter().map(read_one).collect(),
    ))
}

fn grouped(mut records: Vec<Record>) -> Vec<Record> {
    if records.iter().any(is_fifo) {
        // If one record does not name its group, we treat all as one group, because it might belong to any.
        let are_known = records.iter().all(|record| group(record).is_some());
        for record in &mut records {
            let group = group(record).filter(|_| are_known);
            record.group = Some(group.unwrap_or_default().into());
        }
    }
    records
}

fn read_one(json: &RawValue) -> Record {
    match decode(json) {
        Ok(raw) => Record::new(Arc::new(raw.into())),
        Err(error) => Record {
            rejection: Some(Verdict::poison(error)),
            ..Record::new(Arc::new(salvage(json).into()))
        },
    }
}

/// Only the queue's name shows it. A group id does not: messages of fair queues, which are standard queues, have one too.
fn is_fifo(record: &Record) -> bool {
    let queue = record.raw.event_source_arn.as_ref();
    queue.is_some_and(|arn| arn.ends_with(".fifo"))
}

fn group(record: &Record) -> Option<&str> {
    record.raw.group_id.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(json: &str) -> Record {
        let event = format!(r#"{{"Records":[{json}]}}"#);
        decode_individually(&Object::read(&event))
            .unwrap()
            .remove(0)
    }

    #[test]
    fn an_id_that_cannot_be_reported_is_no_id() {
        let cases = [
            (r#"{"messageId":"a"}"#, Some("a")),
            (r#"{"messageId":""}"#, None),
            (r#"{"messageId":" "}"#, None),
            (r#"{"messageId":null}"#, None),
            (r#"{"messageId":7}"#, None),
            ("{}", None),
            ("null", None),
            ("[1]", None),
        ];
        for (json, id) in cases {
            assert_eq!(one(json).id(), id, "{json}");
        }
    }

    #[test]
    fn fifo_is_told_by_the_queue_name_and_never_by_a_group_id() {
        let cases = [
            (
                r#"{"eventSourceARN":"arn:aws:sqs:eu-central-1:111122223333:orders.fifo"}"#,
                true,
            ),
            (
                r#"{"eventSourceARN":"arn:aws:sqs:eu-central-1:111122223333:orders"}"#,
                false,
            ),
            (r#"{"attributes":{"MessageGroupId":"tenant-1"}}"#, false),
        ];
        for (json, fifo) in cases {
            assert_eq!(one(json).group.is_some(), fifo, "{json}");
        }
    }
}
