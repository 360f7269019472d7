//! An inbox on Redis or Valkey, for handlers without a database.
//!
//! The inbox claims a message's key, runs the handler, and then marks the key as done. **A message
//! that is marked as done never runs again while its key is kept. While a handler is within its
//! time limit, no other delivery of that message starts. However, a message does run again if the
//! process crashes before the key is marked, or if the handler hangs**, so pass the message's
//! [`idempotency_key`](crate::Message::idempotency_key) to remote services.
//!
//! ```no_run
//! use lambda_inbox::{HandlerError, Message, redis::RedisInbox};
//!
//! async fn notify(event: &Message<String>) -> Result<(), HandlerError> {
//!     println!("calling the webhook with Idempotency-Key: {}", event.idempotency_key());
//!     Ok(())
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), lambda_runtime::Error> {
//!     lambda_inbox::run(RedisInbox::from_env("webhooks")?.text_handler(notify)).await
//! }
//! ```
//!
//! `docs/guide/other-stores.md` has the server's settings.
//!
//! # Failures
//! Stopping a handler does not undo its calls, so the inbox starts only messages that are likely to
//! finish in time. One that takes more than twice as long as the others can still start too late,
//! and run twice. If a handler fails, its claim is deleted. These cases also apply to Node and
//! Python:
//!
//! - If the function crashes, other deliveries are `busy` until its deadline. Unmarked messages
//!   then run again.
//! - A handler that hangs is stopped, and its message runs again. Any thread or task that it
//!   started can keep running alongside the retry. If most messages hang, a healthy one can reach
//!   the dead-letter queue without running.
//! - If a handler blocks the thread or crashes the process, the messages that run concurrently
//!   repeat their effects, until at least their sixth receive.
//! - If a cluster node is unresponsive, the messages whose keys are on it are retried, along with
//!   later messages in their FIFO groups.
//! - If the server is down or full, nothing starts. A message that cannot be marked for 30 seconds
//!   is `unknown`, and runs again.
//! - If a failover, restart or eviction loses keys, or the server's clock jumps forward, the
//!   affected messages run again if they are redelivered.

mod builder;
mod connection;
mod engine;
mod gate;
mod handler;
mod inspect;
mod keys;
mod server;
mod step;

pub use builder::RedisInboxBuilder;
pub use handler::{Handler, handler_fn};
#[doc(hidden)]
pub use inspect::{KeyReader, inspect};

use self::engine::RedisEngine;
use self::handler::DecodingHandler;
use self::server::Server;
use crate::error::EventError;
use crate::handler::body;
use crate::handler::body::Decode;
use crate::router::InboxService;
use crate::settings::Settings;
use crate::streams::StreamSupport;
use aws_lambda_events::sqs::SqsMessage;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// An inbox that stores its keys in Redis. It supports only SQS events. Clones are cheap and share
/// the connection.
#[derive(Clone)]
pub struct RedisInbox {
    settings: Arc<Settings>,
    server: Arc<Server>,
    retention: Duration,
}

impl RedisInbox {
    /// Creates a service whose handler receives bodies deserialized from JSON.
    pub fn handler<T, H>(self, handler: H) -> InboxService
    where
        T: DeserializeOwned + Send + Sync + 'static,
        H: Handler<T>,
    {
        self.into_service(body::json, handler)
    }

    /// Creates a service whose handler receives each body as an unmodified string.
    pub fn text_handler<H: Handler<String>>(self, handler: H) -> InboxService {
        self.into_service(body::text, handler)
    }

    /// Creates a service whose handler receives whole records, which may have no body.
    pub fn record_handler<H: Handler<SqsMessage>>(self, handler: H) -> InboxService {
        self.into_service(|record, _| Ok(record.sqs_message().clone()), handler)
    }

    fn into_service<T: Send + Sync + 'static>(
        self,
        decode: Decode<T>,
        handler: impl Handler<T>,
    ) -> InboxService {
        let engine = RedisEngine {
            server: self.server,
            retention: self.retention,
            handler: Box::new(DecodingHandler { decode, handler }),
        };
        let streams = StreamSupport::Refused(|_| EventError::Redis);
        InboxService::new(self.settings, engine, streams)
    }
}

impl fmt::Debug for RedisInbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisInbox")
            .field("consumer", &self.settings.consumer)
            .field("server", &self.server)
            .field("concurrency", &self.settings.connections)
            .field("key", &self.settings.key_strategy)
            .finish_non_exhaustive()
    }
}
