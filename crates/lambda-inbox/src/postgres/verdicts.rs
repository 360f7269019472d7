//! Converts database results and handler errors into verdicts (a record's outcome and its reason).
//! All kinds of handler share these functions.

use super::record_set::RecordSet;
use crate::batch::Batch;
use crate::handler::HandlerError;
use crate::metrics;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Consumer, RowClaim, Status, StoreError};

const BUSY_REASON: &str = "another delivery of the same message is in progress, or another \
     transaction has locked the inbox's table, or there were too many busy messages to check \
     individually";

/// Returns the verdict for a record whose transaction has committed.
pub(crate) fn committed(record: &Record) -> Verdict {
    match record.entry().status {
        Status::Processed => Verdict::processed(),
        Status::Ignored => Verdict::ignored(),
    }
}

/// Returns the verdict for a record whose key could not be claimed, or `None` if it was claimed.
pub(crate) fn for_unclaimed(
    batch: &Batch,
    set: &RecordSet,
    position: usize,
    row: RowClaim,
) -> Option<Verdict> {
    let record = &batch.records[position];
    Some(match row {
        RowClaim::Won => return None,
        // The result of the previous attempt's COMMIT was lost. Assume that the COMMIT succeeded
        // and this row is ours, so the record counts as committed rather than as a duplicate.
        RowClaim::Existing {
            other_body: None, ..
        } if in_doubt(set).is_some() => committed(record),
        RowClaim::Existing { other_body, .. } => {
            Verdict::for_existing_key(other_body, record.entry(), batch.settings.mismatch_policy)
        }
        RowClaim::Busy => busy(set),
    })
}

/// Returns the verdict for a set whose key is locked by another transaction. If the result of the
/// previous COMMIT was lost, the lock may belong to that attempt, so the outcome remains unknown.
pub(super) fn busy(set: &RecordSet) -> Verdict {
    in_doubt(set).unwrap_or_else(|| Verdict::new(Outcome::Busy, BUSY_REASON))
}

/// Returns the verdict of the previous attempt if that attempt may have committed.
pub(super) fn in_doubt(set: &RecordSet) -> Option<Verdict> {
    let last_verdict = set.last_verdict.as_ref();
    last_verdict
        .filter(|verdict| verdict.outcome == Outcome::Unknown)
        .cloned()
}

/// Returns the verdict for a COMMIT whose result never arrived.
pub(super) fn commit_in_doubt(error: &StoreError) -> Verdict {
    let reason = format!("{}; the next delivery will check", chain(error));
    Verdict::new(Outcome::Unknown, reason)
}

/// Returns the verdict for a handler error, with advice if the error points to a misuse of the
/// transaction.
pub(super) fn handler_failed(error: &HandlerError, consumer: &Consumer) -> Verdict {
    let sqlstate = error.sqlstates().next();
    if error.is_rejected_commit() {
        return boundary_violation(&chain(error.error()), consumer).with_sqlstate(sqlstate);
    }
    if error.is_in_aborted_transaction() {
        let reason = "an earlier SQL statement failed, and the handler continued; return its \
             error, or if the failure is expected, use ON CONFLICT DO NOTHING or run the \
             statement in lambda_inbox::nested";
        return Verdict::failed(reason)
            .with_sqlstate(sqlstate)
            .with_detail(VerdictDetail::HandlerBug);
    }
    let mut verdict = Verdict::for_handler_error(error).with_sqlstate(sqlstate);
    if let Some(reason) = &mut verdict.reason {
        if error.is_read_only() {
            *reason += "; if this was the inbox's connection, the handler had ended the inbox's \
                        transaction: remove its COMMIT or ROLLBACK";
        } else if error.is_refused_isolation_level() {
            *reason += "; the transaction begins before the handler runs, so choose its level \
                        with InboxBuilder::isolation_level; instead of begin_with, use \
                        lambda_inbox::nested with SET TRANSACTION as its first statement";
        }
    }
    verdict
}

/// Returns the verdict for a handler that misused or bypassed its transaction, and counts the
/// violation in the metrics.
pub(super) fn boundary_violation(violation: &str, consumer: &Consumer) -> Verdict {
    metrics::increment(metrics::BOUNDARY_VIOLATIONS, consumer.as_str());
    Verdict::failed(format!("BoundaryViolation: {violation}"))
        .with_detail(VerdictDetail::HandlerBug)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_pause_that_a_handler_asks_for_is_in_its_verdict() {
        let pause = Duration::from_secs(90);
        let error = HandlerError::retry_after(pause, "later");
        let verdict = handler_failed(&error, &Consumer::new("payments").unwrap());
        assert_eq!(verdict.retry_delay, Some(pause));
    }
}
