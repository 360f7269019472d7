//! Extracts the messages from a Lambda event, an SQS `ReceiveMessage` response, or a fragment that
//! was copied from either.
//!
//! Messages are kept as raw JSON, so that one malformed message does not prevent reading the
//! others.

use lambda_inbox::EventError;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The metadata fields that the AWS SDKs add to an SQS response.
const METADATA_FIELDS: [&str; 2] = ["ResponseMetadata", "$metadata"];

/// How certain it is that the input consists of SQS messages. Field names alone can mislead,
/// because a message body may have its own `Records`, `Messages` or `body` field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FromSqs {
    No,
    Maybe,
    Yes,
}

/// The input, interpreted as a list of SQS messages.
pub(super) struct Records {
    /// The messages, in the format in which Lambda would deliver them.
    pub(super) records: Vec<Box<RawValue>>,
    pub(super) from_sqs: FromSqs,
    /// Whether the input is an SQS response that lacks `Attributes` or `MessageAttributes`. SQS
    /// returns them only on request.
    pub(super) lacks_attributes: bool,
}

impl Records {
    /// Finds the messages in the input. The error explains why there are none, without quoting the
    /// input.
    pub(super) fn find(input: &str) -> Result<Self, String> {
        let document: &RawValue =
            serde_json::from_str(input).map_err(|error| format!("it is not JSON ({error})"))?;
        let mut fields = fields(document);
        fields.retain(|name, _| !METADATA_FIELDS.contains(&name.as_str()));
        let named_list = ["Records", "Messages"]
            .iter()
            .find_map(|name| as_array(fields.get(*name)?));
        let has_only_the_list = named_list.is_some() && fields.len() == 1;
        let entries = match named_list.or_else(|| as_array(document)) {
            Some(entries) => entries,
            None if fields.contains_key("body") || fields.contains_key("Body") => vec![document],
            None if fields.contains_key("eventSource") => {
                return Err(
                    "it is not a complete event from SQS, Kinesis, DynamoDB, Kafka or Amazon MQ"
                        .to_owned(),
                );
            }
            None if fields.contains_key("records") => {
                return Err(EventError::LowerCaseRecords.to_string());
            }
            None => return Err("it has no list \"Records\" or \"Messages\"".to_owned()),
        };
        let from_sqs = match entries.iter().copied().map(classify_entry).max() {
            None | Some(FromSqs::Maybe) if has_only_the_list => FromSqs::Yes,
            found => found.unwrap_or(FromSqs::No),
        };
        let any_has = |name: &str| {
            entries
                .iter()
                .any(|entry| self::fields(entry).contains_key(name))
        };
        let lacks_attributes =
            any_has("Body") && !(any_has("Attributes") && any_has("MessageAttributes"));
        let records = entries.into_iter().map(to_lambda_record);
        let records = records
            .collect::<Result<_, _>>()
            .map_err(|error| error.to_string())?;
        Ok(Self {
            records,
            from_sqs,
            lacks_attributes,
        })
    }
}

/// Returns the fields of a JSON object, or an empty map for any other value.
pub(super) fn fields(json: &RawValue) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(json.get()).unwrap_or_default()
}

fn as_array(json: &RawValue) -> Option<Vec<&RawValue>> {
    serde_json::from_str(json.get()).ok()
}

/// Uses an entry's field names to estimate whether it is an SQS message.
fn classify_entry(entry: &RawValue) -> FromSqs {
    let fields = fields(entry);
    let has = |names: &[&str]| names.iter().any(|name| fields.contains_key(*name));
    let source = fields.get("eventSource").map(|source| source.get());
    if source == Some("\"aws:sqs\"") || has(&["receiptHandle", "ReceiptHandle"]) {
        FromSqs::Yes
    } else if has(&[
        "messageId",
        "MessageId",
        "body",
        "Body",
        "messageAttributes",
        "MessageAttributes",
    ]) {
        FromSqs::Maybe
    } else {
        FromSqs::No
    }
}

/// Converts a message from an SQS response, with fields such as `MessageId`, to a Lambda record,
/// with fields such as `messageId`. Any other entry is returned unchanged.
fn to_lambda_record(entry: &RawValue) -> Result<Box<RawValue>, serde_json::Error> {
    let message: Value = serde_json::from_str(entry.get()).unwrap_or_default();
    let has = |names: [&str; 3]| names.iter().any(|name| message.get(name).is_some());
    if has(["messageId", "body", "eventSource"]) || !has(["MessageId", "Body", "MessageAttributes"])
    {
        return Ok(entry.to_owned());
    }
    let attributes = message["MessageAttributes"].as_object().cloned();
    let attributes = attributes.unwrap_or_default().into_iter().map(|(name, value)| {
        let value = json!({
            "stringValue": value["StringValue"], "binaryValue": value["BinaryValue"], "dataType": value["DataType"],
        });
        (name, value)
    });
    to_raw_value(&json!({
        "messageId": message["MessageId"], "body": message["Body"], "attributes": message["Attributes"],
        "messageAttributes": attributes.collect::<Map<_, _>>(), "eventSource": "aws:sqs",
    }))
}
