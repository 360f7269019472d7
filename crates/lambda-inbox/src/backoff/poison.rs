//! Shortens the visibility timeout of messages that can never succeed, so that SQS moves them to
//! the dead-letter queue sooner. Such a message is either *poison* (it has failed permanently) or a
//! *mismatch* (its key has already committed with a different body).
//!
//! On a FIFO queue, this also protects the healthy messages behind such a message in its batch and
//! group. They would otherwise be redelivered with it each time, use up their receives, and reach
//! the dead-letter queue too.
//!
//! That ordering relies on SQS behavior that we have not confirmed through Lambda. The setting is
//! therefore disabled by default, and never applies after an ordinary error.
//!
//! We do not copy a message to the dead-letter queue ourselves. A copy lacks
//! `DeadLetterQueueSourceArn`, so a redrive could not find its queue. It also gets a new id and
//! age, can be duplicated by a crash or dropped by FIFO deduplication, and needs more permissions.

use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::record::Record;
use crate::sqs::QueueConfig;
use std::collections::HashSet;
use std::time::Duration;

/// Returns the poison and mismatched records, except those that are behind another unfinished
/// record in their group.
///
/// Only these records are safe to retry early. Any other record could succeed while the rest of its
/// group is still invisible, and SQS might then deliver newer messages ahead of the invisible ones,
/// which would break the group's order.
pub(super) fn leading_records(records: &[Record]) -> impl Iterator<Item = &Record> {
    let mut seen_groups = HashSet::new();
    records
        .iter()
        .filter(|record| record.needs_redelivery())
        .filter(move |record| {
            let group = record.group.as_deref();
            group.is_none_or(|group| seen_groups.insert(group))
        })
        .filter(|record| record.verdict.get().is_some_and(can_never_succeed))
}

/// Returns whether the record itself is poison or a mismatch. If a bulk handler fails and time runs
/// out before the bad record is isolated, the healthy records in its transaction get the same
/// verdict. Such verdicts are marked `FailedInSet`, and are excluded here.
fn can_never_succeed(verdict: &Verdict) -> bool {
    matches!(verdict.outcome, Outcome::Poison | Outcome::Mismatch)
        && verdict.detail != VerdictDetail::FailedInSet
}

/// Returns the receipt handle and the new visibility timeout of each [leading
/// record](leading_records). `delay::visibility_timeouts` skips these records and their groups, so
/// the two results never overlap.
pub(super) fn visibility_timeouts(
    records: &[Record],
    queue: QueueConfig,
    delay: Duration,
) -> Vec<(String, Duration)> {
    // Without a dead-letter queue, the message would be retried at this rate until it expires.
    if queue.receives_max.is_none() {
        return Vec::new();
    }
    leading_records(records)
        .filter_map(|record| record.raw.sqs_message().receipt_handle.clone())
        .map(|receipt| (receipt, delay.min(queue.visibility_timeout)))
        .collect()
}
