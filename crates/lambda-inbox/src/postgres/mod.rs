//! The Postgres engine, which commits a message's key in the same transaction as its effect.
//!
//! [`one_by_one`] starts a [`Worker`] for each connection and feeds it one record at a time.
//! [`rust_handler`] makes one attempt at a record: it *claims* the key by inserting it in a new
//! transaction, runs the handler, and *settles* the transaction by checking that it is intact and
//! committing. If that fails, [`failed`] rolls back and [`retry`] decides whether to try again.
//!
//! An attempt takes a [`RecordSet`], so that bulk handlers can share the code that claims, commits
//! and retries. In `one_by_one`, a set always holds one record.
//!
//! The engine depends on sqlx's connection state, so teams with another client copy a recipe
//! instead of getting a second engine. The recipe uses `claim_message` and `prove`, because with
//! `claim`, a handler's own COMMIT would store the key with half of the work.

pub(crate) mod checks;
mod database;
pub(crate) mod duplicates;
mod failed;
mod flush;
mod no_partition;
pub(crate) mod one_by_one;
mod post_commit;
mod record_set;
mod retry;
mod rust_handler;
#[cfg(feature = "poll")]
mod sweep;
pub(crate) mod verdicts;
mod worker;

pub(crate) use self::database::Database;
pub(crate) use self::one_by_one::{NoHooks, RecordHooks};
pub(crate) use self::record_set::{RecordSet, TimeLimit};
pub(crate) use self::retry::{AttemptError, PostgresHandler, RetryEnd, retry_attempt};
pub(crate) use self::rust_handler::RustHandler;
pub(crate) use self::worker::Worker;

use self::one_by_one::process_one_by_one;
use crate::batch::{Batch, Engine};
use crate::error::Outage;
use crate::record::Record;
use futures_util::future::BoxFuture;
use std::sync::Arc;

/// The engine that processes each message in its own Postgres transaction.
#[derive(Clone)]
pub(crate) struct PostgresEngine {
    pub(crate) database: Arc<Database>,
    pub(crate) handler: Arc<dyn PostgresHandler>,
}

impl Engine for PostgresEngine {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn rolls_back(&self) -> bool {
        true
    }

    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        let store = &self.database.store;
        Box::pin(async move {
            Box::pin(checks::check_before_batch(&self.database, batch)).await?;
            if batch.needs_lookup_first() {
                Box::pin(duplicates::acknowledge_duplicates_first(store, batch)).await?;
            }
            process_one_by_one(store, &*self.handler, batch, &NoHooks).await
        })
    }

    fn post_commit<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, ()> {
        Box::pin(post_commit::run_steps(&self.database, batch))
    }

    fn has_key<'a>(
        &'a self,
        batch: &'a Batch,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(duplicates::has_key(&self.database.store, batch, record))
    }

    fn deployment_findings<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Option<String>> {
        Box::pin(checks::run_check_now(&self.database, batch))
    }
}
