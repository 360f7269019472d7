//! Records that share one transaction. A message that runs by itself is a set of one.

use super::verdicts;
use crate::batch::Batch;
use crate::batch::prepare::{Job, Prepared};
use crate::batch::turns::{SUSPECT_FROM, Turn};
use crate::outcome::{Outcome, Verdict};
use crate::record::message::receive_count;
use lambda_inbox_store::{Entry, RowClaim, Status};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// One record of a set.
pub(super) struct Unit {
    pub(super) position: usize,
    pub(super) prepared: Prepared,
}

pub(crate) struct Set {
    pub(super) units: Vec<Unit>,
    /// Whether SQS delivers all of them for the first time and they have not failed together.
    pub(super) is_new: bool,
    pub(super) stop: Stop,
    /// How long its claim waits for other deliveries.
    pub(super) claim_wait: Duration,
    /// How the last attempt with these records ended. It is their verdict if there is no time for another attempt.
    pub(super) last: Option<Verdict>,
}

/// When a handler must have ended.
#[derive(Clone, Copy)]
pub(super) enum Stop {
    /// Depends on how many messages wait. It is computed again when the time is up, because fewer may wait by then.
    WhileOthersWait,
    /// At a fixed time, or earlier if the set's turn is shorter.
    At {
        latest: Instant,
        sets_waiting: usize,
    },
}

impl Unit {
    /// Returns the verdict if the record has one.
    pub(super) fn new(job: Job) -> Result<Self, (usize, Verdict)> {
        let position = job.position;
        match job.prepared {
            Ok(prepared) => Ok(Self { position, prepared }),
            Err(verdict) => Err((position, verdict)),
        }
    }

    /// The verdict after a commit.
    pub(super) fn done(&self) -> Verdict {
        match self.prepared.entry.status {
            Status::Processed => Verdict::processed(),
            Status::Ignored => Verdict::ignored(),
        }
    }

    pub(super) fn receives(&self) -> u32 {
        receive_count(&self.prepared.record).get()
    }

    pub(super) fn into_job(self) -> Job {
        Job {
            position: self.position,
            group: None,
            prepared: Ok(self.prepared),
        }
    }
}

impl Set {
    pub(super) fn new(batch: &Batch<'_>, units: Vec<Unit>) -> Self {
        Self {
            is_new: units.iter().all(|unit| unit.receives() < 2),
            units,
            stop: Stop::WhileOthersWait,
            claim_wait: batch.settings.timing.claim_wait,
            last: None,
        }
    }

    /// When to stop its handler.
    pub(super) fn stop_at(&self, batch: &Batch<'_>, turn: Turn) -> Instant {
        let is_suspect = self
            .units
            .iter()
            .all(|unit| unit.receives() >= SUSPECT_FROM);
        let turn_ends = |waiting| match is_suspect {
            true => batch.turns.suspect_until(turn, waiting, &batch.deadline),
            false => None,
        };
        match self.stop {
            Stop::WhileOthersWait => {
                let waiting = batch.waiting();
                let for_this_connection = waiting.div_ceil(batch.settings.connections.get());
                batch
                    .deadline
                    .stop_at(turn.began, waiting, turn_ends(for_this_connection))
            }
            Stop::At {
                latest,
                sets_waiting,
            } => turn_ends(sets_waiting).map_or(latest, |at| at.min(latest)),
        }
    }

    pub(super) fn entries(&self) -> Vec<Arc<Entry>> {
        let entries = self.units.iter().map(|unit| &unit.prepared.entry);
        entries.map(Arc::clone).collect()
    }

    pub(super) fn add_verdict(&self, batch: &Batch<'_>, verdict: &Verdict) {
        for unit in &self.units {
            batch.add_verdict(unit.position, verdict.clone());
        }
    }

    /// The same records in two parts.
    pub(super) fn halves(mut self) -> Vec<Self> {
        self.is_new = false;
        let right = self.units.split_off(self.units.len() / 2);
        let right = Self {
            units: right,
            last: self.last.clone(),
            ..self
        };
        vec![self, right]
    }

    /// The verdict if we did not claim the record.
    pub(super) fn not_won(&self, batch: &Batch<'_>, unit: &Unit, row: RowClaim) -> Option<Verdict> {
        match row {
            RowClaim::Won => None,
            // The row is ours: the COMMIT whose answer was lost did commit.
            RowClaim::Existing { other_body: None } if self.in_doubt().is_some() => {
                Some(unit.done())
            }
            RowClaim::Existing { other_body } => {
                let (entry, policy) = (&unit.prepared.entry, batch.settings.mismatch);
                Some(verdicts::existing(other_body, entry, policy))
            }
            RowClaim::Busy => Some(self.busy()),
        }
    }

    /// The verdict if another delivery holds a key. If our last COMMIT is in doubt, our own transaction may hold it.
    pub(super) fn busy(&self) -> Verdict {
        let doubt = self.in_doubt().cloned();
        doubt.unwrap_or_else(|| verdicts::busy(verdicts::HELD))
    }

    /// The verdict if the last attempt may have committed.
    pub(super) fn in_doubt(&self) -> Option<&Verdict> {
        let last = self.last.as_ref();
        last.filter(|last| last.outcome == Outcome::Unknown)
    }
}
