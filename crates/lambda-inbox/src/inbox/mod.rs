//! The [`Inbox`] type, which the application configures at startup and attaches a handler to.

mod builder;
pub(crate) mod environment;
pub(crate) mod reading;

pub use builder::{BuildError, InboxBuilder};
pub use environment::EnvError;

use crate::bulk::{BulkEngine, BulkHandler, rust_bulk_handler};
use crate::handler::{Handler, body};
use crate::postgres::{Database, PostgresEngine, PostgresHandler, RustHandler};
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

/// A consumer's inbox. Create it with [`Inbox::from_env`] or [`Inbox::builder`], attach a handler,
/// and pass the result to [`run`](crate::run). Clones are cheap and share their connections.
#[derive(Clone)]
pub struct Inbox {
    pub(crate) settings: Arc<Settings>,
    pub(crate) database: Arc<Database>,
    seen_shards: Arc<SeenShards>,
}

impl Inbox {
    /// Returns a builder for an inbox. `connector` specifies the database: pass sqlx's
    /// [`PgConnectOptions`](sqlx::postgres::PgConnectOptions), or a [`Connector`] if the password
    /// or token changes over time. The inbox does not connect until it is invoked, so a database
    /// outage cannot make Lambda's init phase fail.
    ///
    /// `consumer` must be unique to this function. It is part of every key, so if you change it,
    /// every message counts as new.
    ///
    /// This builder ignores the `LAMBDA_INBOX_` variables, and reads its options once. It treats
    /// sqlx's default `sslmode` of `prefer` as `verify-full` for a remote server, so on RDS, add
    /// the CA bundle with `PgConnectOptions::ssl_root_cert`.
    ///
    /// ```
    /// use lambda_inbox::{Inbox, key::JsonPointer, sqlx::postgres::PgConnectOptions};
    ///
    /// let database: PgConnectOptions = "postgres://localhost/shop".parse()?;
    /// let inbox = Inbox::builder("orders", database).key(JsonPointer::new("/order/id")).build()?;
    /// # Ok::<(), lambda_inbox::BoxError>(())
    /// ```
    ///
    /// Behind RDS Proxy or PgBouncer in transaction mode, pass a [pooled](Connector::pooled)
    /// connector, and set the role's timeouts. See `docs/guide/connecting.md`.
    pub fn builder(consumer: impl Into<String>, connector: impl Into<Connector>) -> InboxBuilder {
        InboxBuilder::new(consumer.into(), connector.into())
    }

    /// Attaches a handler for JSON bodies. Pass an `async fn`, or use
    /// [`handler_fn`](crate::handler_fn) with a closure if the handler needs a client or other
    /// state.
    ///
    /// ```no_run
    /// use lambda_inbox::{Inbox, Message, sqlx::{self, PgConnection}};
    ///
    /// async fn sell(item: &Message<i64>, tx: &mut PgConnection) -> sqlx::Result<()> {
    ///     sqlx::query("INSERT INTO sale (item) VALUES ($1)").bind(item.body).execute(tx).await?;
    ///     Ok(())
    /// }
    ///
    /// #[tokio::main]
    /// async fn main() -> Result<(), lambda_runtime::Error> {
    ///     lambda_inbox::run(Inbox::from_env("sales")?.handler(sell)).await
    /// }
    /// ```
    ///
    /// A body that cannot be deserialized into `T` makes the message poison, and the log includes
    /// the field's name. Inside a tagged enum or a flattened struct, it may not find the field, for
    /// example in a body above 32 KiB. A byte order mark is ignored.
    ///
    /// Use an `Option<T>` to receive Kafka tombstones, which are otherwise parked (set aside for an
    /// operator). For DynamoDB Streams, the body is the whole record, including `eventName`. An
    /// aggregated Kinesis record is split into its messages.
    pub fn handler<T, H>(self, handler: H) -> InboxService
    where
        T: DeserializeOwned + Send + Sync + 'static,
        H: Handler<T>, // To capture state, pass an async closure to `handler_fn`.
    {
        self.into_service(RustHandler::for_single_messages(body::json, handler))
    }

    /// Attaches a handler that receives each body as an unmodified string.
    pub fn text_handler<H: Handler<String>>(self, handler: H) -> InboxService {
        self.into_service(RustHandler::for_single_messages(body::text, handler))
    }

    /// Attaches a handler for binary bodies, such as Avro or Protobuf on Kafka or Kinesis. For a
    /// tombstone, the body is empty and [`Message::bytes`](crate::Message::bytes) is `None`.
    pub fn bytes_handler<H: Handler<Vec<u8>>>(self, handler: H) -> InboxService {
        self.into_service(RustHandler::for_single_messages(body::bytes, handler))
    }

    /// Attaches a handler that receives the whole SQS record, whose body may be absent.
    pub fn record_handler<H: Handler<SqsMessage>>(self, handler: H) -> InboxService {
        let handler =
            RustHandler::for_single_messages(|record, _| Ok(record.sqs_message().clone()), handler);
        self.into_service(handler)
    }

    /// Attaches a handler that processes many JSON bodies in one transaction. See [`BulkHandler`].
    /// FIFO queues are not supported. On a stream, each call receives at most one record per group,
    /// which preserves their order.
    ///
    /// If a batch has 100 or more messages that are on their first delivery, this handler and
    /// [`statement`](Self::statement) store their keys with a plain INSERT, which is faster. If one
    /// of the keys already exists, the inbox falls back to its usual statement, and Postgres logs a
    /// harmless unique violation (`23505`) that may list all the keys.
    pub fn bulk_handler<T, H>(self, handler: H) -> InboxService
    where
        T: DeserializeOwned + Send + Sync + 'static,
        H: BulkHandler<T>, // To capture state, pass an async closure to `bulk_handler_fn`.
    {
        self.into_bulk_service(rust_bulk_handler(body::json, handler))
    }

    /// Uses one INSERT, UPDATE or DELETE as the handler. The statement reads from the relation
    /// `fresh`, which has a row for each new message. It is sent together with the keys, so a batch
    /// takes one round trip, or four behind a pooler. FIFO queues are not supported. On a stream,
    /// each run receives at most one record per group, which preserves their order.
    ///
    /// | column of `fresh` | type | value |
    /// |---|---|---|
    /// | `position` | `bigint` | the position in index order, from 1; duplicates leave gaps |
    /// | `message_id` | `text` | the SQS MessageId |
    /// | `source`, `key` | `text` | the inbox key |
    /// | `body` | `jsonb` | the body without its envelopes; if it is not valid `jsonb`, only that message is poison |
    /// | `sent_at` | `timestamptz` | when SQS accepted the message |
    /// | `receive_count` | `integer` | how many times SQS has delivered it |
    /// | `group_id` | `text` | its message group |
    ///
    /// ```no_run
    /// use lambda_inbox::Inbox;
    ///
    /// const INSERT_PAYMENTS: &str = "
    ///     INSERT INTO payment (account, amount)
    ///     SELECT (body ->> 'account')::bigint, (body ->> 'amount')::bigint FROM fresh";
    ///
    /// #[tokio::main]
    /// async fn main() -> Result<(), lambda_runtime::Error> {
    ///     lambda_inbox::run(Inbox::from_env("payments")?.statement(INSERT_PAYMENTS)?).await
    /// }
    /// ```
    ///
    /// **If the statement succeeds, every message counts as processed**, even if an UPDATE or a
    /// join matched no row for it. So insert a row for each message, let `NOT NULL` and foreign
    /// keys reject invalid ones, and update other rows in a trigger. The table and trigger for this
    /// example are in `examples/recipes/snippets/accounts.sql`.
    ///
    /// If the statement fails, the batch is split in half and retried, down to single messages. If
    /// a Postgres error message might quote a body, the inbox does not log it, so look for it in
    /// the server's log. If the server's response is lost, the inbox sends the statement again, and
    /// messages that had already committed count as processed.
    ///
    /// If no message is new, the statement rolls itself back, and Postgres logs the harmless error
    /// `2201G`. Many such errors mean that whole batches are being redelivered, so check whether
    /// the function is timing out.
    ///
    /// On Citus, a statement that refers to a Citus table is rejected, even through a view. Run
    /// that SQL in a [`bulk_handler`](Self::bulk_handler) instead. This check does not look inside
    /// functions or triggers.
    ///
    /// # Errors
    /// Returns a [`StatementError`] if `sql` is not a single INSERT, UPDATE or DELETE.
    pub fn statement(self, sql: &str) -> Result<InboxService, StatementError> {
        let statement = Statement::new(sql, &self.settings.table)?;
        Ok(self.into_bulk_service(statement))
    }

    /// Creates the service for a single-message handler.
    fn into_service(self, handler: impl PostgresHandler + 'static) -> InboxService {
        let (engine, streams) = self.engine_and_streams(Arc::new(handler), false);
        InboxService::new(self.settings, engine, streams)
    }

    /// Creates the service for a handler that processes many messages in one transaction.
    fn into_bulk_service(self, handler: impl PostgresHandler + 'static) -> InboxService {
        let (engine, streams) = self.engine_and_streams(Arc::new(handler), true);
        InboxService::new(self.settings, BulkEngine(engine), streams)
    }

    fn engine_and_streams(
        &self,
        handler: Arc<dyn PostgresHandler>,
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
            .field("key", &self.settings.key_strategy)
            .finish_non_exhaustive()
    }
}
