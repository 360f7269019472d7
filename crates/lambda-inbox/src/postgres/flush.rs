//! Delays each record's verdict until its inbox row is on disk. With `LAMBDA_INBOX_ONE_FLUSH`, a
//! COMMIT may return before it is durable, so its verdict must not be reported until the WAL has
//! been flushed.
//!
//! A worker confirms that the row is durable in one of two ways:
//!
//! - Normally, its next transaction commits with a flush. That proves the row is durable, because a
//!   server crash that lost the row would also have aborted the transaction. This holds only if
//!   the transaction has read the row, or if its claim (its BEGIN and key insert) was sent
//!   together with the unflushed COMMIT.
//! - If there is no such transaction, or it does not commit, the worker reads the row again before
//!   its next claim. This read can use any connection.
//!
//! Comparing WAL positions instead would not cover standbys. One flush is disabled by default,
//! because an older function that is still running would acknowledge duplicates before their keys
//! are on disk.

use super::checks;
use super::worker::{Unflushed, Worker};
use crate::batch::span;
use crate::outcome::{Outcome, Verdict};
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Connection, Entry, Limits, RowClaim, StoreError};
use std::sync::Arc;
use tokio::time::Instant;
use tracing::Span;

const COMMIT_LOST_REASON: &str = "the message committed, but its key is gone, probably after a \
     database crash or failover; the next delivery will process it again";

impl Worker<'_> {
    /// Finalizes all waiting verdicts. Call this after a later COMMIT has been flushed to disk.
    pub(super) fn mark_flushed(&mut self) {
        for unflushed in std::mem::take(&mut self.unflushed) {
            self.set_durable_verdict(unflushed);
        }
    }

    /// Finalizes the waiting verdicts by reading their rows again. If a row cannot be confirmed,
    /// the outcome is unknown and the message is redelivered.
    pub(crate) async fn confirm_unflushed(&mut self) {
        if self.unflushed.is_empty() {
            return;
        }
        let batch = self.batch;
        let entries = self
            .unflushed
            .iter()
            .map(|unflushed| Arc::clone(batch.records[unflushed.position].entry()))
            .collect();
        // This is the last step of a commit, so it may use the time that is reserved for
        // committing.
        let rows = self.read_keys(entries, batch.deadline.settle_until()).await;
        for (index, mut unflushed) in std::mem::take(&mut self.unflushed).into_iter().enumerate() {
            let is_mismatch = unflushed.verdict.outcome == Outcome::Mismatch;
            unflushed.verdict = match rows.as_ref().map(|rows| rows.get(index)) {
                Ok(Some(RowClaim::Existing { other_body, .. }))
                    if other_body.is_some() == is_mismatch =>
                {
                    unflushed.verdict
                }
                Ok(_) => Verdict::new(Outcome::Unknown, COMMIT_LOST_REASON),
                Err(error) => unconfirmed_verdict(error),
            };
            self.set_durable_verdict(unflushed);
        }
    }

    /// Reads the rows of `entries`, and waits until those that exist are on disk. After a
    /// connection error, it retries once on a new connection.
    pub(super) async fn read_keys(
        &mut self,
        entries: Vec<Arc<Entry>>,
        until: Instant,
    ) -> Result<Vec<RowClaim>, StoreError> {
        let deadline = &self.batch.deadline;
        let read = |connection: Connection| {
            let entries = entries.clone();
            async move {
                let statement = until.saturating_duration_since(Instant::now());
                let limits = Limits {
                    statement,
                    until,
                    ..deadline.limits()
                };
                match connection.confirm(entries, &limits).await {
                    Ok((rows, connection)) => (Some(connection), Ok(rows)),
                    Err(failure) => (failure.connection, Err(failure.error)),
                }
            }
        };
        self.query_with_retry(until, read).await
    }

    /// Sets the verdict of a record in a set whose transaction has ended. This does not block the
    /// group, because a stream's record may still be parked.
    pub(crate) fn set_verdict(&mut self, position: usize, verdict: Verdict, is_existing: bool) {
        let pending = Unflushed {
            position,
            verdict,
            is_existing,
            span: Span::none(),
        };
        match self.needs_duplicate_check(&pending) {
            true => self.unchecked.push(pending),
            false => self.batch.set_verdict(position, pending.verdict),
        }
    }

    /// Sets a verdict whose row is now on disk.
    fn set_durable_verdict(&mut self, pending: Unflushed) {
        match self.needs_duplicate_check(&pending) {
            true => self.unchecked.push(pending),
            false => self.set_final_verdict(pending),
        }
    }

    /// Returns whether the verdict must wait for [`check_duplicates`](Self::check_duplicates).
    fn needs_duplicate_check(&self, pending: &Unflushed) -> bool {
        pending.is_existing
            && !pending.verdict.needs_redelivery()
            && self.batch.records[pending.position].may_share_key()
            && checks::reader(self.batch).is_some()
    }

    /// Reports a verdict in its message's span, and blocks the group if the message needs
    /// redelivery.
    pub(super) fn set_final_verdict(&mut self, unflushed: Unflushed) {
        let record = &self.batch.records[unflushed.position];
        unflushed.span.in_scope(|| {
            self.batch
                .set_verdict(unflushed.position, unflushed.verdict)
        });
        span::record_outcome(&unflushed.span, record);
        if record.needs_redelivery() {
            self.block_group(record);
        }
    }
}

/// Returns the verdict for a committed message whose row could not be read again.
fn unconfirmed_verdict(error: &StoreError) -> Verdict {
    let reason = format!(
        "the message committed, but the database did not confirm that the commit is on disk; the \
         next delivery will check ({})",
        chain(error)
    );
    Verdict::new(Outcome::Unknown, reason)
}
