//! The engine on Postgres: a message's key commits in the same transaction as its effect.
//!
//! Messages run one by one, or in sets that share a transaction. A single message is a set of one. So there is one way to claim,
//! run and settle, one way to retry, and a short file for each kind of handler.

mod database;
pub(crate) mod duplicates;
mod failed;
mod flush;
mod no_partition;
mod one_by_one;
pub(crate) mod parking;
mod post_commit;
mod record_set;
mod retry;
mod rust_handler;
#[cfg(feature = "poll")]
mod sweep;
pub(crate) mod verdicts;
mod worker;

pub(crate) use self::database::Database;
pub(crate) use self::parking::row_id;
pub(crate) use self::record_set::{RecordSet, TimeLimit};
pub(crate) use self::retry::{AttemptError, HandlerKind, RetryEnd, retry_attempt};
pub(crate) use self::rust_handler::RustHandler;
pub(crate) use self::worker::Worker;

use crate::batch::{Batch, Engine};
use crate::deadline::Deadline;
use crate::error::{EventError, InboxError, Outage};
use crate::record::{Delivery, Record};
use crate::settings::Settings;
use futures_util::future::BoxFuture;
use lambda_inbox_store::Layout;
use std::sync::Arc;

pub(crate) struct PostgresEngine {
    pub(crate) database: Arc<Database>,
    pub(crate) handler: Box<dyn HandlerKind>,
    pub(crate) takes_many: bool,
}

impl Engine for PostgresEngine {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn check(&self, delivery: &Delivery, settings: &Settings) -> Result<(), InboxError> {
        match delivery {
            Delivery::Sqs(records) | Delivery::Verify(_, records) => {
                if self.takes_many && records.iter().any(|it| it.group.is_some()) {
                    let consumer = settings.consumer.clone();
                    return Err(InboxError::Fifo { consumer });
                }
            }
            Delivery::Parked(_) => {}
            Delivery::Whole(records) => {
                let mut origins = records.iter().filter_map(|it| it.raw.origin.as_ref());
                if settings.table.layout == Layout::TimeOrdered
                    && !origins.all(|it| it.item.system.has_a_true_time())
                {
                    return Err(settings.refuse(EventError::Layout));
                }
            }
        }
        Ok(())
    }

    fn rolls_back(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        let (store, handler) = (&self.database.store, &*self.handler);
        Box::pin(async move {
            if batch.needs_lookup_first() {
                Box::pin(duplicates::acknowledge_first(store, batch)).await?;
            }
            let has_failed = |it: &Record| it.row.was_there && !it.row.is_due && !self.takes_many;
            if batch
                .records
                .iter()
                .any(|it| it.row.is_behind || has_failed(it))
            {
                Box::pin(duplicates::skip_duplicates_first(store, batch)).await;
            }
            match self.takes_many && !batch.are_due() && !batch.is_watched() {
                true => Box::pin(crate::bulk::process_in_sets(self, batch)).await,
                false => Box::pin(one_by_one::run(store, handler, batch, self.takes_many)).await,
            }
        })
    }

    fn finish<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if batch.records.iter().any(|it| it.raw.origin.is_some()) {
                parking::close(&self.database, &batch.records, &batch.deadline).await;
            }
            post_commit::run(&self.database, batch).await;
        })
    }

    fn has_key<'a>(
        &'a self,
        batch: &'a Batch,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(duplicates::has_key(&self.database.store, batch, record))
    }

    fn look_up<'a>(
        &'a self,
        records: &'a mut [Record],
        deadline: &'a Deadline,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(parking::look_up(
            &self.database,
            records,
            deadline,
            self.takes_many,
        ))
    }

    fn waiting_sources<'a>(
        &'a self,
        deadline: &'a Deadline,
    ) -> BoxFuture<'a, Result<Option<Vec<String>>, Outage>> {
        Box::pin(parking::waiting_sources(&self.database, deadline))
    }

    fn take_due<'a>(
        &'a self,
        source: Option<&'a str>,
        is_repeat: bool,
        deadline: &'a Deadline,
    ) -> BoxFuture<'a, Vec<Record>> {
        Box::pin(parking::take_due(
            &self.database,
            source,
            is_repeat,
            deadline,
        ))
    }
}
