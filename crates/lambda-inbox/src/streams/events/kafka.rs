//! Kafka, on MSK or self-managed.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-msk.html>

use crate::json::object::{Lacks, Object};
use crate::source::stream_record::{KAFKA_KEY, StreamRecord, decode, encode};
use crate::source::system::System;

pub(super) fn items(event: &Object<'_>, partition_order: bool) -> Result<Vec<StreamRecord>, Lacks> {
    let partitions = event.object("records");
    if !partitions.json.starts_with('{') {
        return Err("records");
    }
    let mut items = Vec::new();
    for name in partitions.names() {
        for record in partitions.objects(name).ok_or("records")? {
            items.push(item(
                &record,
                event.text("eventSourceArn"),
                partition_order,
            )?);
        }
    }
    Ok(items)
}

fn item(
    record: &Object<'_>,
    arn: Option<String>,
    partition_order: bool,
) -> Result<StreamRecord, Lacks> {
    let (topic, partition) = (record.needed("topic")?, record.needed("partition")?);
    // An offset alone is no key: a topic that is made anew starts at 0 again.
    let (offset, time) = (record.needed("offset")?, record.needed("timestamp")?);
    // A key that is no text stays in base64.
    let key = record.text("key").filter(|key| !key.is_empty());
    let key = key.map(|key| {
        decode(&key)
            .and_then(|it| String::from_utf8(it).ok())
            .unwrap_or(key)
    });
    let mut headers = Vec::new();
    // A name may stand twice. The last one counts, as in Kafka's own client.
    for header in record.objects("headers").unwrap_or_default() {
        for name in header.names() {
            headers.retain(|(earlier, _)| earlier != name);
            headers.extend(
                header
                    .bytes(name)
                    .map(|value| (name.to_owned(), encode(&value))),
            );
        }
    }
    Ok(StreamRecord {
        id: Some(format!("{partition}:{offset}:{time}")),
        group: key.or_else(|| partition_order.then(|| format!("{topic}-{partition}"))),
        arn,
        sent_at: record.time("timestamp", 1.0),
        data: record.text("value"),
        headers,
        attributes: attributes(record),
        ..StreamRecord::new(System::Kafka, topic)
    })
}

/// With a schema registry, Lambda takes the schema's id out of the bytes.
/// <https://docs.aws.amazon.com/lambda/latest/dg/services-consume-kafka-events.html>
fn attributes(record: &Object<'_>) -> Vec<(String, String)> {
    let key = record.object("keySchemaMetadata");
    let value = record.object("valueSchemaMetadata");
    let places = [
        (KAFKA_KEY, record, "key"),
        ("KeySchemaId", &key, "schemaId"),
        ("KeyDataFormat", &key, "dataFormat"),
        ("ValueSchemaId", &value, "schemaId"),
        ("ValueDataFormat", &value, "dataFormat"),
    ];
    places
        .into_iter()
        .filter_map(|(name, object, field)| Some((name.to_owned(), object.text(field)?)))
        .collect()
}
