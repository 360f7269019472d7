//! Looks up which messages in the DLQ have already been processed. The redrive deletes those
//! messages, so the lookup must be safe even if the operator has passed the wrong consumer name.

use super::Redrive;
use super::lookup::{Lookup, LookupAnswer};
use super::message::{is_from_outbox, matches_fingerprint, original_id};
use aws_sdk_sqs::types::Message;
use futures_util::future::BoxFuture;
use lambda_inbox::{BoxError, address::Address};
use lambda_inbox_store::inspect::LastFailure;
use lambda_inbox_store::{Consumer, Key};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

type Answer<T> = BoxFuture<'static, Result<T, BoxError>>;

/// A function that returns whether a key is marked as processed in DynamoDB or Redis.
pub type IsDone = dyn Fn(Consumer, Key) -> Answer<bool> + Send + Sync;

/// How a redrive reads the inbox. The caller provides the functions, because only `inboxctl` links
/// the clients for Lambda, DynamoDB and Redis.
pub enum KeyStore {
    /// Runs a lookup, in this process or in the operate function.
    Postgres(Box<dyn Fn(Lookup) -> Answer<LookupAnswer> + Send + Sync>),
    DynamoDbOrRedis(Box<IsDone>),
    /// The inbox cannot be read.
    Unavailable,
}

/// What the inbox knows about a batch of messages.
#[derive(Default)]
pub(super) struct Known {
    /// Maps a message's current MessageId to the consumer that has processed it.
    pub(super) processed_by: HashMap<String, String>,
    /// Each message's last failure, by MessageId. It is `None` if the failure log was not read.
    pub(super) failures: Option<HashMap<String, LastFailure>>,
    /// The age beyond which a message's key may have been pruned.
    pub(super) safe_age: Option<Duration>,
}

impl KeyStore {
    /// Looks up which of `messages` have been processed and, in a dry run, why they failed. On
    /// Postgres, the stored fingerprint (a hash of the body) must also match. Only keys that are a
    /// MessageId or an outbox id are found, and the time-ordered table is not searched.
    pub(super) async fn look_up(
        &self,
        command: &Redrive,
        messages: &[Message],
    ) -> Result<Known, BoxError> {
        let mut known = Known::default();
        let message_ids = messages.iter().filter_map(Message::message_id);
        match self {
            Self::Postgres(look_up) => {
                let key_ids = message_ids.clone().chain(messages.iter().map(original_id));
                let key_ids = BTreeSet::from_iter(key_ids).into_iter();
                let failure_ids = message_ids.filter(|_| command.dry_run);
                let queue = Address::parse(&command.to).map(|address| address.arn());
                let lookup = Lookup {
                    consumer: command.consumer.clone(),
                    queue: queue.unwrap_or_default(),
                    key_ids: key_ids.map(str::to_owned).collect(),
                    failure_ids: failure_ids.map(str::to_owned).collect(),
                };
                let answer = look_up(lookup).await?;
                let processed = messages.iter().filter_map(|message| {
                    Some((message.message_id.clone()?, processed_by(message, &answer)?))
                });
                known.processed_by = processed.collect();
                known.safe_age = answer.safe_age;
                let failures = answer.failures.into_iter();
                let failures =
                    failures.map(|failure| (failure.transport_message_id.clone(), failure));
                known.failures = Some(failures.collect());
            }
            Self::DynamoDbOrRedis(is_done) => {
                for id in message_ids {
                    let consumer = command.consumer.clone();
                    if is_done(Consumer::new(&consumer)?, Key::new("sqs", id)?).await? {
                        known.processed_by.insert(id.to_owned(), consumer);
                    }
                }
            }
            Self::Unavailable => {}
        }
        Ok(known)
    }
}

/// Returns the consumer that has processed this message.
fn processed_by(message: &Message, answer: &LookupAnswer) -> Option<String> {
    // The current MessageId is the key if the consumer ignores the redrive stamp. Otherwise the key
    // is the original id, which is either the first MessageId or the id from the sender's outbox.
    //
    // A MessageId belongs to one queue, but a topic delivers the same outbox id to many queues, so
    // a key with that id could belong to another queue's consumer. An outbox id therefore counts
    // only if the requested consumer is this queue's only reader. Otherwise the message is sent
    // back, and the queue's real consumer skips it if it is a duplicate.
    let is_unambiguous = answer.is_only_reader || !is_from_outbox(message);
    let ids = [
        message.message_id(),
        is_unambiguous.then(|| original_id(message)),
    ];
    let (consumer, _) = answer.keys.iter().find(|(_, keys)| {
        let mut fingerprints = ids.iter().flatten().filter_map(|id| keys.get(*id));
        fingerprints.any(|stored| matches_fingerprint(message, stored))
    })?;
    Some(consumer.clone())
}
