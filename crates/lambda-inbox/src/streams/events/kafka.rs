//! Parses events from Amazon MSK and self-managed Kafka.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-msk.html>

use crate::json::object::{MissingField, Object};
use crate::source::stream_record::{
    KAFKA_KEY_ATTRIBUTE, StreamRecord, decode_base64, encode_base64,
};
use crate::source::system::System;

/// Parses the records of all partitions in the event.
///
/// Records with the same Kafka key form a group, and are processed in order. If `partition_order`
/// is set, the records without a key form one group per partition. Otherwise they have no group.
pub(super) fn parse_records(
    event: &Object<'_>,
    partition_order: bool,
) -> Result<Vec<StreamRecord>, MissingField> {
    let partitions = event.object("records");
    if !partitions.json.starts_with('{') {
        return Err("records");
    }
    let mut parsed = Vec::new();
    for name in partitions.names() {
        for record in partitions.objects(name).ok_or("records")? {
            let arn = event.text("eventSourceArn");
            parsed.push(parse_record(&record, arn, partition_order)?);
        }
    }
    Ok(parsed)
}

fn parse_record(
    record: &Object<'_>,
    arn: Option<String>,
    partition_order: bool,
) -> Result<StreamRecord, MissingField> {
    let topic = record.required_text("topic")?;
    let partition = record.required_text("partition")?;
    let offset = record.required_text("offset")?;
    // The id includes the timestamp, because the offsets of a recreated topic start at 0 again.
    let timestamp = record.required_text("timestamp")?;
    // A key that is not UTF-8 stays in base64.
    let key = record.text("key").filter(|key| !key.is_empty());
    let key = key.map(|base64| {
        decode_base64(&base64)
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .unwrap_or(base64)
    });
    let mut headers = Vec::new();
    // If a name occurs twice, the last value is used, as in Kafka's own client.
    for header in record.objects("headers").unwrap_or_default() {
        for name in header.names() {
            headers.retain(|(earlier, _)| earlier != name);
            if let Some(value) = header.bytes(name) {
                headers.push((name.to_owned(), encode_base64(&value)));
            }
        }
    }
    Ok(StreamRecord {
        id: Some(format!("{partition}:{offset}:{timestamp}")),
        group: key.or_else(|| partition_order.then(|| format!("{topic}-{partition}"))),
        arn,
        sent_at: record.timestamp_millis("timestamp", 1.0),
        data: record.text("value"),
        headers,
        attributes: attributes(record),
        ..StreamRecord::new(System::Kafka, topic)
    })
}

/// Returns the record's key and its schema metadata as attributes. With a schema registry, Lambda
/// removes the schema id from the bytes, so a handler can find it only here.
/// <https://docs.aws.amazon.com/lambda/latest/dg/services-consume-kafka-events.html>
fn attributes(record: &Object<'_>) -> Vec<(String, String)> {
    let key_schema = record.object("keySchemaMetadata");
    let value_schema = record.object("valueSchemaMetadata");
    let mappings = [
        (KAFKA_KEY_ATTRIBUTE, record, "key"),
        ("KeySchemaId", &key_schema, "schemaId"),
        ("KeyDataFormat", &key_schema, "dataFormat"),
        ("ValueSchemaId", &value_schema, "schemaId"),
        ("ValueDataFormat", &value_schema, "dataFormat"),
    ];
    mappings
        .into_iter()
        .filter_map(|(name, object, field)| Some((name.to_owned(), object.text(field)?)))
        .collect()
}
