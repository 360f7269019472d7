//! RabbitMQ and ActiveMQ, through Amazon MQ.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-mq.html>

use crate::json::object::{Lacks, Object};
use crate::source::is_nil;
use crate::source::stream_record::{StreamRecord, encode};
use crate::source::system::System;

pub(super) fn rabbitmq(event: &Object<'_>) -> Result<Vec<StreamRecord>, Lacks> {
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
            let item = StreamRecord::new(System::RabbitMq, queue.to_owned());
            items.push(StreamRecord {
                id: id.filter(|id| !is_nil(id)),
                arn: event.text("eventSourceArn"),
                data: message.text("data"),
                ..with_headers(item, &properties, "headers")
            });
        }
    }
    Ok(items)
}

pub(super) fn activemq(event: &Object<'_>) -> Result<Vec<StreamRecord>, Lacks> {
    let item = |message: &Object<'_>| {
        let queue = message.object("destination").text("physicalName");
        let item = StreamRecord::new(System::ActiveMq, queue.unwrap_or_default());
        Ok(StreamRecord {
            id: Some(message.needed("messageID")?),
            arn: event.text("eventSourceArn"),
            sent_at: message.time("timestamp", 1.0),
            data: message.text("data"),
            ..with_headers(item, message, "properties")
        })
    };
    event
        .objects("messages")
        .ok_or("messages")?
        .iter()
        .map(item)
        .collect()
}

/// Adds the producer's own headers, and the standard properties that handlers look at.
fn with_headers(mut item: StreamRecord, properties: &Object<'_>, own: &str) -> StreamRecord {
    let own = properties.object(own);
    // For ActiveMQ, Lambda writes `correlationID`, and the text "null" if there is no `replyTo`.
    let has_no_reply =
        item.system == System::ActiveMq && properties.raw("replyTo") == Some("\"null\"");
    let standard = ["type", "correlationId", "contentType", "replyTo"]
        .into_iter()
        .filter(|name| !(has_no_reply && *name == "replyTo"))
        .map(|name| (properties, name, name));
    for (object, field, name) in standard
        .chain([(properties, "correlationID", "correlationId")])
        .chain(own.names().map(|name| (&own, name, name)))
    {
        let json = object.raw(field).unwrap_or_default();
        let float = float(json).filter(|it| it != json);
        if float.is_some() {
            item.legacy_headers.push((name.to_owned(), json.to_owned()));
        }
        let text = || Some(float.or_else(|| object.text(field))?.into_bytes());
        if let Some(value) = object.object(field).bytes("bytes").or_else(text) {
            item.headers.push((name.to_owned(), encode(&value)));
        }
    }
    item
}

/// A float as JavaScript writes it, because Node never sees how the event spelled it: `17.0` is `17`, and `1.0E21` is `1e+21`.
/// `None` also for a decimal with more digits than a float holds, because two of those would become one key.
fn float(json: &str) -> Option<String> {
    let value = json.parse::<f64>().ok();
    // Adding zero takes the sign off -0.0.
    let value = value.filter(|_| json.contains(['.', 'e', 'E']))? + 0.0;
    let written = significant_digits(json);
    // No float needs more than 17 digits.
    let precision = written.len().clamp(1, 17) - 1;
    if written != significant_digits(&format!("{value:.precision$e}")) {
        return None;
    }
    let (shortest, is_plain) = match value.abs() {
        0.0 | 1e-6..1e21 => (value.to_string(), true),
        _ => (format!("{value:e}"), false),
    };
    // If two last digits are equally near, JavaScript takes the even one. Rust does so only if it is given a precision.
    let fraction = shortest.split(['.', 'e']).nth(1);
    let digits = fraction.filter(|_| shortest.contains('.')).map(str::len);
    let even = digits.map(|digits| match is_plain {
        true => format!("{value:.digits$}"),
        false => format!("{value:.digits$e}"),
    });
    let text = even.filter(|it| it.parse() == Ok(value));
    let text = text.unwrap_or(shortest);
    Some(text.replace('e', "e+").replace("+-", "-"))
}

fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa
        .replace(['-', '.'], "")
        .trim_matches('0')
        .to_owned()
}
