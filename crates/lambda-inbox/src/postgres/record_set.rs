//! The records that share one transaction.

use crate::batch::Batch;
use crate::outcome::Verdict;
use crate::record::Record;
use std::time::Duration;
use tokio::time::Instant;

/// The records that are claimed and committed in one transaction. Usually that is a single record.
#[derive(Clone)]
pub(crate) struct RecordSet {
    /// The positions in the batch of the records that have no verdict yet.
    pub(crate) positions: Vec<usize>,
    /// How long the claim waits for a key that another delivery holds.
    pub(crate) claim_wait: Duration,
    /// The result of the previous attempt. It becomes final if there is no time for another one.
    pub(crate) last_verdict: Option<Verdict>,
    /// Whether all of the records are on their first delivery, and the set is not the result of
    /// halving a larger one.
    pub(crate) is_new: bool,
    /// An additional limit on how long the handler may run.
    pub(crate) time_limit: Option<TimeLimit>,
}

/// The time limit of a set that shares its connection with other sets.
#[derive(Clone, Copy)]
pub(crate) struct TimeLimit {
    /// The handler is stopped at this time at the latest.
    pub(crate) latest: Instant,
    /// How many other sets are waiting for the connection.
    pub(crate) waiting: usize,
}

impl RecordSet {
    pub(crate) fn new(batch: &Batch, positions: Vec<usize>) -> Self {
        let is_first_delivery = |&position: &usize| batch.records[position].receive_count < 2;
        Self {
            is_new: positions.iter().all(is_first_delivery),
            positions,
            claim_wait: batch.settings.timing.claim_wait,
            last_verdict: None,
            time_limit: None,
        }
    }

    pub(crate) fn records<'a>(&self, batch: &'a Batch) -> impl Iterator<Item = &'a Record> {
        self.positions
            .iter()
            .map(|&position| &batch.records[position])
    }

    /// Calls `verdict_of` for each record. If it returns a verdict, the record gets that verdict
    /// and is removed from the set.
    pub(crate) fn set_verdicts(
        &mut self,
        batch: &Batch,
        mut verdict_of: impl FnMut(&Record) -> Option<Verdict>,
    ) {
        self.positions.retain(|&position| {
            let Some(verdict) = verdict_of(&batch.records[position]) else {
                return true;
            };
            batch.set_verdict(position, verdict);
            false
        });
    }
}
