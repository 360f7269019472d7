//! Kinesis and DynamoDB streams.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-kinesis.html>,
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-ddb.html>

use super::packed::unpack;
use crate::json::object::{Lacks, Object};
use crate::source::stream_record::{EQUAL_PARTS, StreamRecord, decode, encode};
use crate::source::system::System;
use serde_json::Value;
use std::collections::HashMap;

/// Parts of a packed record share its `eventID`, also if Lambda has unpacked them. So those after the first get a number.
pub(super) fn kinesis(records: &[Object<'_>]) -> Result<Vec<StreamRecord>, Lacks> {
    let mut items = Vec::with_capacity(records.len());
    let (mut previous, mut number) = (String::new(), 0_u32);
    let mut seen = HashMap::new();
    for record in records {
        let (id, kinesis) = (record.needed("eventID")?, record.object("kinesis"));
        let whole = StreamRecord {
            sent_at: kinesis.time("approximateArrivalTimestamp", 1000.0),
            ..of_stream(System::Kinesis, record)?
        };
        if id != previous {
            number = 0;
            seen.clear();
        }
        let data = kinesis.text("data").ok_or("data")?;
        let parts = match data.starts_with(PACKED) {
            true => decode(&data).and_then(|bytes| unpack(&bytes)),
            false => None,
        };
        let parts = match parts {
            Some(parts) => parts
                .into_iter()
                .map(|(key, data)| (Some(key), encode(&data)))
                .collect(),
            // If the stream distributes records by itself, a producer may leave the key out.
            None => vec![(kinesis.text("partitionKey"), data)],
        };
        for (group, data) in parts {
            let equal = seen.entry((group.clone(), data.clone())).or_insert(0_u32);
            let attribute = (*equal > 0).then(|| (EQUAL_PARTS.to_owned(), equal.to_string()));
            *equal += 1;
            items.push(StreamRecord {
                id: Some(match number {
                    0 => id.clone(),
                    _ => format!("{id}/{number}"),
                }),
                group,
                attributes: attribute.into_iter().collect(),
                data: Some(data),
                ..whole.clone()
            });
            number += 1;
        }
        previous = id;
    }
    Ok(items)
}

/// How a packed record begins in base64.
const PACKED: &str = "84maw";

/// The body is the whole record, because the handler needs `eventName` too.
pub(super) fn dynamodb(record: &Object<'_>) -> Result<StreamRecord, Lacks> {
    let change = record.object("dynamodb");
    let keys = change.raw("Keys").ok_or("Keys")?;
    // The order of the fields must not make two groups of one item.
    let sorted = serde_json::from_str(keys).map(|mut keys: Value| {
        keys.sort_all_objects();
        keys.to_string()
    });
    Ok(StreamRecord {
        id: Some(record.needed("eventID")?),
        group: Some(sorted.unwrap_or_else(|_| keys.to_owned())),
        sent_at: change.time("ApproximateCreationDateTime", 1000.0),
        data: Some(encode(record.json.as_bytes())),
        ..of_stream(System::DynamoDb, record)?
    })
}

/// The name is the second part of `stream/NAME/consumer/..` and of `table/NAME/stream/..`.
fn of_stream(system: System, record: &Object<'_>) -> Result<StreamRecord, Lacks> {
    let arn = record.needed("eventSourceARN")?;
    let queue = arn.split('/').nth(1).unwrap_or(&arn).to_owned();
    Ok(StreamRecord {
        arn: Some(arn),
        ..StreamRecord::new(system, queue)
    })
}
