//! Records that share one transaction.

use crate::batch::Batch;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::record::Record;
use std::time::Duration;
use tokio::time::Instant;

/// Records that share one transaction. A message that runs by itself is a set of one.
pub(crate) struct RecordSet {
    /// Those that have no verdict yet.
    pub(super) positions: Vec<usize>,
    /// How long its claim waits for other deliveries.
    pub(super) claim_wait: Duration,
    /// How the last attempt with these records ended. It is their verdict if there is no time for another attempt.
    pub(super) last_verdict: Option<Verdict>,
    /// Whether SQS delivers all of them for the first time and they have not failed together.
    pub(super) is_new: bool,
    /// How often it was rolled back because of others, which have left it.
    pub(super) namings: u32,
    /// For handlers of many messages: when it is stopped at the latest, and how many others wait behind it.
    pub(super) limit: Option<(Instant, usize)>,
}

impl RecordSet {
    pub(crate) fn new(batch: &Batch, positions: Vec<usize>) -> Self {
        Self {
            is_new: positions
                .iter()
                .all(|&it| batch.records[it].receive_count < 2),
            positions,
            claim_wait: batch.settings.timing.claim_wait,
            last_verdict: None,
            namings: 0,
            limit: None,
        }
    }

    pub(super) fn records<'a>(&self, batch: &'a Batch) -> impl Iterator<Item = &'a Record> {
        self.positions.iter().map(|&it| &batch.records[it])
    }

    /// Gives all records a verdict that was not reached for each by itself.
    ///
    /// SQS counts a receive for each. For other sources we count a failure of the first, which makes the next sets smaller.
    pub(super) fn give_up(&mut self, batch: &Batch, verdict: &Verdict) {
        let mut is_first =
            verdict.outcome != Outcome::NotStarted && verdict.outcome != Outcome::Busy;
        self.decide(batch, |record| {
            let mut verdict = verdict.clone();
            if record.raw.origin.is_some() && std::mem::take(&mut is_first) {
                verdict.detail = VerdictDetail::Shared;
            } else if record.raw.origin.is_some() && verdict.outcome != Outcome::Busy {
                verdict.outcome = Outcome::NotStarted;
            }
            Some(verdict)
        });
    }

    /// Asks for a verdict on each record. Those that get one leave the set.
    pub(super) fn decide(
        &mut self,
        batch: &Batch,
        mut verdict: impl FnMut(&Record) -> Option<Verdict>,
    ) {
        self.positions.retain(|&position| {
            let Some(verdict) = verdict(&batch.records[position]) else {
                return true;
            };
            batch.set_verdict(position, verdict);
            false
        });
    }
}
