//! Decodes a single element of the event's `Records`, and describes why a record or a body is
//! invalid.

use crate::json::object::Object;
use crate::json::pointer::Pointer;
use aws_lambda_events::sqs::SqsMessage;
use serde_json::Value;
use serde_json::value::RawValue;

/// Returns the name of a queue, which is the last part of its ARN.
pub(crate) fn queue_name(arn: Option<&str>) -> &str {
    arn.and_then(|arn| arn.rsplit(':').next())
        .unwrap_or("unknown")
}

/// Decodes a record as an SQS message. If that fails, [repairs](repair) the record and tries again.
pub(crate) fn decode(record: &RawValue) -> Result<SqsMessage, DecodeError> {
    match serde_json::from_str(record.get()) {
        Ok(message) => Ok(message),
        Err(error) => decode_repaired(record.get()).ok_or_else(|| DecodeError::Record {
            field: first_invalid_field(record.get(), &[]),
            line: error.line(),
            column: error.column(),
        }),
    }
}

fn decode_repaired(record: &str) -> Option<SqsMessage> {
    let repaired = repair(serde_json::from_str(record).ok()?);
    serde_json::from_str(&repaired.to_string()).ok()
}

/// Finds the first invalid field by decoding each field on its own, and returns its dotted path.
/// `json` is the value at `path` in the record.
#[cold]
fn first_invalid_field(json: &str, path: &[&str]) -> String {
    // Descend only into the record itself and its attributes. Any other object may be a message
    // body, whose field names must not appear in a log.
    let may_descend = matches!(
        path,
        [] | ["attributes" | "messageAttributes"] | ["messageAttributes", _]
    );
    if may_descend {
        let object = Object::read(json);
        for name in object.names() {
            let field_path = [path, &[name]].concat();
            let value = object.raw(name).unwrap_or("null");
            let nest = |inner, name: &&str| format!("{{{}:{inner}}}", Value::from(*name));
            let minimal_record = field_path.iter().rfold(value.to_owned(), nest);
            if decode_repaired(&minimal_record).is_none() {
                return first_invalid_field(value, &field_path);
            }
        }
    }
    path.join(".")
}

/// Extracts the id, the queue and the group from a record that cannot be decoded.
pub(crate) fn salvage(record: &RawValue) -> SqsMessage {
    const GROUP: &str = "MessageGroupId";
    // Each field is read separately, because the rest of the record might have duplicate fields, or
    // might not even parse as a `Value`.
    let string_at = |pointer: &str| -> Option<String> {
        let value = Pointer::new(pointer)?.find(record.get()).ok()?;
        serde_json::from_str(value.get()).ok()
    };
    let mut message = SqsMessage::default();
    message.message_id = string_at("/messageId");
    message.event_source_arn = string_at("/eventSourceARN");
    if let Some(group) = string_at(&format!("/attributes/{GROUP}")) {
        message.attributes.insert(GROUP.to_owned(), group);
    }
    message
}

/// Normalizes the attributes in a record from an emulator or a handwritten event. Such records
/// contain nulls where AWS omits a field, and numbers where AWS writes strings.
fn repair(mut record: Value) -> Value {
    if let Some(fields) = record.as_object_mut() {
        for (name, value) in fields.iter_mut() {
            match (name.as_str(), value) {
                ("attributes", Value::Object(attributes)) => {
                    attributes.retain(|_, value| !value.is_null());
                    for value in attributes.values_mut() {
                        if value.is_number() || value.is_boolean() {
                            *value = Value::String(value.to_string());
                        }
                    }
                }
                ("messageAttributes", Value::Object(attributes)) => {
                    attributes.retain(|_, value| !value.is_null());
                    for attribute in attributes.values_mut().filter_map(Value::as_object_mut) {
                        attribute.retain(|_, value| !value.is_null());
                        // Sample events put a placeholder in the binaryValue of a String attribute.
                        if attribute.contains_key("stringValue") {
                            attribute.remove("binaryValue");
                        }
                        if let Some(value) = attribute.get_mut("stringValue")
                            && (value.is_i64() || value.is_u64())
                        {
                            *value = Value::String(value.to_string());
                        }
                    }
                }
                _ => {}
            }
        }
    }
    record
}

/// The reason why a record or its body is invalid. The error message never quotes the body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum DecodeError {
    /// The record has no `messageId`, so the partial batch response cannot list it.
    #[error("the record has no messageId, so the whole invocation fails in order to retry it")]
    NoMessageId,
    /// The record is not an SQS message.
    #[error(
        "the record is not an SQS message{} (line {line}, column {column} of the record)",
        field_suffix(field)
    )]
    Record {
        /// The path of the invalid field, such as `messageAttributes.shop.binaryValue`. It is empty
        /// if no single field is the cause.
        field: String,
        /// The line within the record's JSON.
        line: usize,
        /// The column within that line.
        column: usize,
    },
    /// The body is a pointer to a payload in S3, and the handler's type does not accept a pointer.
    #[error("the body is an offloaded payload, a pointer to S3; set a payload resolver")]
    Offloaded,
    /// The record's body is missing or null.
    #[error("the message has no body")]
    NoBody,
    /// The body is not UTF-8, so it cannot be passed to an SQL statement.
    #[error("the body is not UTF-8 text; use Inbox::bytes_handler instead of a statement")]
    NotUtf8,
    /// The body contains a NUL character, which Postgres's `jsonb` cannot store.
    #[error("the body has a NUL character in a string, which jsonb cannot hold")]
    Nul,
    /// The body does not match the handler's type.
    #[error("the body is not the expected JSON: {problem}{}", position_suffix(*line, *column))]
    Body {
        /// A description of the problem that does not quote the body.
        problem: String,
        /// The line within the body, or 0 if it is unknown.
        line: usize,
        /// The column within that line.
        column: usize,
    },
}

/// Formats the invalid field for an error message, if there is one.
fn field_suffix(field: &str) -> String {
    match field {
        "" => String::new(),
        _ => format!(": its field {field:?} cannot be decoded"),
    }
}

/// Formats a position for an error message. serde reports line 0 if it buffered the value before
/// deserializing it, as it does for tagged enums, and in that case the position is omitted.
fn position_suffix(line: usize, column: usize) -> String {
    match line {
        0 => String::new(),
        _ => format!(" (line {line}, column {column})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(json: &str) -> Box<RawValue> {
        RawValue::from_string(json.to_owned()).unwrap()
    }

    #[test]
    fn the_queue_is_the_last_part_of_its_arn() {
        assert_eq!(
            queue_name(Some("arn:aws:sqs:eu-central-1:111122223333:orders")),
            "orders"
        );
        assert_eq!(queue_name(None), "unknown");
    }

    /// Emulators write nulls for absent fields and numbers for strings.
    #[test]
    fn nulls_and_numbers_of_emulators_are_mended() {
        let message = decode(&raw(
            r#"{"messageId":"a","body":"b","attributes":{"ApproximateReceiveCount":3,"x":null},
                "messageAttributes":{"k":{"stringValue":"v","binaryValue":null,
                "stringListValues":null,"dataType":"String"}},"md5OfMessageAttributes":null}"#,
        ))
        .unwrap();
        assert_eq!(message.attributes["ApproximateReceiveCount"], "3");
        assert_eq!(
            message.message_attributes["k"].string_value.as_deref(),
            Some("v")
        );
    }

    #[test]
    fn a_record_beyond_mending_is_an_error_that_quotes_nothing() {
        let error = decode(&raw(r#"{"messageId":"a","body":{"secret":1}}"#)).unwrap_err();
        assert!(!error.to_string().contains("secret"), "{error}");
    }
}
