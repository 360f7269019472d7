//! RabbitMQ and ActiveMQ, through Amazon MQ. The key has no queue in it, because a dead letter keeps its id and is still the same
//! message.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-mq.html>

use super::is_nil;
use super::item::{Item, encode};
use crate::json::object::{Lacks, Object};

pub(super) fn rabbitmq(event: &Object<'_>) -> Result<Vec<Item>, Lacks> {
    const QUEUES: &str = "rmqMessagesByQueue";
    let queues = event.object(QUEUES);
    if !queues.json.starts_with('{') {
        return Err(QUEUES);
    }
    let mut items = Vec::new();
    for name in queues.names() {
        for message in queues.objects(name).ok_or(QUEUES)? {
            let properties = message.object("basicProperties");
            let id = properties.needed("messageId").ok();
            items.push(Item {
                source: "rabbitmq".to_owned(),
                id: id.filter(|id| !is_nil(id)),
                queue: name.split("::").next().unwrap_or_default().to_owned(),
                arn: event.text("eventSourceArn"),
                data: message.text("data"),
                headers: headers(&properties, "headers"),
                ..Item::default()
            });
        }
    }
    Ok(items)
}

pub(super) fn activemq(event: &Object<'_>) -> Result<Vec<Item>, Lacks> {
    let item = |message: &Object<'_>| {
        Ok(Item {
            source: "activemq".to_owned(),
            id: Some(message.needed("messageID")?),
            queue: message
                .object("destination")
                .text("physicalName")
                .unwrap_or_default(),
            arn: event.text("eventSourceArn"),
            group: None,
            sent_at: message.time("timestamp", 1.0),
            data: message.text("data"),
            headers: headers(message, "properties"),
        })
    };
    event
        .objects("messages")
        .ok_or("messages")?
        .iter()
        .map(item)
        .collect()
}

/// The producer's own headers, and the standard properties that handlers look at.
fn headers(properties: &Object<'_>, own: &str) -> Vec<(String, String)> {
    let own = properties.object(own);
    let standard =
        ["type", "correlationId", "contentType", "replyTo"].map(|name| (properties, name));
    let mut headers = Vec::new();
    for (object, name) in standard
        .into_iter()
        .chain(own.names().map(|name| (&own, name)))
    {
        let text = || object.text(name).map(String::into_bytes);
        if let Some(value) = object.object(name).bytes("bytes").or_else(text) {
            headers.push((name.to_owned(), encode(&value)));
        }
    }
    headers
}
