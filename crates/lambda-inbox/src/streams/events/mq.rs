//! Parses RabbitMQ and ActiveMQ events from Amazon MQ.
//!
//! <https://docs.aws.amazon.com/lambda/latest/dg/with-mq.html>

use crate::json::object::{MissingField, Object};
use crate::source::is_nil;
use crate::source::stream_record::{StreamRecord, encode_base64};
use crate::source::system::System;

/// Parses the messages of a RabbitMQ event. A `messageId` counts as missing if it is blank or the
/// nil UUID.
pub(super) fn rabbitmq(event: &Object<'_>) -> Result<Vec<StreamRecord>, MissingField> {
    const QUEUES: &str = "rmqMessagesByQueue";
    let queues = event.object(QUEUES);
    if !queues.json.starts_with('{') {
        return Err(QUEUES);
    }
    let mut parsed = Vec::new();
    for name in queues.names() {
        // The name has the form `QUEUE::VIRTUAL_HOST`.
        let queue = name.split("::").next().unwrap_or_default();
        for message in queues.objects(name).ok_or(QUEUES)? {
            let properties = message.object("basicProperties");
            let id = properties.required_text("messageId").ok();
            let record = StreamRecord::new(System::RabbitMq, queue.to_owned());
            parsed.push(StreamRecord {
                id: id.filter(|id| !is_nil(id)),
                arn: event.text("eventSourceArn"),
                data: message.text("data"),
                ..with_headers(record, &properties, "headers")
            });
        }
    }
    Ok(parsed)
}

/// Parses the messages of an ActiveMQ event.
pub(super) fn activemq(event: &Object<'_>) -> Result<Vec<StreamRecord>, MissingField> {
    let parse_message = |message: &Object<'_>| {
        let queue = message.object("destination").text("physicalName");
        let record = StreamRecord::new(System::ActiveMq, queue.unwrap_or_default());
        Ok(StreamRecord {
            id: Some(message.required_text("messageID")?),
            arn: event.text("eventSourceArn"),
            sent_at: message.timestamp_millis("timestamp", 1.0),
            data: message.text("data"),
            ..with_headers(record, message, "properties")
        })
    };
    let messages = event.objects("messages").ok_or("messages")?;
    messages.iter().map(parse_message).collect()
}

/// Adds headers to `record`: first the standard properties that handlers commonly read, and then
/// the producer's custom headers, which are in the field `custom_field` of `properties`.
fn with_headers(
    mut record: StreamRecord,
    properties: &Object<'_>,
    custom_field: &str,
) -> StreamRecord {
    let custom = properties.object(custom_field);
    // In ActiveMQ events, `correlationId` is spelled `correlationID`, and a missing `replyTo` is
    // the string "null".
    let is_reply_to_missing =
        record.system == System::ActiveMq && properties.raw("replyTo") == Some("\"null\"");
    // Each mapping consists of an object, one of its fields, and the name of the resulting header.
    let mappings = ["type", "correlationId", "contentType", "replyTo"]
        .into_iter()
        .filter(|name| !(is_reply_to_missing && *name == "replyTo"))
        .map(|name| (properties, name, name))
        .chain([(properties, "correlationID", "correlationId")])
        .chain(custom.names().map(|name| (&custom, name, name)));
    for (object, field, name) in mappings {
        let json = object.raw(field).unwrap_or_default();
        let reformatted = format_float_like_javascript(json).filter(|float| float != json);
        if reformatted.is_some() {
            record
                .legacy_headers
                .push((name.to_owned(), json.to_owned()));
        }
        let as_text = || Some(reformatted.or_else(|| object.text(field))?.into_bytes());
        if let Some(value) = object.object(field).bytes("bytes").or_else(as_text) {
            record
                .headers
                .push((name.to_owned(), encode_base64(&value)));
        }
    }
    record
}

/// Formats a JSON float as JavaScript does: `17.0` becomes `17`, and `1.0E21` becomes `1e+21`. A
/// header can be used as the key, so the result must match that of the Node package, which only
/// sees the parsed number.
///
/// Returns `None` if `json` is not a float, or has more digits than an `f64` holds, because two
/// such numbers could become the same key.
fn format_float_like_javascript(json: &str) -> Option<String> {
    let value: f64 = json.parse().ok()?;
    if !json.contains(['.', 'e', 'E']) {
        return None;
    }
    // Adding zero turns -0.0 into 0.0.
    let value = value + 0.0;
    let written_digits = significant_digits(json);
    // No `f64` needs more than 17 digits.
    let precision = written_digits.len().clamp(1, 17) - 1;
    if written_digits != significant_digits(&format!("{value:.precision$e}")) {
        return None;
    }
    let (shortest, has_exponent) = match value.abs() {
        0.0 | 1e-6..1e21 => (value.to_string(), false),
        _ => (format!("{value:e}"), true),
    };
    // JavaScript rounds ties in the last digit to even. Rust does so only when it formats with an
    // explicit precision.
    let fraction = shortest.split(['.', 'e']).nth(1);
    let decimals = fraction.filter(|_| shortest.contains('.')).map(str::len);
    let rounded_to_even = decimals.map(|decimals| {
        if has_exponent {
            format!("{value:.decimals$e}")
        } else {
            format!("{value:.decimals$}")
        }
    });
    let text = rounded_to_even
        .filter(|rounded| rounded.parse() == Ok(value))
        .unwrap_or(shortest);
    Some(text.replace('e', "e+").replace("+-", "-"))
}

/// Returns the digits of a number's mantissa, without leading and trailing zeros.
fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa
        .replace(['-', '.'], "")
        .trim_matches('0')
        .to_owned()
}
