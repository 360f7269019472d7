//! The interface between [`service`](crate::service) and the database that stores the keys.
//!
//! # Adding an engine
//! Create a folder next to `dynamodb/` and `redis/`.
//!
//! 1. Implement `Engine`. Its `process` method assigns each record a verdict. The method's comment
//!    lists its responsibilities, such as keeping groups in order and stopping slow handlers.
//! 2. Add a public type like `RedisInbox`, with its own `Handler` trait. Its `handler` method
//!    passes the engine to `InboxService::new`, along with the error to return for stream events.
//!    Its builder wraps `InboxBuilder` and calls `into_non_postgres_settings`, so add your feature
//!    to that function's `cfg`.
//! 3. If the engine keeps connections open, implement `Connections` from `process/connections.rs`
//!    and register them, so that they are closed before a snapshot and checked before polling.
//! 4. Declare the module in `lib.rs`, behind a feature. Add its settings to `table.rs` in
//!    `lambda-inbox-connect`, and its errors to `BuildError` and `EventError`.
//! 5. Update the tools: `is_on_redis_or_dynamodb` in `doctor/model/parts.rs`,
//!    `check_engine_support` in `cli.rs`, and the redrive's `KeyStore`.
//! 6. Add the engine to the shared suite in `crates/lambda-inbox/tests/behaviour/engines`.

use super::Batch;
use crate::error::{InboxError, Outage};
use crate::record::Record;
use crate::settings::Settings;
use futures_util::future::BoxFuture;

/// A handler together with the database that stores its keys: Postgres, DynamoDB or Redis.
pub(crate) trait Engine: Send + Sync {
    /// Returns the name of the database, in lower case.
    fn name(&self) -> &'static str;

    /// Returns whether stopping a handler undoes its work.
    fn rolls_back(&self) -> bool;

    /// Rejects an SQS event that the engine cannot process safely, before any record runs.
    fn check_supported(&self, _records: &[Record], _settings: &Settings) -> Result<(), InboxError> {
        Ok(())
    }

    /// Processes each record: claims its key, runs the handler, and commits. Reports each result
    /// with [`Batch::set_verdict`]. A record without a verdict counts as not started.
    ///
    /// An implementation must:
    ///
    /// - report a record as committed only if that is proven;
    /// - process the records of a [lane](Batch::make_lanes) one after the other;
    /// - use a record's [rejection](Record::rejection) as its verdict, without running it;
    /// - start no record after an earlier one of its [group](Record::group)
    ///   [needs redelivery](Record::needs_redelivery);
    /// - call [`Batch::acknowledge_duplicates_first`] if the batch [needs it](Batch::needs_lookup_first);
    /// - start a record only if [`Batch::timekeeper`] allows it;
    /// - run each handler under [`supervise`](super::supervise::supervise) with the timekeeper's
    ///   stop time, inside [`span::in_message_span`](super::span::in_message_span).
    ///
    /// # Errors
    /// [`Outage`] if the database is unusable. The verdicts that were already set remain valid.
    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>>;

    /// Runs follow-up work, such as sending the outbox, once every record has a verdict. It must
    /// finish before the response is due.
    fn post_commit<'a>(&'a self, _batch: &'a Batch) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Returns whether the key of `record` has committed, without claiming it. On Postgres, the
    /// result is also `false` if there is no time to find out. `inboxctl verify` uses this to check
    /// whether its probe (a test message) has been processed.
    fn has_key<'a>(
        &'a self,
        _batch: &'a Batch,
        _record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(async { Err(Outage("this engine does not support probes".to_owned())) })
    }

    /// Checks the deployment right away for mistakes such as a shared consumer name. Returns the
    /// JSON result of the SQL function `check_consumer`, or `None` if it is unavailable.
    fn deployment_findings<'a>(&'a self, _batch: &'a Batch) -> BoxFuture<'a, Option<String>> {
        Box::pin(async { None })
    }
}
