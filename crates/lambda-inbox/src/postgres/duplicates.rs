//! Finds duplicates before any handler runs, by looking up keys without claiming (inserting) them.
//! Also checks that a duplicate's key was not committed by another function.

use super::checks;
use super::worker::Worker;
use crate::batch::Batch;
use crate::batch::turns::KeyStatus;
use crate::error::Outage;
use crate::outcome::{Outcome, Verdict};
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{RowClaim, Store};
use std::sync::Arc;

impl Worker<'_> {
    /// Finalizes the verdicts of the duplicates whose keys [may be shared](Record::may_share_key).
    /// This takes one round trip, or none if there are no such duplicates.
    pub(super) async fn check_duplicates(&mut self) {
        if self.unchecked.is_empty() {
            return;
        }
        let unchecked = std::mem::take(&mut self.unchecked);
        let positions: Vec<_> = unchecked.iter().map(|pending| pending.position).collect();
        let refusals = Box::pin(self.refusals(&positions)).await;
        for (mut pending, refusal) in unchecked.into_iter().zip(refusals) {
            pending.verdict = refusal.unwrap_or(pending.verdict);
            self.set_final_verdict(pending);
        }
    }

    /// Returns a verdict for each of these duplicates that must not be acknowledged, because another
    /// function with the same consumer name may have committed its key, or because that is unknown.
    async fn refusals(&mut self, positions: &[usize]) -> Vec<Option<Verdict>> {
        let batch = self.batch;
        let Some(reader) = checks::reader(batch).filter(|_| !positions.is_empty()) else {
            return vec![None; positions.len()];
        };
        let entry = |&position: &usize| &**batch.records[position].entry();
        let entries: Vec<_> = positions.iter().map(entry).collect();
        let until = batch.deadline.settle_until();
        let reasons = self.query_with_retry(until, |connection| {
            connection.refuse_duplicates(&reader, &entries, until)
        });
        match reasons.await {
            Ok(reasons) => reasons
                .into_iter()
                .map(|reason| reason.map(Verdict::failed))
                .collect(),
            Err(error) => {
                let reason = format!(
                    "the key has committed, but the database did not say for which function; the \
                     next delivery will check ({})",
                    chain(&error)
                );
                vec![Some(Verdict::new(Outcome::Unknown, reason)); positions.len()]
            }
        }
    }
}

/// Looks up all keys of an SQS batch before any handler runs, so that its duplicates are
/// acknowledged even if a handler keeps crashing (see [`Batch::acknowledge_duplicates_first`]). The
/// connection stays open for the batch's first worker.
pub(crate) async fn acknowledge_duplicates_first(
    store: &Store,
    batch: &Batch,
) -> Result<(), Outage> {
    let Some(mut worker) = Worker::single(store, batch).await else {
        return Ok(());
    };
    worker.connect(true).await?;
    let mut statuses = look_up_keys(&mut worker).await;
    let doubtful: Vec<_> = (0..statuses.len())
        .filter(|&position| statuses[position] == KeyStatus::Duplicate)
        .filter(|&position| batch.records[position].may_share_key())
        .collect();
    for (&position, refusal) in doubtful.iter().zip(worker.refusals(&doubtful).await) {
        // Like a mismatch, the record is unfinished, and gets its verdict after its claim.
        if refusal.is_some() {
            statuses[position] = KeyStatus::Mismatch;
        }
    }
    batch.acknowledge_duplicates_first(&statuses);
    worker.finish().await;
    Ok(())
}

/// Sets the verdict of every duplicate in the batch with a single lookup. If the lookup fails, the
/// duplicates are found later by their claims.
///
/// This is for streams, where Lambda retries the whole batch, so one invocation has to get through
/// every record. If it took many small transactions to find the duplicates, a large batch might
/// never finish.
pub(crate) async fn skip_duplicates(worker: &mut Worker<'_>) {
    for (position, status) in look_up_keys(worker).await.into_iter().enumerate() {
        if status == KeyStatus::Duplicate {
            worker.batch.set_verdict(position, Verdict::duplicate());
        }
    }
}

/// Returns whether the record's key has been committed, or `false` if there is no time to find out.
pub(super) async fn has_key(store: &Store, batch: &Batch, record: &Record) -> Result<bool, Outage> {
    let Some(mut worker) = Worker::single(store, batch).await else {
        return Ok(false);
    };
    worker.connect(true).await?;
    let entries = vec![Arc::clone(record.entry())];
    let rows = worker
        .read_keys(entries, batch.deadline.pre_handler_until())
        .await;
    worker.finish().await;
    let rows = rows.map_err(|error| Outage(chain(&error)))?;
    Ok(matches!(rows[..], [RowClaim::Existing { .. }]))
}

/// Returns the status of each record's key. It waits until the keys that it finds are on disk, so
/// that a crash cannot undo them. If the query fails, all keys are treated as absent.
async fn look_up_keys(worker: &mut Worker<'_>) -> Vec<KeyStatus> {
    let batch = worker.batch;
    let (positions, entries): (Vec<_>, Vec<_>) = batch
        .records
        .iter()
        .enumerate()
        .filter_map(|(position, record)| Some((position, record.entry.clone()?)))
        .unzip();
    let rows = worker
        .read_keys(entries, batch.deadline.pre_handler_until())
        .await;
    let mut statuses = vec![KeyStatus::Absent; batch.records.len()];
    for (position, row) in positions.into_iter().zip(rows.unwrap_or_default()) {
        if let RowClaim::Existing { other_body, .. } = row {
            statuses[position] = match other_body {
                None => KeyStatus::Duplicate,
                Some(_) => KeyStatus::Mismatch,
            };
        }
    }
    statuses
}
