//! An outbox message as the SQL function `lock_unsent` returns it, ready to be sent.

use serde::Deserialize;
use std::collections::BTreeMap;

/// A message to send now.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct DueMessage {
    /// The id of the message's row.
    pub id: String,
    /// The ARN of a queue or a topic.
    pub destination: String,
    /// The message body.
    pub body: String,
    /// The `MessageGroupId`.
    pub group_id: Option<String>,
    /// The `MessageDeduplicationId`, if the destination is a FIFO queue or topic.
    pub deduplication_id: Option<String>,
    /// The `DelaySeconds`, or `None` to use the queue's own delay.
    pub delay_seconds: Option<i32>,
    /// The X-Ray trace header.
    pub trace: Option<String>,
    /// The publisher's attributes, and `inbox-id`.
    pub attributes: BTreeMap<String, Attribute>,
    /// An upper bound for the message's size as SQS counts it, in bytes.
    pub size: usize,
}

/// The value of a message attribute.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "PascalCase")]
pub struct Attribute {
    /// `String` or `Number`.
    pub data_type: String,
    /// The value. It is `None` only if someone has edited the row.
    pub string_value: Option<String>,
}
