//! Key strategies, which decide whether two messages count as the same. A key consists of a
//! *message id* and a *scope*, within which that id is unique. The table stores the scope in its
//! `source` column, and `Key::source` returns it.
//!
//! | strategy | duplicates detected, besides SQS redeliveries | scope | message id |
//! |---|---|---|---|
//! | [`MessageId`] | `inboxctl redrive`, which preserves the id | `sqs` | the original MessageId |
//! | [`Attribute`] | a producer's retry, any redrive | a scope you set | the attribute |
//! | [`Sns`] | SNS's own retries, any redrive | topic ARN | SNS MessageId |
//! | [`EventBridge`] | EventBridge's own retries, any redrive | the event's `source` | its id |
//! | [`DeduplicationId`] | a producer's retry, even after five minutes | queue name and group | the id |
//! | [`JsonPointer`] | a producer's retry, any redrive | a scope you set | a value in the body |
//! | `Edi` (feature `edi`) | a partner's resend, any redrive | sender, receiver | control number |
//! | [`Custom`] | depends on your function | yours | yours |
//!
//! A message cannot be processed without a key. If the key is missing, blank, of the wrong type,
//! too long or contains a NUL, the record fails permanently. The inbox does not fall back to a
//! placeholder key or to another strategy. The only exception is a Kafka tombstone, which has no
//! body and gets the default key if your strategy finds none. Keys are compared byte for byte,
//! except that a hyphenated UUID is trimmed and lower-cased.
//!
//! An all-zero UUID does not distinguish messages, so the inbox logs a warning and uses the first
//! available id from this list instead:
//!
//! 1. The message's outbox id.
//! 2. The id of an EventBridge or SNS envelope that the inbox unwraps.
//! 3. The id in the message's redrive stamp (see [`MessageId`]).
//! 4. The MessageId.
//!
//! Inserting such a key takes up to four more round trips. There is no fallback if the
//! [`MessageId`] strategy reads an all-zero outbox id (the `inbox-id` attribute), so that message
//! fails permanently.
//!
//! ```no_run
//! use lambda_inbox::Inbox;
//! use lambda_inbox::envelope::Envelope;
//! use lambda_inbox::key::{Attribute, KeyStrategy, Sns};
//!
//! # fn inbox() -> Result<(), Box<dyn std::error::Error>> {
//! let inbox = || Inbox::builder_from_env("payments");
//!
//! inbox()?.key(Attribute::new("id").scope("orders"));
//! inbox()?.key(Sns::new());
//! // EventBridge inside SNS inside SQS, keyed by a field of the event's detail:
//! inbox()?
//!     .unwrap([Envelope::Sns, Envelope::EventBridge])
//!     .key(KeyStrategy::json_pointer("/orderId"));
//! # Ok(())
//! # }
//! ```

mod attribute;
mod body_hash;
mod content;
mod custom;
mod deduplication_id;
#[cfg(feature = "edi")]
mod edi;
mod envelope;
mod failure;
mod json_pointer;
mod message_id;
mod tools;
mod weak;

pub use attribute::Attribute;
pub use custom::{Content, Custom};
pub use deduplication_id::DeduplicationId;
#[cfg(feature = "edi")]
pub use edi::Edi;
pub use envelope::{EventBridge, Sns};
pub use failure::{KeyFailure, KeyProblem, StrategyError};
pub use json_pointer::JsonPointer;
pub use lambda_inbox_store::{Key, KeyError};
pub use message_id::MessageId;

pub(crate) use message_id::{
    MESSAGE_ID_SOURCE, OUTBOX_ID_ATTRIBUTE, OUTBOX_SOURCE, key_from_message_id, lasting_id_time,
};
pub(crate) use weak::WeakId;

use crate::envelope::{Envelope, Unwrapped, unwrap};
use crate::error::BoxError;
use crate::source::is_nil;
use crate::source::raw::RawRecord;
use crate::source::system::System;
use aws_lambda_events::sqs::SqsMessage;
use lambda_inbox_store::{Fingerprint, LegacyKey};
use std::borrow::Cow;
use std::time::SystemTime;

/// A way to find the [`Key`] of a message. Each strategy converts into this type, so
/// [`InboxBuilder::key`](crate::InboxBuilder::key) accepts any of them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum KeyStrategy {
    /// Uses the SQS MessageId.
    MessageId(MessageId),
    /// Uses a message attribute.
    Attribute(Attribute),
    /// Uses the id of the SNS envelope.
    Sns(Sns),
    /// Uses the id of the EventBridge envelope.
    EventBridge(EventBridge),
    /// Uses the deduplication id of a FIFO queue.
    DeduplicationId(DeduplicationId),
    /// Uses a value from a JSON body.
    JsonPointer(JsonPointer),
    /// Uses the header of an EDI interchange.
    #[cfg(feature = "edi")]
    Edi(Edi),
    /// Uses the result of your own function.
    Custom(Custom),
}

impl Default for KeyStrategy {
    fn default() -> Self {
        Self::MessageId(MessageId::default())
    }
}

/// Implements the conversion from each strategy into [`KeyStrategy`], and the dispatch to `find`.
macro_rules! strategies {
    ($($(#[$attribute:meta])* $name:ident),* $(,)?) => {
        $(
            $(#[$attribute])*
            impl From<$name> for KeyStrategy {
                fn from(strategy: $name) -> Self {
                    Self::$name(strategy)
                }
            }
        )*

        impl KeyStrategy {
            fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
                match self {
                    $($(#[$attribute])* Self::$name(strategy) => strategy.find(message),)*
                }
            }
        }
    };
}

strategies!(
    MessageId,
    Attribute,
    Sns,
    EventBridge,
    DeduplicationId,
    JsonPointer,
    #[cfg(feature = "edi")]
    Edi,
    Custom,
);

impl KeyStrategy {
    /// Creates a strategy that uses the message attribute `name`, with that name as the scope.
    pub fn attribute(name: impl Into<String>) -> Self {
        Attribute::new(name).into()
    }

    /// Creates a strategy that uses the value at a JSON pointer in the body, with that pointer as
    /// the scope.
    pub fn json_pointer(pointer: impl Into<String>) -> Self {
        JsonPointer::new(pointer).into()
    }

    /// Returns the key of a message, for tests and tools. `envelopes` lists the envelopes around
    /// its body, outermost first.
    ///
    /// # Errors
    /// If the strategy cannot find a key in the message, returns an error with the reason.
    pub async fn key_of(
        &self,
        record: &SqsMessage,
        envelopes: &[Envelope],
    ) -> Result<Key, BoxError> {
        self.key_of_raw(&record.clone().into(), envelopes).await
    }

    /// Removes `envelopes` and the strategy's own envelope, and returns the key.
    async fn key_of_raw(
        &self,
        record: &RawRecord,
        envelopes: &[Envelope],
    ) -> Result<Key, BoxError> {
        let implied = self
            .envelope()
            .filter(|envelope| !envelopes.contains(envelope));
        let envelopes: Vec<Envelope> = envelopes.iter().copied().chain(implied).collect();
        let content = unwrap(record, &envelopes, None).await?;
        Ok(self.extract_key(record, &content)?.key)
    }

    /// Returns the key of a record whose envelopes have been removed. If the strategy finds an id
    /// that different messages can share (a [`WeakId`]), another id is used instead.
    pub(crate) fn extract_key(
        &self,
        record: &RawRecord,
        content: &Unwrapped,
    ) -> Result<FoundKey, KeyFailure> {
        let input = KeyInput { record, content };
        let is_kafka_tombstone = record.is_tombstone() && record.is_from(System::Kafka);
        let mut result = self.find(&input);
        if result.is_err() && is_kafka_tombstone {
            result = key_from_message_id(record);
        }
        result
            .and_then(|found_key| weak::replace_if_weak(found_key, &input))
            .map_err(|problem| KeyFailure {
                problem,
                strategy: self.name(),
                message_id: record.message_id.as_deref().map(str::to_owned),
            })
    }

    /// Returns whether all messages with the same key have the same send time, which the
    /// time-ordered layout requires.
    pub(crate) fn has_stable_send_time(&self) -> bool {
        matches!(self, Self::MessageId(_))
    }

    /// Returns the name of the strategy, for error messages.
    fn name(&self) -> String {
        match self {
            Self::MessageId(_) => "MessageId".to_owned(),
            Self::Attribute(attribute) => attribute.name(),
            Self::Sns(_) => "Sns".to_owned(),
            Self::EventBridge(_) => "EventBridge".to_owned(),
            Self::DeduplicationId(_) => "DeduplicationId".to_owned(),
            Self::JsonPointer(pointer) => pointer.name(),
            #[cfg(feature = "edi")]
            Self::Edi(_) => "Edi".to_owned(),
            Self::Custom(_) => "Custom".to_owned(),
        }
    }

    /// Returns the envelope that this strategy reads the key from, if any. That envelope is removed
    /// from the body even if the user has not declared it.
    pub(crate) fn envelope(&self) -> Option<Envelope> {
        match self {
            Self::Sns(_) => Some(Envelope::Sns),
            Self::EventBridge(_) => Some(Envelope::EventBridge),
            Self::MessageId(_)
            | Self::Attribute(_)
            | Self::DeduplicationId(_)
            | Self::JsonPointer(_)
            | Self::Custom(_) => None,
            #[cfg(feature = "edi")]
            Self::Edi(_) => None,
        }
    }

    /// Validates the strategy's configuration.
    pub(crate) fn check(&self) -> Result<(), StrategyError> {
        match self {
            Self::Attribute(attribute) => attribute.check(),
            Self::JsonPointer(pointer) => pointer.check(),
            Self::MessageId(_)
            | Self::Sns(_)
            | Self::EventBridge(_)
            | Self::DeduplicationId(_)
            | Self::Custom(_) => Ok(()),
            #[cfg(feature = "edi")]
            Self::Edi(edi) => edi.check(),
        }
    }
}

/// The input of a key strategy: a record, and its content after the envelopes have been removed.
struct KeyInput<'a> {
    record: &'a RawRecord,
    content: &'a Unwrapped,
}

impl KeyInput<'_> {
    /// Returns the innermost body, or an error if it is missing or was not fetched from S3.
    fn body(&self) -> Result<&str, KeyProblem> {
        if self.content.offloaded.is_some() {
            return Err(KeyProblem::Offloaded);
        }
        self.content.body(self.record).ok_or(KeyProblem::Missing {
            field: "the body".to_owned(),
        })
    }
}

/// The output of a key strategy: the key, and any other details that it learned about the message.
#[derive(Debug)]
pub(crate) struct FoundKey {
    pub(crate) key: Key,
    /// The time at which the message was first sent. If set, it overrides the `SentTimestamp`.
    pub(crate) sent_at: Option<SystemTime>,
    /// A fingerprint (hash of the body) that overrides the default one, if the strategy knows which
    /// differences between two bodies are irrelevant.
    pub(crate) fingerprint: Option<Fingerprint>,
    /// The key that an earlier release computed for this message, if it differs from `key`.
    pub(crate) legacy: Option<Box<LegacyKey>>,
    /// Set if the strategy found an id that different messages can share, such as an all-zero UUID.
    pub(crate) weak: Option<WeakId>,
    /// The scope, if the user's strategy has read it from the message, so that it may be a tenant.
    /// It stays if a weak key is replaced.
    pub(crate) scope_from_message: Option<String>,
    /// Whether the message has the same key if its producer sends it again. Only then can the key
    /// be the ID of a call.
    pub(crate) detects_resends: bool,
}

impl FoundKey {
    /// Creates a key whose id is `value`. A hyphenated UUID is trimmed and lower-cased. `field`
    /// describes where the value was found, and is called only to build an error.
    pub(crate) fn new(
        source: impl Into<Cow<'static, str>>,
        value: &str,
        field: impl FnOnce() -> String,
    ) -> Result<Self, KeyProblem> {
        let key = Key::new(source, lambda_inbox_store::stored_id(value)).map_err(|error| {
            KeyProblem::Unusable {
                field: field(),
                error,
            }
        })?;
        // The Node and Python packages used to let Postgres trim a UUID, and Postgres may recognize
        // only ASCII white space. An id with other white space may therefore be stored untrimmed,
        // so the untrimmed id is checked too, as a legacy key.
        let has_unicode_padding = key.id() != value && !value.is_ascii();
        Ok(Self {
            legacy: has_unicode_padding
                .then(|| legacy_key(&key, value))
                .flatten(),
            key,
            sent_at: None,
            fingerprint: None,
            weak: is_nil(value).then_some(WeakId::Nil),
            scope_from_message: None,
            detects_resends: true,
        })
    }

    fn with_scope_from_message(mut self) -> Self {
        self.scope_from_message = Some(self.key.source().to_owned());
        self
    }

    /// Marks a key that changes if the producer sends the message again.
    fn changed_by_resend(mut self) -> Self {
        self.detects_resends = false;
        self
    }
}

/// Builds a legacy key with the same scope as `key`, but with `id` as its id. An earlier release
/// normalized some ids differently, and may have committed the message under the old form.
fn legacy_key(key: &Key, id: &str) -> Option<Box<LegacyKey>> {
    Some(Box::new(LegacyKey {
        key: Key::new(key.source().to_owned(), id).ok()?,
        deliveries: None,
    }))
}

#[cfg(test)]
mod properties;
