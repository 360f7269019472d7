//! The failure log, if it is on: a table of the messages that failed, written when each message has its verdict.
//!
//! It is for people and must not affect the batch. It waits for no connection and takes a second at most. If it cannot be
//! written, we log a warning and the response stays the same.

use crate::batch::Batch;
use crate::outcome::{Outcome, VerdictDetail};
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{FailedMessage, Store};
use std::time::Duration;
use tokio::time::Instant;

/// How long writing it may delay the response.
const WRITE_MAX: Duration = Duration::from_secs(1);

/// Writes all failed messages in one statement, on a connection that the batch no longer uses.
pub(super) async fn write(store: &Store, batch: &Batch) {
    let failed: Vec<_> = batch.records.iter().filter_map(row).collect();
    if failed.is_empty() {
        return;
    }
    let settings = &batch.settings;
    let until = batch
        .deadline
        .response_until()
        .min(Instant::now() + WRITE_MAX);
    let Some(slot) = store.try_slot() else {
        return skipped(batch, failed.len(), "no connection was free");
    };
    let connection = match slot.connection(until).await {
        Ok(connection) => connection,
        Err(error) => return skipped(batch, failed.len(), &chain(&error)),
    };
    let written = connection.log_failures(&settings.consumer, &failed, until);
    let (connection, result) = written.await;
    if let Some(connection) = connection {
        connection.keep();
    }
    if let Err(error) = result {
        skipped(batch, failed.len(), &chain(&error));
    }
}

/// The log's row for a verdict; `None` if the message did not fail, or only because of the database or the time.
fn row(record: &Record) -> Option<FailedMessage> {
    let verdict = record.verdict.get()?;
    let is_failure = match verdict.outcome {
        Outcome::Failed | Outcome::Poison | Outcome::Mismatch | Outcome::Unknown => true,
        Outcome::Processed
        | Outcome::Ignored
        | Outcome::Duplicate
        | Outcome::Busy
        | Outcome::NotStarted => false,
    };
    (is_failure && verdict.detail != VerdictDetail::Outage).then(|| FailedMessage {
        key: record.entry.as_ref().map(|entry| entry.key.clone()),
        transport_message_id: record.id().map(str::to_owned),
        outcome: verdict.outcome.as_str(),
        sqlstate: verdict.sqlstate.clone(),
        error: verdict.reason.as_deref().unwrap_or_default().to_owned(),
        receive_count: record.receive_count,
    })
}

fn skipped(batch: &Batch, count: usize, reason: &str) {
    tracing::warn!(
        consumer = batch.settings.consumer.as_str(),
        count,
        reason,
        "the failure log was not written"
    );
}
