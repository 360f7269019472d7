//! Decides which messages count as the same.
//!
//! | strategy | catches, besides redeliveries by SQS | source | message id |
//! |---|---|---|---|
//! | [`MessageId`] | a redrive that stamps its messages | `sqs` | redrive stamp, else MessageId |
//! | [`Attribute`] | a producer's retry, any redrive | a declared scope | the attribute |
//! | [`Sns`] | SNS's own retries, any redrive | topic ARN | SNS MessageId |
//! | [`EventBridge`] | EventBridge's own retries, any redrive | the event's source | its id |
//! | [`DeduplicationId`] | a producer's retry, also after five minutes | queue name and group | the id |
//! | [`JsonPointer`] | a producer's retry, any redrive | a declared scope | a value in the body |
//! | `Edi` (feature `edi`) | a partner's resend, any redrive | parties | control number |
//! | [`Custom`] | depends on your function | yours | yours |
//!
//! Without a key there is no claim. If a key is missing, blank, of another type, too long or has a NUL, that record fails
//! permanently. It never gets a shared key, and no other strategy is tried. Keys are compared byte for byte, but a UUID is
//! trimmed and lower-cased. Only a Kafka tombstone gets the default key if it lacks yours, because it has no body to hold one.
//!
//! An id that is an all-zero UUID does not tell messages apart. Such a message is keyed by the first id that it has of these: its
//! outbox's, a declared EventBridge or SNS envelope's, its redrive stamp's, its MessageId. The log has a warning, and the claim
//! takes up to four more round trips. An all-zero `inbox-id` is poison.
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
//! inbox()?.unwrap([Envelope::Sns, Envelope::EventBridge]).key(KeyStrategy::json_pointer("/orderId"));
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

pub(crate) use message_id::{OUTBOX, OUTBOX_ID, by_message_id, lasting_id_time};
pub(crate) use weak::Weak;

use crate::envelope::{Envelope, Unwrapped, unwrap};
use crate::error::BoxError;
use crate::source::is_nil;
use crate::source::raw::RawRecord;
use crate::source::system::System;
use aws_lambda_events::sqs::SqsMessage;
use lambda_inbox_store::{Fingerprint, LegacyKey};
use std::borrow::Cow;
use std::time::SystemTime;

/// How a message's [`Key`] is found. Each strategy converts into this type, so
/// [`InboxBuilder::key`](crate::InboxBuilder::key) takes any of them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum KeyStrategy {
    /// By the SQS MessageId.
    MessageId(MessageId),
    /// By a message attribute.
    Attribute(Attribute),
    /// By the id of the SNS envelope.
    Sns(Sns),
    /// By the id of the EventBridge envelope.
    EventBridge(EventBridge),
    /// By the deduplication id of a FIFO queue.
    DeduplicationId(DeduplicationId),
    /// By a value in a JSON body.
    JsonPointer(JsonPointer),
    /// By the header of an EDI interchange.
    #[cfg(feature = "edi")]
    Edi(Edi),
    /// By your own function.
    Custom(Custom),
}

impl Default for KeyStrategy {
    fn default() -> Self {
        Self::MessageId(MessageId::default())
    }
}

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
            fn find(&self, message: &Subject<'_>) -> Result<Keyed, KeyProblem> {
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
    /// Keys by the message attribute `name`, in a scope of the same name.
    pub fn attribute(name: impl Into<String>) -> Self {
        Attribute::new(name).into()
    }

    /// Keys by the value at a JSON pointer of the body, in a scope of the same name.
    pub fn json_pointer(pointer: impl Into<String>) -> Self {
        JsonPointer::new(pointer).into()
    }

    /// The key of a message, for tests and tools. `envelopes` are those around it, outermost first.
    ///
    /// # Errors
    /// If the message has no such key. The text says why.
    pub async fn key_of(
        &self,
        record: &SqsMessage,
        envelopes: &[Envelope],
    ) -> Result<Key, BoxError> {
        self.key_of_raw(&record.clone().into(), envelopes).await
    }

    async fn key_of_raw(
        &self,
        record: &RawRecord,
        envelopes: &[Envelope],
    ) -> Result<Key, BoxError> {
        let own = self.envelope().filter(|own| !envelopes.contains(own));
        let envelopes: Vec<Envelope> = envelopes.iter().copied().chain(own).collect();
        let content = unwrap(record, &envelopes, None).await?;
        Ok(self.key(record, &content)?.key)
    }

    pub(crate) fn key(&self, record: &RawRecord, content: &Unwrapped) -> Result<Keyed, KeyFailure> {
        let subject = Subject { record, content };
        let is_tombstone = record.is_tombstone() && record.is_from(System::Kafka);
        self.find(&subject)
            .or_else(|problem| match is_tombstone {
                true => by_message_id(record),
                false => Err(problem),
            })
            .and_then(|keyed| weak::replace(keyed, &subject))
            .map_err(|problem| KeyFailure {
                problem,
                strategy: self.name(),
                message_id: record.message_id.as_deref().map(str::to_owned),
            })
    }

    /// Whether a key always comes with the same send time.
    pub(crate) fn has_a_send_time(&self) -> bool {
        matches!(self, Self::MessageId(_))
    }

    /// How errors name the strategy.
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

    /// The envelope whose id is the key. It is removed from the body too.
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

    /// Checks what the user declared.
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

/// What a strategy reads.
struct Subject<'a> {
    record: &'a RawRecord,
    content: &'a Unwrapped,
}

impl Subject<'_> {
    /// The innermost body, for strategies that read it.
    fn body(&self) -> Result<&str, KeyProblem> {
        if self.content.offloaded.is_some() {
            return Err(KeyProblem::Offloaded);
        }
        self.content.body(self.record).ok_or(KeyProblem::Missing {
            field: "the body".to_owned(),
        })
    }
}

/// A key, and what else the strategy knows about the message.
#[derive(Debug)]
pub(crate) struct Keyed {
    pub(crate) key: Key,
    /// When the message was first sent, if the strategy knows better than the record.
    pub(crate) sent_at: Option<SystemTime>,
    /// The body's fingerprint, if the strategy knows which differences do not count.
    pub(crate) fingerprint: Option<Fingerprint>,
    /// The key that an earlier release gave the message, if it is another one.
    pub(crate) legacy: Option<Box<LegacyKey>>,
    /// Set if the id that the strategy found does not tell messages apart.
    pub(crate) weak: Option<Weak>,
}

impl Keyed {
    /// Makes a key from a value found in `field`. A value that is a UUID is trimmed and lower-cased.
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
        // The packages have left it to Postgres to trim a UUID, and Postgres may know only the white space of ASCII.
        let is_padded = key.id() != value && !value.is_ascii();
        Ok(Self {
            legacy: is_padded.then(|| legacy_key(&key, value)).flatten(),
            key,
            sent_at: None,
            fingerprint: None,
            weak: is_nil(value).then_some(Weak::Nil),
        })
    }
}

/// The same key with its id in another spelling, under which an earlier release may have stored the message.
fn legacy_key(key: &Key, id: &str) -> Option<Box<LegacyKey>> {
    Some(Box::new(LegacyKey {
        key: Key::new(key.source().to_owned(), id).ok()?,
        deliveries: None,
    }))
}

#[cfg(test)]
mod properties;
