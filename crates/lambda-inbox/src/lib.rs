//! SQS delivers at least once, and a Lambda function that charges a card, decrements stock or books an
//! invoice must not do it twice.
//!
//! This crate wraps the handler of an SQS consumer. It writes each message's key to an inbox table in Postgres, in the
//! same transaction as the handler's effect, so that both exist or neither does. The function's response names exactly
//! the messages that did not commit. The same program reads Kinesis, DynamoDB streams, Kafka, RabbitMQ and ActiveMQ: see
//! "Other sources" in the guide. The module `dynamodb` is for effects in DynamoDB, and `redis` for a function without a database. Each
//! needs the feature of its name.
//!
//! ```no_run
//! use lambda_inbox::{HandlerError, Inbox, Message, sqlx::{self, PgConnection}};
//!
//! #[derive(serde::Deserialize)]
//! struct Payment { account: i64, amount: i64 }
//!
//! async fn charge(payment: &Message<Payment>, conn: &mut PgConnection) -> Result<(), HandlerError> {
//!     let charged = sqlx::query("UPDATE account SET balance = balance - $1 WHERE id = $2")
//!         .bind(payment.body.amount)
//!         .bind(payment.body.account)
//!         .execute(&mut *conn)
//!         .await?;
//!     // An UPDATE that finds no row is no error to Postgres, and the payment would count as done.
//!     if charged.rows_affected() == 0 {
//!         return Err(HandlerError::retry("the account does not exist"));
//!     }
//!     Ok(())
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), lambda_runtime::Error> {
//!     let inbox = Inbox::from_env("payments")?;
//!     lambda_inbox::run(inbox.handler(charge)).await
//! }
//! ```
//!
//! - **Give each function a name of its own**, here `payments`: two functions under one name skip each other's messages.
//! - **Work only on the connection that you are given**: nothing else commits together with the message's key.
//! - **Remote calls can happen twice**: send [`Message::idempotency_key`] along.
//!
//! # The promise
//!
//! - Effects inside the handler's transaction: exactly once per key, for as long as the key is kept.
//! - Effects elsewhere, such as an HTTP request: at least once.
//!
//! Behind a pooler we cannot stop a handler that ends the transaction itself. What it stores after that is stored again
//! with each delivery.

#[doc(hidden)]
pub mod address;
mod batch;
mod deadline;
#[cfg(feature = "dynamodb")]
pub mod dynamodb;
#[cfg(feature = "emf")]
pub mod emf;
pub mod envelope;
mod error;
#[cfg(any(feature = "dynamodb", feature = "redis"))]
mod expiring;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod handler;
mod host;
mod inbox;
mod json;
pub mod key;
pub mod metrics;
pub mod outbox;
mod outcome;
#[cfg(feature = "sqs")]
mod pause;
mod postgres;
mod process;
mod record;
#[cfg(feature = "redis")]
pub mod redis;
mod service;
mod settings;
mod source;
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub mod sqs;

pub use deadline::Clock;
pub use error::{BoxError, EventError, InboxError, Outage};
#[cfg(feature = "sqs")]
pub use handler::RetryAfter;
pub use handler::message::Message;
pub use handler::{BulkError, BulkHandler, Handler, HandlerError, HandlerFn, Permanent};
pub use handler::{bulk_handler_fn, handler_fn};
pub use host::run;
#[doc(hidden)]
pub use inbox::reading::Reading;
pub use inbox::{BuildError, EnvError, Inbox, InboxBuilder};
pub use lambda_inbox_connect::Connector;
pub use lambda_inbox_store::{Consumer, StatementError, nested};
pub use outcome::{Outcome, Report};
pub use process::log::install_log;
pub use service::InboxService;
pub use settings::{MismatchPolicy, OutagePolicy, OutboxIds, S3TestEvents};
pub use source::event::InboxEvent;

/// The inbox's tables. The deployment creates them; a consumer never does.
pub mod tables {
    pub use lambda_inbox_store::{
        Layout, LayoutError, MigrateError, Migrated, Schema, SchemaError, TimeOrdered,
        create_time_ordered, migrate,
    };
}

/// Errors of connecting to the database.
pub mod connect {
    pub use lambda_inbox_connect::{ConnectError, DatabaseEnvError};
}

pub use aws_lambda_events;
#[cfg(feature = "edi")]
pub use lambda_inbox_edi as edi;
pub use lambda_runtime;
/// Use this instead of a dependency of your own. Only sqlx's macros need one, and it must have the same version.
pub use sqlx;

/// The examples of the documentation, compiled.
#[cfg(doctest)]
mod documentation {
    #[doc = include_str!("../../../README.md")]
    struct Readme;
    #[cfg(feature = "dynamodb")]
    #[doc = include_str!("../../../docs/guide/dynamodb.md")]
    struct DynamoDb;
}
