//! RabbitMQ and ActiveMQ, through Amazon MQ.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-mq.html>

use super::is_nil;
use super::item::{Item, encode};
use super::system::System;
use crate::json::object::{Lacks, Object};

pub(super) fn rabbitmq(event: &Object<'_>) -> Result<Vec<Item>, Lacks> {
    const QUEUES: &str = "rmqMessagesByQueue";
    let queues = event.object(QUEUES);
    if !queues.json.starts_with('{') {
        return Err(QUEUES);
    }
    let mut items = Vec::new();
    for name in queues.names() {
        let queue = name.split("::").next().unwrap_or_default();
        for message in queues.objects(name).ok_or(QUEUES)? {
            let properties = message.object("basicProperties");
            let id = properties.needed("messageId").ok();
            items.push(Item {
                id: id.filter(|id| !is_nil(id)),
                arn: event.text("eventSourceArn"),
                data: message.text("data"),
                headers: headers(&properties, "headers"),
                ..Item::new(System::RabbitMq, queue.to_owned())
            });
        }
    }
    Ok(items)
}

pub(super) fn activemq(event: &Object<'_>) -> Result<Vec<Item>, Lacks> {
    let item = |message: &Object<'_>| {
        let queue = message.object("destination").text("physicalName");
        Ok(Item {
            id: Some(message.needed("messageID")?),
            arn: event.text("eventSourceArn"),
            sent_at: message.time("timestamp", 1.0),
            data: message.text("data"),
            headers: headers(message, "properties"),
            ..Item::new(System::ActiveMq, queue.unwrap_or_default())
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
