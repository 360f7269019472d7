//! The inbox that a user configures at start-up.

mod builder;
pub(crate) mod environment;
pub(crate) mod reading;

pub use builder::{BuildError, InboxBuilder};
pub use environment::EnvError;

use crate::bulk::{BulkEngine, BulkHandler, rust_bulk_handler};
use crate::handler::{Handler, body};
use crate::postgres::{Database, HandlerKind, PostgresEngine, RustHandler};
use crate::router::InboxService;
use crate::settings::Settings;
use crate::streams::parking::SeenShards;
use crate::streams::{StreamConsumer, StreamSupport};
use aws_lambda_events::sqs::SqsMessage;
use lambda_inbox_connect::Connector;
use lambda_inbox_store::{Statement, StatementError};
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::Arc;

/// A consumer's inbox, ready to take a handler. Cloning is cheap and shares the connections.
#[derive(Clone)]
pub struct Inbox {
    pub(crate) settings: Arc<Settings>,
    pub(crate) database: Arc<Database>,
    seen_shards: Arc<SeenShards>,
}

impl Inbox {
    /// An inbox for `consumer` in the database of `connector`: sqlx's
    /// [`PgConnectOptions`](sqlx::postgres::PgConnectOptions), or a [`Connector`] if the password or token changes.
    /// Never connects, because an outage would then make Lambda's init fail again and again.
    ///
    /// `consumer` is a stable name for the handler, and part of every key. If you rename it, every message counts as
    /// new.
    ///
    /// Behind RDS Proxy or PgBouncer in transaction mode, pass a [pooled](Connector::pooled) connector, as in
    /// `Connector::from(options).pooled()`. See "Connecting" in the guide for the role's timeouts.
    pub fn builder(consumer: impl Into<String>, connector: impl Into<Connector>) -> InboxBuilder {
        InboxBuilder::new(consumer.into(), connector.into())
    }

    /// Takes a handler of JSON bodies: the name of an `async fn`, or [`handler_fn`](crate::handler_fn) with a closure if the
    /// handler needs a client or other state.
    ///
    /// A byte order mark is ignored. A body that does not fit `T` is poison. The log names the field, except within a tagged enum.
    ///
    /// For Kafka's tombstones take an `Option<T>`, or they are parked. On DynamoDB the body is the whole record, with `eventName`.
    /// A packed Kinesis record arrives as the messages in it.
    pub fn handler<T, H>(self, handler: H) -> InboxService
    where
        T: DeserializeOwned + Send + Sync + 'static,
        H: Handler<T>,
    {
        self.serve(RustHandler::for_single_messages(body::json, handler))
    }

    /// Takes a handler of text bodies, unchanged byte for byte.
    pub fn text_handler<H: Handler<String>>(self, handler: H) -> InboxService {
        self.serve(RustHandler::for_single_messages(body::text, handler))
    }

    /// Takes a handler of bodies that may be no text, such as Avro or Protobuf on Kafka or Kinesis. A tombstone's body is empty,
    /// and its [`Message::bytes`](crate::Message::bytes) is `None`.
    pub fn bytes_handler<H: Handler<Vec<u8>>>(self, handler: H) -> InboxService {
        self.serve(RustHandler::for_single_messages(body::bytes, handler))
    }

    /// Takes a handler of whole records; the body may be absent.
    pub fn record_handler<H: Handler<SqsMessage>>(self, handler: H) -> InboxService {
        let handler =
            RustHandler::for_single_messages(|record, _| Ok(record.sqs_message().clone()), handler);
        self.serve(handler)
    }

    /// Takes a handler of whole batches of JSON bodies. Not for FIFO queues. On a stream, each call has at most one record
    /// of each group, which keeps their order.
    ///
    /// Here and in [`statement`](Self::statement), 100 or more first deliveries are claimed with a plain INSERT, which is faster.
    /// If a key is there already, we claim them again in the usual way, and the server logs a harmless unique violation (`23505`),
    /// which may list all their keys.
    pub fn bulk_handler<T, H>(self, handler: H) -> InboxService
    where
        T: DeserializeOwned + Send + Sync + 'static,
        H: BulkHandler<T>,
    {
        self.serve_sets(rust_bulk_handler(body::json, handler))
    }

    /// Takes one SQL statement as the handler: an INSERT, UPDATE or DELETE that reads the relation `fresh`, which has a
    /// row for each message that was claimed. Claim and effect are one statement, one transaction and one round trip
    /// for each batch. Not for FIFO queues. On a stream, each run has at most one record of each group, which keeps their order.
    ///
    /// | column of `fresh` | type | |
    /// |---|---|---|
    /// | `position` | `integer` | place in the batch by key, from 1 |
    /// | `message_id` | `text` | the SQS MessageId |
    /// | `source`, `key` | `text` | the inbox key |
    /// | `body` | `jsonb` | the innermost body; a message whose body `jsonb` cannot hold is poison, the others still run |
    /// | `sent_at` | `timestamptz` | when SQS took the message |
    /// | `receive_count` | `integer` | how often SQS has delivered it |
    /// | `group_id` | `text` | its message group |
    ///
    /// ```no_run
    /// use lambda_inbox::Inbox;
    ///
    /// const BOOK: &str = "
    ///     INSERT INTO payment (account, amount)
    ///     SELECT (body ->> 'account')::bigint, (body ->> 'amount')::bigint FROM fresh";
    ///
    /// #[tokio::main]
    /// async fn main() -> Result<(), lambda_runtime::Error> {
    ///     lambda_inbox::run(Inbox::from_env("payments")?.statement(BOOK)?).await
    /// }
    /// ```
    ///
    /// **If the statement succeeds, every message counts as done**, also one for which an UPDATE or a join found no row.
    /// So insert a row for each message, let `NOT NULL` and a foreign key refuse what is wrong, and change other rows in a
    /// trigger. `examples/recipes/snippets/accounts.sql` has the table and the trigger for this example.
    ///
    /// If the statement fails, the batch is halved and runs again, down to single messages. An error text that may quote a body
    /// is only in the server's log. If the answer is lost, we send the statement again, and what had committed counts as processed.
    ///
    /// If no message is new, the statement undoes itself, and the server logs the harmless error `2201G`. Many of these mean that
    /// whole batches are delivered again: look at the function's timeouts.
    ///
    /// # Errors
    /// [`StatementError`] if `sql` is not one INSERT, UPDATE or DELETE.
    pub fn statement(self, sql: &str) -> Result<InboxService, StatementError> {
        let statement = Statement::new(sql, &self.settings.table)?;
        Ok(self.serve_sets(statement))
    }

    /// Creates the service for a handler of single messages.
    fn serve(self, handler: impl HandlerKind + 'static) -> InboxService {
        let (engine, streams) = self.engine_and_streams(Arc::new(handler), false);
        InboxService::new(self.settings, engine, streams)
    }

    /// Creates the service for a handler that processes many messages in one transaction.
    fn serve_sets(self, handler: impl HandlerKind + 'static) -> InboxService {
        let (engine, streams) = self.engine_and_streams(Arc::new(handler), true);
        InboxService::new(self.settings, BulkEngine(engine), streams)
    }

    fn engine_and_streams(
        &self,
        handler: Arc<dyn HandlerKind>,
        is_bulk: bool,
    ) -> (PostgresEngine, StreamSupport) {
        let engine = PostgresEngine {
            database: Arc::clone(&self.database),
            handler,
        };
        let consumer = StreamConsumer {
            postgres: engine.clone(),
            is_bulk,
            seen_shards: Arc::clone(&self.seen_shards),
        };
        (engine, StreamSupport::Supported(consumer))
    }
}

impl fmt::Debug for Inbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox")
            .field("consumer", &self.settings.consumer)
            .field("store", &self.database.store)
            .field("connections", &self.settings.connections)
            .field("key", &self.settings.key)
            .finish_non_exhaustive()
    }
}
