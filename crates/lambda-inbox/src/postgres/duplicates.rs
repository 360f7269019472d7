//! Looks for messages that an earlier delivery has finished, before any handler runs.

use super::worker::Worker;
use crate::batch::Batch;
use crate::batch::turns::KeyStatus;
use crate::error::Outage;
use crate::outcome::Verdict;
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{RowClaim, Store};
use std::sync::Arc;

/// On SQS: see [`Batch::acknowledge_first`]. The connection is kept for the batch's first worker.
pub(crate) async fn acknowledge_first(store: &Store, batch: &Batch) -> Result<(), Outage> {
    let Some(mut worker) = Worker::single(store, batch).await else {
        return Ok(());
    };
    worker.connect(true).await?;
    batch.acknowledge_first(&look_up(&mut worker).await);
    worker.finish().await;
    Ok(())
}

/// A source that repeats whole batches needs all records proven in one invocation. If duplicates took their turns in many small sets,
/// a large batch might never end. If this fails, they do take them.
pub(crate) async fn skip_duplicates(worker: &mut Worker<'_>) {
    for (position, found) in look_up(worker).await.into_iter().enumerate() {
        if found == KeyStatus::Duplicate {
            worker.batch.set_verdict(position, Verdict::duplicate());
        }
    }
}

pub(super) async fn has_key(store: &Store, batch: &Batch, record: &Record) -> Result<bool, Outage> {
    let Some(mut worker) = Worker::single(store, batch).await else {
        return Ok(false);
    };
    worker.connect(true).await?;
    let entries = vec![Arc::clone(record.entry())];
    let rows = worker
        .read_keys(entries, batch.deadline.before_handler())
        .await;
    worker.finish().await;
    let rows = rows.map_err(|error| Outage(chain(&error)))?;
    Ok(matches!(rows[..], [RowClaim::Existing { .. }]))
}

/// Reads the key of each record, and waits until those that exist are on disk. If that fails, nothing is found.
async fn look_up(worker: &mut Worker<'_>) -> Vec<KeyStatus> {
    let batch = worker.batch;
    let keyed = batch.records.iter().enumerate();
    let (positions, entries): (Vec<_>, Vec<_>) = keyed
        .filter_map(|(at, it)| Some((at, it.entry.clone()?)))
        .unzip();
    let rows = worker
        .read_keys(entries, batch.deadline.before_handler())
        .await;
    let mut found = vec![KeyStatus::Absent; batch.records.len()];
    for (position, row) in positions.into_iter().zip(rows.unwrap_or_default()) {
        if let RowClaim::Existing { other_body, .. } = row {
            found[position] = other_body.map_or(KeyStatus::Duplicate, |_| KeyStatus::Mismatch);
        }
    }
    found
}
