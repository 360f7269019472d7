//! Writes the optional failure log, a table of failed messages, once every record has a verdict.
//!
//! The log is only for operators and must not affect the batch, so writing it never waits for a
//! free connection and takes one second at most. If it fails, a warning is logged and the response
//! stays the same.

use crate::batch::Batch;
use crate::outcome::{Outcome, VerdictDetail};
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{FailedMessage, Store};
use std::time::Duration;
use tokio::time::Instant;

/// How long writing the log may delay the response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes all failed messages in one statement, on a connection that the batch no longer uses.
pub(super) async fn write(store: &Store, batch: &Batch) {
    let failed: Vec<_> = batch.records.iter().filter_map(log_row).collect();
    if failed.is_empty() {
        return;
    }
    let settings = &batch.settings;
    let until = batch
        .deadline
        .post_commit_until()
        .min(Instant::now() + WRITE_TIMEOUT);
    let Some(slot) = store.try_slot() else {
        return warn_not_written(batch, failed.len(), "no connection was free");
    };
    let connection = match slot.connection(until).await {
        Ok(connection) => connection,
        Err(error) => return warn_not_written(batch, failed.len(), &chain(&error)),
    };
    let (connection, result) = connection
        .log_failures(&settings.consumer, &failed, until)
        .await;
    if let Some(connection) = connection {
        connection.keep();
    }
    if let Err(error) = result {
        warn_not_written(batch, failed.len(), &chain(&error));
    }
}

/// Returns the row to log for a record. Returns `None` if the message succeeded or did not run, for
/// example because it was a duplicate, the database was unusable, or no time was left to start it.
fn log_row(record: &Record) -> Option<FailedMessage> {
    let verdict = record.verdict.get()?;
    let is_failure = match verdict.outcome {
        Outcome::Failed | Outcome::Poison | Outcome::Mismatch | Outcome::Unknown => true,
        Outcome::Processed
        | Outcome::Ignored
        | Outcome::Duplicate
        | Outcome::Busy
        | Outcome::NotStarted => false,
    };
    // A stream's group is left out, because it can be part of the record's data.
    let fifo_group = record.group.as_deref().filter(|_| record.raw.is_from_sqs());
    (is_failure && verdict.detail != VerdictDetail::Outage).then(|| FailedMessage {
        key: record.entry.as_ref().map(|entry| entry.key.clone()),
        transport_message_id: record.id().map(str::to_owned),
        outcome: verdict.outcome.as_str(),
        sqlstate: verdict.sqlstate.clone(),
        error: verdict.reason.as_deref().unwrap_or_default().to_owned(),
        receive_count: record.receive_count,
        group_id: fifo_group.map(str::to_owned),
    })
}

fn warn_not_written(batch: &Batch, count: usize, reason: &str) {
    tracing::warn!(
        consumer = batch.settings.consumer.as_str(),
        count,
        reason,
        "the failure log was not written"
    );
}
