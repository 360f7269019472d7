//! A handler has failed, panicked, run out of time or broken its transaction. We roll back, and say what may follow.

use super::record_set::RecordSet;
use super::retry::AttemptError;
use super::verdicts;
use super::worker::Worker;
use crate::batch::Batch;
use crate::batch::supervise::Fault;
use crate::batch::timekeeper::Turn;
use crate::handler::{BulkError, HandlerError};
use crate::outcome::Verdict;
use lambda_inbox_connect::{Pooler, chain};
use lambda_inbox_store::{BoundaryViolation, Claim};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// We wait for the roll-back of a stopped handler for the time that it ran divided by this, but at least
/// [`ROLL_BACK_MIN`], which is about what a new connection costs.
const ROLL_BACK_PART: u32 = 10;
const ROLL_BACK_MIN: Duration = Duration::from_millis(20);

const LOST_STATEMENT: &str = "unnamed prepared statement does not exist";

pub(super) async fn roll_back(
    worker: &mut Worker<'_>,
    claim: Claim,
    set: &mut RecordSet,
    fault: Fault<BulkError>,
    turn: Turn,
) -> AttemptError {
    let batch = worker.batch;
    let is_used = claim.has_reused_session();
    let until = batch.deadline.settle_until();
    if claim.pooler() == Pooler::Plain
        && let Some(reason) = new_type(&fault)
    {
        // We keep the connection, because it knows the type now.
        worker.return_connection(claim.roll_back(until).await);
        return AttemptError::NewType(reason);
    }
    let needs_new_session = |error: &HandlerError| {
        error.is_caused_by_session() || is_used && error.may_be_caused_by_replaced_type()
    };
    match fault {
        Fault::Failed(BulkError::Whole(error)) => {
            let connection = claim.roll_back(until).await;
            worker.return_connection(connection.filter(|_| !needs_new_session(&error)));
            whole(batch, &error, is_used)
        }
        Fault::Failed(BulkError::Messages(failed)) => {
            // If the session may be the cause, we close it. Otherwise each later delivery would fail in it too.
            let is_suspect = failed.iter().any(|(_, error)| {
                needs_new_session(error) || is_used && error.is_in_aborted_transaction()
            });
            worker.return_connection(claim.roll_back(until).await.filter(|_| !is_suspect));
            named(batch, set, &failed.into_iter().collect())
        }
        Fault::Panicked(text) => {
            // If the handler has panicked on a new type, we keep the connection: it knows the type now, and a new one would fail
            // again. A panic has no SQLSTATE, so we match its text.
            let knows_new_type = claim.pooler() == Pooler::Plain && text.contains(LOST_STATEMENT);
            worker.return_connection(claim.roll_back(until).await.filter(|_| knows_new_type));
            AttemptError::Failed(Verdict::panicked(&text))
        }
        Fault::Stopped => {
            let ran = turn.began.elapsed();
            let verdict = Verdict::stopped(batch, ran);
            batch.turns.stopped();
            // If its statement still runs, no answer comes, and waiting for one takes the time of the other messages.
            // So we soon close the connection, and the server rolls back.
            let soon = Instant::now() + (ran / ROLL_BACK_PART).max(ROLL_BACK_MIN);
            worker.return_connection(claim.roll_back(soon.min(until)).await);
            AttemptError::Failed(verdict)
        }
    }
}

/// The reason, if a query has failed only because sqlx had to look a type up.
fn new_type(fault: &Fault<BulkError>) -> Option<String> {
    let reason = |error: &HandlerError| {
        error
            .is_caused_by_type_lookup()
            .then(|| chain(error.error()))
    };
    match fault {
        Fault::Failed(BulkError::Whole(error)) => reason(error),
        Fault::Failed(BulkError::Messages(failed)) => failed.iter().find_map(|it| reason(&it.1)),
        Fault::Panicked(_) | Fault::Stopped => None,
    }
}

/// The handler returned `Ok`, but the proof failed. `is_used` if another handler had the session before.
pub(super) fn violated(batch: &Batch, violation: BoundaryViolation, is_used: bool) -> AttemptError {
    let verdict = verdicts::violated(&violation.to_string(), &batch.settings.consumer);
    match is_used && violation == BoundaryViolation::SwallowedError {
        true => AttemptError::DirtySession(verdict),
        false => AttemptError::Failed(verdict),
    }
}

/// The handler returned an error for the whole set.
fn whole(batch: &Batch, error: &HandlerError, is_used: bool) -> AttemptError {
    let verdict = verdicts::failed(error, &batch.settings.consumer);
    if error.is_permanent() {
        AttemptError::Failed(verdict)
    } else if error.is_transient() {
        AttemptError::Conflict(chain(error.error()))
    } else if is_used && error.is_in_aborted_transaction() || error.is_replaced_type_in_nested() {
        AttemptError::DirtySession(verdict)
    } else {
        AttemptError::Failed(verdict)
    }
}

/// The handler named the messages that failed, and the others run again.
fn named(
    batch: &Batch,
    set: &mut RecordSet,
    failed: &HashMap<String, HandlerError>,
) -> AttemptError {
    let all = set.positions.len();
    set.set_verdicts(batch, |record| {
        let error = failed.get(record.id()?)?;
        Some(verdicts::failed(error, &batch.settings.consumer))
    });
    match set.positions.len() < all {
        true => AttemptError::RolledBackWithOthers,
        false => AttemptError::Failed(Verdict::failed(
            "the handler named no message of the batch as failed",
        )),
    }
}
