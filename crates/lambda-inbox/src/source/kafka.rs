//! Kafka, on MSK or self-managed.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-msk.html>

use super::item::{Item, decode, encode};
use super::system::System;
use crate::json::object::{Lacks, Object};

pub(super) fn items(event: &Object<'_>) -> Result<Vec<Item>, Lacks> {
    let partitions = event.object("records");
    if !partitions.json.starts_with('{') {
        return Err("records");
    }
    let mut items = Vec::new();
    for name in partitions.names() {
        for record in partitions.objects(name).ok_or("records")? {
            items.push(item(&record, event.text("eventSourceArn"))?);
        }
    }
    Ok(items)
}

fn item(record: &Object<'_>, arn: Option<String>) -> Result<Item, Lacks> {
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
    Ok(Item {
        id: Some(format!("{partition}:{offset}:{time}")),
        group: Some(key.unwrap_or_else(|| format!("{topic}-{partition}"))),
        arn,
        sent_at: record.time("timestamp", 1.0),
        data: record.text("value"),
        headers,
        ..Item::new(System::Kafka, topic)
    })
}
