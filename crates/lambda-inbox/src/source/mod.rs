//! Reads the events of the six sources. The event itself says which source it is.

pub(crate) mod decode;
pub(crate) mod event;
mod kafka;
mod mq;
mod nil;
mod packed;
pub(crate) mod raw;
pub(crate) mod stream_record;
mod streams;
pub(crate) mod system;

pub(crate) use self::nil::is_nil;

use self::stream_record::StreamRecord;
use self::system::System;
use crate::error::EventError;
use crate::json::object::Object;

/// `None` if the event is not from one of the other five sources. Cold code is compiled for size, and consumers of SQS link it too.
#[cold]
pub(crate) fn items(
    event: &Object<'_>,
    partition_order: bool,
) -> Result<Option<Vec<StreamRecord>>, EventError> {
    // It wants a state in the response, and the last one of a window may have no record.
    if event.has("window") && event.has("state") {
        return Err(EventError::Window);
    }
    let records = event.objects("Records").unwrap_or_default();
    let source = records
        .iter()
        .chain([event])
        .find_map(|it| it.text("eventSource"));
    let event_source = source.unwrap_or_default();
    let items = match System::of_event(&event_source) {
        Some(System::Kinesis | System::DynamoDb) if records.is_empty() => return Ok(None),
        Some(System::Kinesis) => streams::kinesis(&records),
        Some(System::DynamoDb) => records.iter().map(streams::dynamodb).collect(),
        Some(System::Kafka) => kafka::items(event, partition_order),
        Some(System::RabbitMq) => mq::rabbitmq(event),
        Some(System::ActiveMq) => mq::activemq(event),
        Some(System::Unknown) | None => return Ok(None),
    };
    items.map(Some).map_err(|field| EventError::Lacks {
        event_source,
        field,
    })
}
