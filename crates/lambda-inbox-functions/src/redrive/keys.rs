//! Looks up which messages in the DLQ have already been processed. The redrive deletes those
//! messages, so the lookup must be safe even if the operator has passed the wrong consumer name.

use super::message::{is_from_outbox, original_id};
use crate::error::FunctionError::{self, Lookup};
use crate::session::connect;
use crate::settings::FunctionSettings;
use aws_sdk_sqs::types::Message;
use futures_util::future::BoxFuture;
use lambda_inbox::{BoxError, address::Address};
use lambda_inbox_connect::table::RETENTION;
use lambda_inbox_store::inspect::{readers_of, safe_age};
use lambda_inbox_store::{Consumer, Fingerprint, Key, Schema, find_processed};
use sqlx::PgConnection;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// A function that returns whether a key is marked as processed in DynamoDB or Redis. The caller
/// provides it, because only `inboxctl` links those clients.
pub type IsDone = dyn Fn(Consumer, Key) -> BoxFuture<'static, Result<bool, BoxError>> + Send + Sync;

/// Maps a message's current MessageId to the consumer that has processed it.
pub(super) type ProcessedBy = HashMap<String, Consumer>;

/// Looks up the keys of messages in the inbox.
pub(super) struct KeyLookup<'a> {
    /// The Postgres connection. It is `None` for an inbox on DynamoDB or Redis, and for a redrive
    /// without a database.
    connection: Option<PgConnection>,
    is_done: Option<&'a IsDone>,
    schema: Schema,
    /// The consumers whose keys are searched. The first is the one that the command requests. If
    /// the database does not list that consumer as a reader of the source queue, the queue's known
    /// readers are appended.
    consumers: Vec<Consumer>,
    /// Whether the requested consumer is the only known reader of the queue.
    is_only_reader: bool,
    /// The age beyond which a message's key may have been pruned, or `None` if no age limit
    /// applies.
    pub(super) safe_age: Option<Duration>,
}

impl<'a> KeyLookup<'a> {
    pub(super) fn new(
        settings: FunctionSettings,
        requested: Consumer,
        is_done: Option<&'a IsDone>,
    ) -> Self {
        let retention = settings.retention;
        // Use the retention only if it is set explicitly, because the prune function has its own
        // environment and may not be using the default.
        let has_explicit_retention = RETENTION.in_env().is_some()
            || retention
                .consumers()
                .any(|(consumer, _)| *consumer == requested);
        Self {
            connection: None,
            is_done,
            schema: settings.schema,
            safe_age: has_explicit_retention.then(|| retention.of(&requested)),
            consumers: vec![requested],
            is_only_reader: false,
        }
    }

    /// Connects to Postgres, and looks up which consumers read `queue` and how long their keys are
    /// kept.
    pub(super) async fn connect(
        &mut self,
        queue: &str,
        until: Instant,
    ) -> Result<(), FunctionError> {
        let connection = self.connection.insert(connect(&self.schema, until).await?);
        let arn = Address::parse(queue)
            .map(|address| address.arn())
            .unwrap_or_default();
        let readers = readers_of(connection, &self.schema, &arn, STATEMENT_TIMEOUT).await;
        let readers = readers.map_err(Lookup)?;
        self.is_only_reader = readers == self.consumers;
        if !readers.contains(&self.consumers[0]) {
            self.consumers.extend(readers);
        }
        let reader = self.consumers.get(1).unwrap_or(&self.consumers[0]);
        let declared_safe_age = safe_age(connection, &self.schema, reader, STATEMENT_TIMEOUT).await;
        self.safe_age = declared_safe_age.map_err(Lookup)?.or(self.safe_age);
        Ok(())
    }

    /// Returns which of `messages` have been processed. On Postgres, the stored fingerprint (a hash
    /// of the body) must also match. Only keys that are a MessageId or an outbox id are found, and
    /// the time-ordered table is not searched.
    pub(super) async fn find_processed(
        &mut self,
        messages: &[Message],
    ) -> Result<ProcessedBy, BoxError> {
        let mut processed = ProcessedBy::new();
        // Look up the current MessageId. It is the key if the consumer ignores the redrive stamp,
        // which is the attribute that preserves a redriven message's original MessageId.
        let mut candidates = Vec::from_iter(
            messages
                .iter()
                .filter_map(|message| Some((message.message_id()?, message))),
        );
        let Some(connection) = &mut self.connection else {
            for (id, _) in candidates {
                if let Some(is_done) = self.is_done
                    && is_done(self.consumers[0].clone(), Key::new("sqs", id)?).await?
                {
                    processed.insert(id.to_owned(), self.consumers[0].clone());
                }
            }
            return Ok(processed);
        };
        // Also look up the original id, which is either the first MessageId or the id from the
        // sender's outbox. A MessageId belongs to one queue, but a topic delivers the same outbox
        // id to many queues, so a key with that id could belong to another queue's consumer. An
        // outbox id is therefore looked up only if the requested consumer is this queue's only
        // reader. Otherwise the message is sent back, and the queue's real consumer skips it if it
        // is a duplicate.
        let unambiguous = messages
            .iter()
            .filter(|message| self.is_only_reader || !is_from_outbox(message));
        candidates.extend(unambiguous.map(|message| (original_id(message), message)));
        let ids = Vec::from_iter(candidates.iter().map(|(id, _)| *id));
        for consumer in &self.consumers {
            let stored_fingerprints =
                find_processed(connection, &self.schema, consumer, &ids).await;
            let stored_fingerprints = stored_fingerprints.map_err(Lookup)?;
            for (id, message) in &candidates {
                let fingerprint = || Fingerprint::of_body(message.body().unwrap_or_default());
                if stored_fingerprints
                    .get(*id)
                    .is_some_and(|stored| fingerprint().agrees_with(stored))
                {
                    let id = message.message_id.clone().unwrap_or_default();
                    processed.entry(id).or_insert_with(|| consumer.clone());
                }
            }
        }
        Ok(processed)
    }
}
