//! The DynamoDB engine, which looks up all keys of a batch and then commits one transaction for
//! each new message.
//!
//! Each transaction fails if its key already exists, which is enough to prevent a second effect.
//! The lookup is still needed to keep duplicates away from the handler. Otherwise, a handler that
//! fails with "already paid" would cause the duplicate to be redelivered until it reaches the
//! dead-letter queue.

use super::attempt::Attempt;
use super::handler::Handler;
use super::item::{self, ID_BYTES_MAX, Item, RUN};
use super::shared_name;
use super::table::Table;
use crate::batch::turns::KeyStatus;
use crate::batch::{Batch, Engine, span};
use crate::error::{EventError, Outage};
use crate::handler::body::Decode;
use crate::metrics;
use crate::outcome::Verdict;
use crate::record::Record;
use crate::source::system::System;
use aws_sdk_dynamodb::Client;
use futures_util::future::{BoxFuture, join_all};
use futures_util::{FutureExt, TryFutureExt};
use std::collections::{HashMap, HashSet};
use tokio::time::Instant;
use uuid::Uuid;

/// Items of the inbox's table, by partition key.
type ItemsById = HashMap<String, Item>;

pub(super) struct DynamoDbEngine<T, H> {
    pub(super) table: Table,
    /// The client that is passed to the handler for its reads.
    pub(super) handler_client: Client,
    pub(super) decode: Decode<T>,
    pub(super) handler: H,
}

impl<T: Send + Sync + 'static, H: Handler<T>> Engine for DynamoDbEngine<T, H> {
    fn name(&self) -> &'static str {
        "dynamodb"
    }

    /// Returns `true`, because the writes of a stopped handler are never sent.
    fn rolls_back(&self) -> bool {
        true
    }

    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        Box::pin(async move {
            if !batch.timekeeper.may_start() {
                return Ok(());
            }
            let started_at = Instant::now();
            let ids = batch.records.iter().flat_map(item_id).collect();
            let existing = self
                .table
                .look_up(ids, batch.deadline.handler_until())
                .await?;
            metrics::record_claim_duration(&batch.settings.consumer, started_at.elapsed());
            let statuses: Vec<_> = batch
                .records
                .iter()
                .map(|record| key_status(record, &existing))
                .collect();
            if batch.needs_lookup_first() {
                batch.acknowledge_duplicates_first(&statuses);
            }
            let workers = batch.make_lanes().min(batch.worker_count);
            for position in
                (0..statuses.len()).filter(|&position| statuses[position] != KeyStatus::Absent)
            {
                batch.stop_waiting(position);
            }
            let seen = join_all((0..workers).map(|_| self.run_worker(batch, &existing))).await;
            warn_if_name_is_shared(batch, &seen.into_iter().flatten().chain(existing).collect());
            Ok(())
        })
    }

    fn has_key<'a>(
        &'a self,
        batch: &'a Batch,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        let ids = item_id(record).into_iter().collect();
        let existing = self.table.look_up(ids, batch.deadline.handler_until());
        Box::pin(existing.map_ok(|existing| !existing.is_empty()))
    }
}

impl<T: Send + Sync + 'static, H: Handler<T>> DynamoDbEngine<T, H> {
    /// Processes lanes (records that must run in order) until none are left, and returns the key
    /// items that its transactions wrote or found. It keeps going after time has run out, because
    /// duplicates can still be acknowledged without any further request.
    async fn run_worker(&self, batch: &Batch, existing: &ItemsById) -> ItemsById {
        // Records with the same key share a lane and therefore a worker, so `seen` need not be
        // shared between workers.
        let mut seen = ItemsById::new();
        let mut failed_groups = HashSet::new();
        while let Some(lane) = Some(batch.take_lane()).filter(|lane| !lane.is_empty()) {
            for position in lane {
                let record = &batch.records[position];
                let group = record.group.as_deref();
                let set_verdict = |verdict| batch.set_verdict(position, verdict);
                match item_id(record) {
                    Err(verdict) => set_verdict(verdict),
                    Ok(_) if group.is_some_and(|group| failed_groups.contains(group)) => {
                        set_verdict(Verdict::group_blocked())
                    }
                    Ok(id) => match existing.get(&id).or(seen.get(&id)) {
                        Some(item) => set_verdict(verdict_for_existing(item, record, batch)),
                        None if !batch.timekeeper.may_start() => {
                            set_verdict(Verdict::too_late_to_start())
                        }
                        None => {
                            let run = self.run_message(batch, record, &mut seen);
                            span::in_message_span(record, run.map(set_verdict)).await;
                        }
                    },
                }
                failed_groups.extend(group.filter(|_| record.needs_redelivery()));
            }
        }
        seen
    }

    /// Processes a record that appeared to be new in the lookup, and adds the key's item to `seen`
    /// if it was written or found.
    async fn run_message(&self, batch: &Batch, record: &Record, seen: &mut ItemsById) -> Verdict {
        let message = match record.decode_message(self.decode, &batch.settings, &batch.deadline) {
            Ok(message) => message,
            Err(verdict) => return verdict,
        };
        let handle = || match &message {
            Some(message) => self
                .handler
                .handle(message, &self.handler_client)
                .err_into()
                .boxed(),
            None => async { Ok(Vec::new()) }.boxed(),
        };
        let run_id = Uuid::now_v7().to_string();
        let item = match Attempt::begin(&self.table, batch, record, &run_id)
            .run(&handle)
            .await
        {
            Ok(item) => item,
            Err(verdict) => return verdict,
        };
        let verdict = match message {
            _ if item::text(&item, RUN) != run_id => verdict_for_existing(&item, record, batch),
            Some(_) => Verdict::processed(),
            None => Verdict::ignored(),
        };
        seen.insert(item::text(&item, item::ID).to_owned(), item);
        verdict
    }
}

/// Returns the partition key of a record's item. If the record must not run, returns its verdict as
/// the error.
fn item_id(record: &Record) -> Result<String, Verdict> {
    if let Some(verdict) = record.verdict.get().or(record.rejection.as_ref()) {
        return Err(verdict.clone());
    }
    let id = item::id(&record.entry().consumer, &record.entry().key);
    // A key that is too long would make DynamoDB reject the lookup for the whole batch.
    if id.len() > ID_BYTES_MAX {
        return Err(Verdict::poison(
            "the key exceeds DynamoDB's limit of 2,048 bytes; use a shorter scope or id",
        ));
    }
    Ok(id)
}

/// Logs at most one warning for the batch, if an item was written by another function with the same
/// consumer name.
fn warn_if_name_is_shared(batch: &Batch, existing: &ItemsById) {
    let foreign_item = batch.records.iter().find_map(|record| {
        let item = existing.get(&item::id(
            &batch.settings.consumer,
            &record.entry.as_ref()?.key,
        ))?;
        shared_name::is_shared(record, item).then_some(item)
    });
    if let Some(item) = foreign_item {
        shared_name::warn(batch.settings.consumer.as_str(), item);
    }
}

/// Classifies a record as new, a duplicate or a mismatch, based on the lookup.
fn key_status(record: &Record, existing: &ItemsById) -> KeyStatus {
    match item_id(record).ok().and_then(|id| existing.get(&id)) {
        None => KeyStatus::Absent,
        Some(item) if item::mismatched_fingerprint(item, record.entry()).is_some() => {
            KeyStatus::Mismatch
        }
        Some(_) => KeyStatus::Duplicate,
    }
}

/// Returns the verdict for a record whose key already has an item: a duplicate or a mismatch.
fn verdict_for_existing(item: &Item, record: &Record, batch: &Batch) -> Verdict {
    let entry = record.entry();
    Verdict::for_existing_key(
        item::mismatched_fingerprint(item, entry),
        entry,
        batch.settings.mismatch_policy,
    )
}

/// Returns the error for a stream or broker event, which this engine does not support.
pub(super) fn stream_error(system: System) -> EventError {
    let from = match system {
        System::Kinesis => "Kinesis",
        System::DynamoDb => "DynamoDB streams",
        System::Kafka => "Kafka",
        System::RabbitMq => "RabbitMQ",
        System::ActiveMq => "ActiveMQ",
        System::Unknown => "a stream or a broker",
    };
    EventError::DynamoDb { from }
}
