//! Handlers that process many messages in one transaction: a Rust function, or an SQL statement.
//!
//! They insert keys, commit and retry in the same way as single-message handlers. This module adds
//! the loop that groups messages into *sets*, one per transaction, and splits a set that fails.

mod handler;
mod in_sets;
pub(crate) mod jsonb;
mod split;
mod statement;

pub use self::handler::{BulkHandler, bulk_handler_fn};

pub(crate) use self::handler::rust_bulk_handler;
pub(crate) use self::in_sets::process_in_sets;

use crate::batch::{Batch, Engine};
use crate::error::{InboxError, Outage};
use crate::postgres::{NoHooks, PostgresEngine, checks, duplicates};
use crate::record::Record;
use crate::settings::Settings;
use futures_util::future::BoxFuture;

/// Wraps the Postgres engine to process messages in sets instead of one at a time.
pub(crate) struct BulkEngine(pub(crate) PostgresEngine);

impl Engine for BulkEngine {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn rolls_back(&self) -> bool {
        self.0.rolls_back()
    }

    /// Rejects events from a FIFO queue.
    fn check_supported(&self, records: &[Record], settings: &Settings) -> Result<(), InboxError> {
        if records.iter().any(|record| record.group.is_some()) {
            let consumer = settings.consumer.clone();
            return Err(InboxError::Fifo { consumer });
        }
        Ok(())
    }

    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        let store = &self.0.database.store;
        Box::pin(async move {
            Box::pin(checks::check_before_batch(&self.0.database, batch)).await?;
            if batch.needs_lookup_first() {
                Box::pin(duplicates::acknowledge_duplicates_first(store, batch)).await?;
            }
            process_in_sets(store, &*self.0.handler, batch, &NoHooks).await
        })
    }

    fn post_commit<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, ()> {
        self.0.post_commit(batch)
    }

    fn has_key<'a>(
        &'a self,
        batch: &'a Batch,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        self.0.has_key(batch, record)
    }

    fn deployment_findings<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Option<String>> {
        self.0.deployment_findings(batch)
    }
}
