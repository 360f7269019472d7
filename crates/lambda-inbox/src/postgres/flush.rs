//! Verdicts that wait for the disk. Nobody learns of a verdict before a flush has followed the row on which it rests.
//!
//! They wait as long as the worker holds an open transaction that began right behind their COMMIT, or that has found their
//! rows. If it commits with a flush, the server cannot have crashed in between, and they are given. If it ends in any other
//! way, the worker reads the rows again, on any connection, before it claims anything else.

use super::worker::{Unflushed, Worker};
use crate::batch::span;
use crate::outcome::{Outcome, Verdict};
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Entry, ErrorKind, Limits, RowClaim, StoreError};
use std::sync::Arc;
use tokio::time::Instant;

const TAKEN_BACK: &str = "it had committed, but its key is gone, as after a crash or a failover of the database; the next \
                          delivery runs it again";

impl Worker<'_> {
    /// A COMMIT has waited for the disk, so the verdicts that waited hold.
    pub(super) fn complete_unflushed(&mut self) {
        for it in std::mem::take(&mut self.unflushed) {
            self.give(it);
        }
    }

    /// Asks the server about the verdicts that wait, and gives them. A message whose row is not found goes back.
    pub(crate) async fn confirm_unflushed(&mut self) {
        if self.unflushed.is_empty() {
            return;
        }
        let batch = self.batch;
        let entry = |it: &Unflushed| Arc::clone(batch.records[it.position].entry());
        let entries = self.unflushed.iter().map(entry).collect();
        // This is the last part of a COMMIT, so it may use the time that is kept for one.
        let rows = self.read_keys(entries, batch.deadline.settle_until()).await;
        for (index, mut it) in std::mem::take(&mut self.unflushed).into_iter().enumerate() {
            let is_mismatch = it.verdict.outcome == Outcome::Mismatch;
            it.verdict = match rows.as_ref().map(|rows| rows.get(index)) {
                Ok(Some(RowClaim::Existing { other_body, .. }))
                    if other_body.is_some() == is_mismatch =>
                {
                    it.verdict
                }
                Ok(_) => Verdict::new(Outcome::Unknown, TAKEN_BACK),
                Err(error) => unconfirmed(error),
            };
            self.give(it);
        }
    }

    /// Reads the rows of `entries`, and waits until those that are there are on disk. If the connection fails, we try a new one.
    pub(super) async fn read_keys(
        &mut self,
        entries: Vec<Arc<Entry>>,
        until: Instant,
    ) -> Result<Vec<RowClaim>, StoreError> {
        match Box::pin(self.read_once(entries.clone(), until)).await {
            Err(error) if error.kind() == ErrorKind::Connection => {
                self.require_new_connection();
                Box::pin(self.read_once(entries, until)).await
            }
            rows => rows,
        }
    }

    async fn read_once(
        &mut self,
        entries: Vec<Arc<Entry>>,
        until: Instant,
    ) -> Result<Vec<RowClaim>, StoreError> {
        let connection = self.connection_until(until).await?;
        let statement = until.saturating_duration_since(Instant::now());
        let limits = Limits {
            statement,
            until,
            ..self.batch.deadline.limits()
        };
        let confirmed = connection.confirm(entries, &limits).await;
        let (rows, connection) = confirmed.map_err(|failure| self.recover_connection(*failure))?;
        self.return_connection(Some(connection));
        Ok(rows)
    }

    fn give(&mut self, it: Unflushed) {
        let record = &self.batch.records[it.position];
        it.span
            .in_scope(|| self.batch.set_verdict(it.position, it.verdict));
        span::record_outcome(&it.span, record);
        if record.needs_redelivery() {
            self.block_group(record);
        }
    }
}

fn unconfirmed(error: &StoreError) -> Verdict {
    let reason = format!(
        "it had committed, but the database did not confirm that it is on disk; the next delivery finds out ({})",
        chain(error)
    );
    Verdict::new(Outcome::Unknown, reason)
}
