#![doc = include_str!("lib.md")]
// On docs.rs, label each item with the features that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

// The modules form layers, and a module may only use those listed after it:
//
// - Entry points: fuzzing, host, dynamodb, redis, expiring, inbox, router
// - Extras: streams, bulk, verify
// - Processing a batch: service, postgres, backoff, once, batch, record, settings
// - Messages: outbox, handler, key, envelope, source
// - Utilities: metrics, emf, outcome, deadline, error, sqs, address, json, process

#[doc(hidden)]
pub mod address;
#[cfg(feature = "sqs")]
mod backoff;
mod batch;
mod bulk;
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
mod once;
pub mod outbox;
mod outcome;
mod postgres;
mod process;
mod record;
mod redact;
#[cfg(feature = "redis")]
pub mod redis;
mod router;
mod service;
mod settings;
mod source;
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub mod sqs;
mod streams;
mod verify;

pub use bulk::{BulkHandler, bulk_handler_fn};
pub use deadline::Clock;
pub use error::{BoxError, EventError, InboxError, Outage};
#[cfg(feature = "sqs")]
pub use handler::RetryAfter;
pub use handler::handler_fn;
pub use handler::message::Message;
pub use handler::nested::nested;
pub use handler::{BulkError, Handler, HandlerError, HandlerFn, Permanent};
pub use host::run;
#[doc(hidden)]
pub use inbox::reading::Reading;
pub use inbox::{BuildError, EnvError, Inbox, InboxBuilder};
pub use lambda_inbox_connect::Connector;
pub use lambda_inbox_connect::other_connections::outside;
pub use lambda_inbox_store::{Consumer, IsolationLevel, StatementError};
pub use once::{CallError, Once, OnceError, OnceJson, once, once_json};
pub use outcome::{Outcome, Report};
pub use process::log::{install_log, second_pool_layer};
pub use router::InboxService;
pub use settings::{MismatchPolicy, OutagePolicy, OutboxIds, S3TestEvents};
pub use source::event::InboxEvent;

/// Creates and upgrades the inbox's tables. Do this when you deploy, not in the consumer.
pub mod tables {
    pub use lambda_inbox_store::{
        Layout, LayoutError, MigrateError, Migrated, Schema, SchemaError, TimeOrdered,
        create_time_ordered, migrate,
    };
}

/// Errors that can occur when connecting to the database.
pub mod connect {
    pub use lambda_inbox_connect::{ConnectError, DatabaseEnvError};
}

pub use aws_lambda_events;
#[cfg(feature = "edi")]
pub use lambda_inbox_edi as edi;
pub use lambda_runtime;
/// Use this re-export instead of your own dependency on sqlx. You need a direct dependency only for
/// sqlx's macros or its optional features, such as `uuid`. Its version must match this one.
pub use sqlx;

/// Compiles the examples in the READMEs and `docs/guide/other-stores.md`.
#[cfg(doctest)]
mod documentation {
    #[doc = include_str!("../../../README.md")]
    struct Readme;
    #[doc = include_str!("../README.md")]
    struct CrateReadme;
    #[cfg(all(feature = "dynamodb", feature = "redis"))]
    // The page must have the blocks that are marked("dynamodb-rust") and marked("redis-rust").
    #[doc = include_str!("../../../docs/guide/other-stores.md")]
    struct OtherStores;
}
