//! How a batch runs on DynamoDB: one look-up of all keys, and then a transaction for each new message.
//!
//! The key's condition alone would keep the promise. But without the look-up, a handler that fails with "already paid" would
//! send its own duplicate back for ever.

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

/// Items by their ids.
type Known = HashMap<String, Item>;

pub(super) struct DynamoDbEngine<T, H> {
    pub(super) table: Table,
    pub(super) reads: Client,
    pub(super) decode: Decode<T>,
    pub(super) handler: H,
}

impl<T: Send + Sync + 'static, H: Handler<T>> Engine for DynamoDbEngine<T, H> {
    fn name(&self) -> &'static str {
        "dynamodb"
    }

    /// The writes of a handler that is stopped are never sent.
    fn rolls_back(&self) -> bool {
        true
    }

    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        Box::pin(async move {
            if !batch.timekeeper.may_start() {
                return Ok(());
            }
            let began = Instant::now();
            let ids = batch.records.iter().flat_map(id_of).collect();
            let known = self
                .table
                .look_up(ids, batch.deadline.handler_until())
                .await?;
            metrics::claim_duration(&batch.settings.consumer, began.elapsed());
            let found: Vec<_> = batch.records.iter().map(|it| find(it, &known)).collect();
            if batch.needs_lookup_first() {
                batch.acknowledge_first(&found);
            }
            let workers = batch.make_lanes().min(batch.worker_count);
            for position in (0..found.len()).filter(|&it| found[it] != KeyStatus::Absent) {
                batch.stop_waiting(position);
            }
            let learnt = join_all((0..workers).map(|_| self.run_worker(batch, &known))).await;
            check_name(batch, &learnt.into_iter().flatten().chain(known).collect());
            Ok(())
        })
    }

    fn has_key<'a>(
        &'a self,
        batch: &'a Batch,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        let ids = id_of(record).into_iter().collect();
        let known = self.table.look_up(ids, batch.deadline.handler_until());
        Box::pin(known.map_ok(|known| !known.is_empty()))
    }
}

impl<T: Send + Sync + 'static, H: Handler<T>> DynamoDbEngine<T, H> {
    /// Takes lanes until none is left. It goes on when the time is up, because duplicates need none. Returns the items that it has met.
    async fn run_worker(&self, batch: &Batch, known: &Known) -> Known {
        // Copies of a message share a lane, and so a worker.
        let (mut learnt, mut failed_groups) = (Known::new(), HashSet::new());
        while let Some(lane) = Some(batch.take_lane()).filter(|it| !it.is_empty()) {
            for position in lane {
                let record = &batch.records[position];
                let group = record.group.as_deref();
                let decide = |verdict| batch.set_verdict(position, verdict);
                match id_of(record) {
                    Err(verdict) => decide(verdict),
                    Ok(_) if group.is_some_and(|it| failed_groups.contains(it)) => {
                        decide(Verdict::group_blocked())
                    }
                    Ok(id) => match known.get(&id).or(learnt.get(&id)) {
                        Some(item) => decide(existing(item, record, batch)),
                        None if !batch.timekeeper.may_start() => decide(Verdict::no_time()),
                        None => {
                            let run = self.run_message(batch, record, &mut learnt);
                            span::in_message_span(record, run.map(decide)).await;
                        }
                    },
                }
                failed_groups.extend(group.filter(|_| record.needs_redelivery()));
            }
        }
        learnt
    }

    async fn run_message(&self, batch: &Batch, record: &Record, learnt: &mut Known) -> Verdict {
        let message = match record.message(self.decode, &batch.settings, &batch.deadline) {
            Ok(message) => message,
            Err(verdict) => return verdict,
        };
        let handle = || match &message {
            Some(message) => self.handler.handle(message, &self.reads).err_into().boxed(),
            None => async { Ok(Vec::new()) }.boxed(),
        };
        let run = Uuid::now_v7().to_string();
        let item = match Attempt::begin(&self.table, batch, record, &run)
            .run(&handle)
            .await
        {
            Ok(item) => item,
            Err(verdict) => return verdict,
        };
        let verdict = match message {
            _ if item::text(&item, RUN) != run => existing(&item, record, batch),
            Some(_) => Verdict::processed(),
            None => Verdict::ignored(),
        };
        learnt.insert(item::text(&item, item::ID).to_owned(), item);
        verdict
    }
}

/// The id of a record's item, or why the record does not run.
fn id_of(record: &Record) -> Result<String, Verdict> {
    if let Some(verdict) = record.verdict.get().or(record.rejection.as_ref()) {
        return Err(verdict.clone());
    }
    let id = item::id(&record.entry().consumer, &record.entry().key);
    // DynamoDB would refuse the look-up of its whole batch.
    if id.len() > ID_BYTES_MAX {
        return Err(Verdict::poison(
            "its key is longer than DynamoDB's 2,048 bytes; choose a shorter key",
        ));
    }
    Ok(id)
}

/// Warns once for a batch.
fn check_name(batch: &Batch, known: &Known) {
    let of_another = batch.records.iter().find_map(|record| {
        let item = known.get(&item::id(
            &batch.settings.consumer,
            &record.entry.as_ref()?.key,
        ))?;
        shared_name::is_shared(record, item).then_some(item)
    });
    if let Some(item) = of_another {
        shared_name::warn(batch.settings.consumer.as_str(), item);
    }
}

fn find(record: &Record, known: &Known) -> KeyStatus {
    match id_of(record).ok().and_then(|id| known.get(&id)) {
        None => KeyStatus::Absent,
        Some(item) if item::other_body(item, record.entry()).is_some() => KeyStatus::Mismatch,
        Some(_) => KeyStatus::Duplicate,
    }
}

fn existing(item: &Item, record: &Record, batch: &Batch) -> Verdict {
    let entry = record.entry();
    Verdict::for_existing_key(
        item::other_body(item, entry),
        entry,
        batch.settings.mismatch_policy,
    )
}

/// Returns the error for an event of a stream, which this engine does not support.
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
