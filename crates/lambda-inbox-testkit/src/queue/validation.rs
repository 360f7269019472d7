//! Validates outgoing messages as SQS does.

use std::time::Duration;

use super::config::QueueConfig;
use super::message::Outgoing;
use crate::event::Attribute;
use lambda_inbox_connect::facts::{
    self, ATTRIBUTE_NAME_CHARS_MAX, ATTRIBUTES_MAX, DELAY_MAX, ID_CHARS_MAX,
};

/// The error for a message that SQS would reject.
#[derive(thiserror::Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum SendError {
    /// FIFO queues need a group.
    #[error("message for a FIFO queue has no group")]
    GroupMissing,
    /// FIFO queues need a deduplication id, or content-based deduplication.
    #[error("message for a FIFO queue without content-based deduplication has no deduplication id")]
    DeduplicationIdMissing,
    /// Standard queues do not accept a deduplication id.
    #[error("message for a standard queue has a deduplication id")]
    DeduplicationIdOnStandard,
    /// The body is empty.
    #[error("message has an empty body")]
    EmptyBody,
    /// The body contains a character that SQS does not allow. Only valid XML characters are allowed
    /// (API reference, `SendMessage`).
    #[error("body has the character {0:?}, which is not allowed")]
    Character(char),
    /// The body and attributes together exceed the queue's maximum message size, which is 1 MiB by
    /// default.
    #[error("message has {0} bytes, more than the queue's maximum message size")]
    TooLarge(usize),
    /// The message has more than ten attributes.
    #[error("message has {0} attributes, more than ten")]
    TooManyAttributes(usize),
    /// This group is empty, too long, or has a character such as a space.
    #[error("group {0:?} must be 1 to {ID_CHARS_MAX} ASCII letters, digits or punctuation")]
    Group(String),
    /// This deduplication id is empty, too long, or has a character such as a space.
    #[error(
        "deduplication id {0:?} must be 1 to {ID_CHARS_MAX} ASCII letters, digits or punctuation"
    )]
    DeduplicationId(String),
    /// This attribute name is invalid.
    #[error(
        "attribute name {0:?} must be 1 to {ATTRIBUTE_NAME_CHARS_MAX} letters, digits, `_` or `-`, \
         with single periods between them, and must not begin with `AWS.` or `Amazon.`"
    )]
    AttributeName(String),
    /// This attribute has a string value, but its type is not `String` or `Number`.
    #[error(
        "attribute {0:?} must have the type String or Number, or one with a label such as String.uuid"
    )]
    AttributeType(String),
    /// This attribute is empty, or contains a character that is not allowed in a body.
    #[error("attribute {0:?} must have a value, and only characters that XML allows")]
    AttributeValue(String),
    /// The delay exceeds 15 minutes, or is nonzero for a FIFO queue.
    #[error(
        "delay {0:?} must be at most {DELAY_MAX:?}; on a FIFO queue, set the queue's delay instead"
    )]
    Delay(Duration),
}

lambda_inbox_connect::debug_is_text!(SendError);

impl Outgoing {
    /// Returns an error if SendMessage would reject this message.
    pub(super) fn validate(&self, config: &QueueConfig) -> Result<(), SendError> {
        if config.fifo && self.group.is_none() {
            return Err(SendError::GroupMissing);
        }
        if config.fifo && self.deduplication_id.is_none() && !config.content_based_deduplication {
            return Err(SendError::DeduplicationIdMissing);
        }
        if !config.fifo && self.deduplication_id.is_some() {
            return Err(SendError::DeduplicationIdOnStandard);
        }
        if self.body.is_empty() {
            return Err(SendError::EmptyBody);
        }
        if let Some(character) = self.body.chars().find(|&c| !facts::is_text_character(c)) {
            return Err(SendError::Character(character));
        }
        let attribute_count = self.attributes.len();
        if attribute_count > ATTRIBUTES_MAX {
            return Err(SendError::TooManyAttributes(attribute_count));
        }
        let bytes = self.size_in_bytes();
        if bytes > config.maximum_message_size {
            return Err(SendError::TooLarge(bytes));
        }
        if let Some(group) = &self.group
            && !facts::is_id(group)
        {
            return Err(SendError::Group(group.clone()));
        }
        if let Some(id) = &self.deduplication_id
            && !facts::is_id(id)
        {
            return Err(SendError::DeduplicationId(id.clone()));
        }
        if let Some(delay) = self.delay
            && (delay > DELAY_MAX || (config.fifo && !delay.is_zero()))
        {
            return Err(SendError::Delay(delay));
        }
        self.attributes
            .iter()
            .try_for_each(|(name, attribute)| validate_attribute(name, attribute))
    }

    /// Returns the size that counts towards the queue's maximum: the body, and each attribute's
    /// name, type and value.
    fn size_in_bytes(&self) -> usize {
        let attributes = self.attributes.iter().map(|(name, attribute)| {
            name.len() + attribute.data_type().len() + attribute.bytes().len()
        });
        self.body.len() + attributes.sum::<usize>()
    }
}

fn validate_attribute(name: &str, attribute: &Attribute) -> Result<(), SendError> {
    if !facts::is_attribute_name(name) {
        return Err(SendError::AttributeName(name.to_owned()));
    }
    let is_allowed = match attribute {
        Attribute::Text { data_type, .. } if !facts::is_text_attribute_type(data_type) => {
            return Err(SendError::AttributeType(name.to_owned()));
        }
        Attribute::Text { value, .. } => value.chars().all(facts::is_text_character),
        Attribute::Binary(_) => true,
    };
    if !is_allowed || attribute.bytes().is_empty() {
        return Err(SendError::AttributeValue(name.to_owned()));
    }
    Ok(())
}
