//! Handles the two kinds of invocation: a batch from a stream, and the manual invocation that
//! retries the records that were set aside in the parking table, `inbox_parked`.

use super::engine::StreamEngine;
use super::parking::{self, ParkingState, SeenShards, TrackedRecord, pair_with_states};
use crate::batch::Batch;
use crate::deadline::Deadline;
use crate::error::{EventError, InboxError, Outage};
use crate::metrics;
use crate::outcome::Outcome;
use crate::postgres::PostgresEngine;
use crate::record::{Record, assign_keys};
use crate::service::process_records;
use crate::settings::Settings;
use crate::source::system::System;
use aws_lambda_events::sqs::SqsBatchResponse;
use lambda_inbox_store::Layout;
use std::sync::Arc;

/// A Postgres handler, together with the extra state that is needed to process streams.
pub(crate) struct StreamConsumer {
    pub(crate) postgres: PostgresEngine,
    /// Whether the handler processes many records in one transaction.
    pub(crate) is_bulk: bool,
    pub(crate) seen_shards: Arc<SeenShards>,
}

impl StreamConsumer {
    /// Processes a batch, and then any records from the same source that are waiting for a retry in
    /// the [parking table](super::parking).
    ///
    /// The response is an empty list of failures, which means success to every event source
    /// mapping, with or without `ReportBatchItemFailures`.
    ///
    /// # Errors
    /// Fails if any record was neither committed nor moved to the parking table. Lambda then
    /// retries the whole batch.
    pub(crate) async fn process_stream_batch(
        &self,
        mut records: Vec<Record>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        self.check_layout(&records)?;
        let deadline = parking::reserve_time(deadline);
        assign_keys(&mut records, self.settings(), &deadline).await;
        let lookup = parking::look_up(
            &self.postgres.database,
            &self.seen_shards,
            &mut records,
            &deadline,
            self.is_bulk,
        );
        let lookup = lookup.await.map_err(|outage| self.outage_error(outage))?;
        let batch = self.process(records, &lookup.states, &deadline).await;
        let tracked = pair_with_states(&batch.records, &lookup.states);
        check_complete(&batch, &tracked)?;
        if lookup.has_waiting_records {
            let is_repeated_batch = was_completed_earlier(&tracked);
            for source in source_names(&batch.records) {
                self.process_waiting_records(&source, is_repeated_batch, &deadline)
                    .await;
            }
        }
        Ok(SqsBatchResponse::default())
    }

    /// Handles the manual invocation that retries the records waiting in the parking table. If they
    /// come from several sources, the caller must specify one in `requested`.
    pub(crate) async fn reprocess_parked(
        &self,
        requested: Option<String>,
        deadline: Deadline,
    ) -> Result<SqsBatchResponse, InboxError> {
        let deadline = parking::reserve_time(deadline);
        let waiting = parking::waiting_sources(&self.postgres.database, &deadline).await;
        let sources = waiting.map_err(|outage| self.outage_error(outage))?;
        if !sources.is_empty() {
            let source = self.choose_source(requested, sources)?;
            self.process_waiting_records(&source, false, &deadline)
                .await;
        }
        Ok(SqsBatchResponse::default())
    }

    /// Returns the requested source, or else the only one that has waiting records. Fails if the
    /// requested kind of source is unknown, or if none was requested and there are several.
    fn choose_source(
        &self,
        requested: Option<String>,
        mut sources: Vec<String>,
    ) -> Result<String, InboxError> {
        let consumer = self.settings().consumer.clone();
        match requested {
            None if sources.len() == 1 => Ok(sources.remove(0)),
            Some(requested) if System::from_key_source(&requested) != System::Unknown => {
                if !sources.contains(&requested) {
                    tracing::warn!(
                        consumer = consumer.as_str(),
                        sources = sources.join(", "),
                        "the requested source has no waiting records, but other sources do"
                    );
                }
                Ok(requested)
            }
            None | Some(_) => Err(InboxError::NoSource { consumer, sources }),
        }
    }

    /// Processes records from the parking table until none makes progress or time runs out. These
    /// are the records with the status `stored` (retried automatically) or `due` (queued for a
    /// retry by an operator). Their results do not affect the response.
    ///
    /// A function may have a different handler for each source, so only the records of `source` are
    /// processed.
    ///
    /// `is_repeated_batch` means that Lambda redelivered a batch that was already complete, so the
    /// earlier invocation may have crashed while retrying a waiting record. An invocation reserves
    /// the records that it retries. To avoid repeating the crash, a repeated batch triggers no
    /// retries while any such reservation remains, even if it has expired.
    async fn process_waiting_records(
        &self,
        source: &str,
        is_repeated_batch: bool,
        deadline: &Deadline,
    ) {
        let database = &self.postgres.database;
        while deadline.may_start() {
            let (mut records, states) =
                parking::reserve_waiting_records(database, source, is_repeated_batch, deadline)
                    .await;
            if records.is_empty() {
                return;
            }
            assign_keys(&mut records, self.settings(), deadline).await;
            let batch = self.process(records, &states, deadline).await;
            // Stop if no record made progress, because the next round would get the same records
            // again.
            let is_unchanged = |tracked: &TrackedRecord<'_>| {
                tracked.needs_redelivery() || tracked.state.is_stored()
            };
            if pair_with_states(&batch.records, &states)
                .iter()
                .all(is_unchanged)
            {
                return;
            }
        }
    }

    async fn process(
        &self,
        records: Vec<Record>,
        states: &[ParkingState],
        deadline: &Deadline,
    ) -> Batch {
        let engine = StreamEngine {
            postgres: &self.postgres,
            is_bulk: self.is_bulk,
            states,
        };
        process_records(&engine, self.settings(), records, deadline).await
    }

    /// Rejects the batch if the inbox table uses the time-ordered layout and the source lets
    /// producers choose their own timestamps.
    fn check_layout(&self, records: &[Record]) -> Result<(), InboxError> {
        let settings = self.settings();
        let mut streams = records.iter().filter_map(|record| record.raw.stream());
        if settings.table.layout == Layout::TimeOrdered
            && !streams.all(|stream| stream.system.has_aws_timestamp())
        {
            return Err(settings.event_error(EventError::Layout));
        }
        Ok(())
    }

    /// Counts an outage in the metrics, and returns the error that fails the invocation.
    fn outage_error(&self, source: Outage) -> InboxError {
        let consumer = self.settings().consumer.clone();
        metrics::increment(metrics::OUTAGES, consumer.as_str());
        InboxError::Outage { consumer, source }
    }

    fn settings(&self) -> &Arc<Settings> {
        &self.postgres.database.settings
    }
}

/// Fails the invocation if the stream must deliver any record of the batch again.
fn check_complete(batch: &Batch, records: &[TrackedRecord<'_>]) -> Result<(), InboxError> {
    let mut incomplete = records.iter().filter(|tracked| tracked.needs_redelivery());
    let Some(TrackedRecord { record: first, .. }) = incomplete.next() else {
        return Ok(());
    };
    batch.check_invocation()?;
    let verdict = first.verdict.get();
    let reason = verdict.and_then(|verdict| verdict.reason.as_deref());
    Err(InboxError::Incomplete {
        consumer: batch.settings.consumer.clone(),
        count: incomplete.count() + 1,
        message_id: first.id().unwrap_or_default().to_owned(),
        reason: reason.unwrap_or_default().to_owned(),
    })
}

/// Returns whether an earlier delivery had already completed every record of the batch.
fn was_completed_earlier(records: &[TrackedRecord<'_>]) -> bool {
    let was_completed_now = |TrackedRecord { record, state }: &TrackedRecord<'_>| {
        let was_moved_to_table = state.row_id.is_some() && state.is_parked_or_stored();
        was_moved_to_table || record.outcome() == Some(Outcome::Processed)
    };
    !records.iter().any(was_completed_now)
}

/// Returns the records' source names, in the same format as the SQL function `source_of`.
#[cold]
fn source_names(records: &[Record]) -> Vec<String> {
    let mut names: Vec<_> = records
        .iter()
        .filter_map(|record| record.raw.stream())
        .map(|stream| format!("{}:{}", stream.system.name(), stream.queue))
        .collect();
    names.dedup();
    names
}
