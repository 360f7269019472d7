//! Splits a failed set (the messages that share one transaction), so that one bad message does not
//! fail the others.
//!
//! A message that hangs uses up its whole first delivery, and sets then become four times smaller
//! with each receive. In a batch of 10, 100 or 10,000 it runs alone from receive 3, 5 or 8, so the
//! queue needs a `maxReceiveCount` of at least 5, 7 or 10.

use crate::batch::Batch;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::postgres::{RecordSet, RetryEnd};
use std::time::Duration;

/// If another delivery holds one of a set's keys, the set is split to search for the busy keys.
/// During that search, each claim (the insert of a set's keys) waits only this long for the other
/// delivery.
const SEARCH_CLAIM_WAIT: Duration = Duration::from_millis(5);

/// The search for busy keys stops after this many busy claims. From then on, a set that contains a
/// busy key is no longer split, and all of its records are reported as busy.
///
/// 200 claims take about two seconds, whereas a search through 1,000 busy keys would take 20
/// seconds. The limit counts claims instead of time, because on a slow server a time limit would
/// cause messages to be reported as busy even though no other delivery holds them.
const BUSY_CLAIMS_MAX: u32 = 200;

/// After this many attempts in which the handler reports individual messages as failed, the set is
/// split in half. A handler might report only the first of many bad messages, and removing one per
/// attempt would take too long.
const PARTIAL_FAILURES_MAX: u32 = 3;

/// A set that is waiting to run.
pub(super) struct QueuedSet {
    pub(super) set: RecordSet,
    /// How many times the set was rolled back because the handler reported some of its messages as
    /// failed.
    partial_failures: u32,
}

impl QueuedSet {
    pub(super) fn new(set: RecordSet) -> Self {
        Self {
            set,
            partial_failures: 0,
        }
    }
}

/// Splits the sets that fail within one batch.
pub(super) struct Splitter<'a> {
    batch: &'a Batch,
    /// How many claims of this batch have found a key that another delivery holds.
    busy_claims: u32,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(batch: &'a Batch) -> Self {
        Self {
            batch,
            busy_claims: 0,
        }
    }

    /// Decides how to retry a set, based on how its last attempt ended, and returns the sets to run
    /// next. Any record that is not in a returned set needs no further attempt.
    pub(super) fn split(&mut self, mut queued: QueuedSet, end: RetryEnd) -> Vec<QueuedSet> {
        match end {
            RetryEnd::Decided => Vec::new(),
            RetryEnd::Failed(verdict) => self.halve_or_fail(queued.set, verdict),
            RetryEnd::Busy(verdict) => {
                queued.set.claim_wait = SEARCH_CLAIM_WAIT;
                self.busy_claims += 1;
                if self.busy_claims < BUSY_CLAIMS_MAX {
                    self.halve_or_fail(queued.set, verdict)
                } else {
                    self.fail(queued.set, &verdict)
                }
            }
            RetryEnd::Abandoned(verdict) => self.fail(queued.set, &verdict),
            RetryEnd::ConnectionLostTwice => halve(queued.set),
            RetryEnd::RolledBackWithOthers => {
                queued.partial_failures += 1;
                if queued.partial_failures >= PARTIAL_FAILURES_MAX && queued.set.positions.len() > 1
                {
                    halve(queued.set)
                } else {
                    vec![queued]
                }
            }
        }
    }

    fn halve_or_fail(&self, mut set: RecordSet, verdict: Verdict) -> Vec<QueuedSet> {
        if set.positions.len() < 2 {
            return self.fail(set, &verdict);
        }
        set.last_verdict = Some(verdict);
        halve(set)
    }

    fn fail(&self, mut set: RecordSet, verdict: &Verdict) -> Vec<QueuedSet> {
        match set.positions[..] {
            [position] => self.batch.set_verdict(position, verdict.clone()),
            _ => give_up_on_set(self.batch, &mut set, verdict),
        }
        Vec::new()
    }
}

/// Gives every record in a set a verdict, when there is no time to run the set or the record at
/// fault could not be isolated.
///
/// The next delivery uses smaller sets, because the set size shrinks as the receive count grows.
/// SQS increments that count itself. For streams, the inbox derives it from recorded failures, so
/// the failure is counted against the set's first record, and the others are reported as not
/// started.
pub(super) fn give_up_on_set(batch: &Batch, set: &mut RecordSet, verdict: &Verdict) {
    let mut must_count_failure = !matches!(verdict.outcome, Outcome::NotStarted | Outcome::Busy);
    set.set_verdicts(batch, |record| {
        let mut verdict = verdict.clone();
        if record.raw.is_from_sqs() {
            // The whole set gets the poison verdict, but this record may be healthy. Mark it, so
            // that the `poison_retry` setting does not move it to the dead-letter queue sooner.
            if verdict.outcome == Outcome::Poison {
                verdict.detail = VerdictDetail::FailedInSet;
            }
            return Some(verdict);
        }
        if must_count_failure {
            must_count_failure = false;
            verdict.detail = VerdictDetail::FailedInSet;
        } else if verdict.outcome != Outcome::Busy {
            verdict.outcome = Outcome::NotStarted;
        }
        Some(verdict)
    });
}

fn halve(mut first: RecordSet) -> Vec<QueuedSet> {
    first.is_new = false;
    let mut positions = std::mem::take(&mut first.positions);
    let mut second = first.clone();
    second.positions = positions.split_off(positions.len() / 2);
    first.positions = positions;
    vec![QueuedSet::new(first), QueuedSet::new(second)]
}
