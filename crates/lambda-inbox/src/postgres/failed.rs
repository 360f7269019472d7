//! Rolls back after a handler has failed, panicked or run out of time, and classifies the failure
//! so that [`retry`](super::retry) can decide what to do next.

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
use std::time::Duration;
use tokio::time::Instant;

/// After a handler times out, the wait for its rollback is limited to a tenth of the time that the
/// handler ran.
const ROLLBACK_WAIT_DIVISOR: u32 = 10;

/// The minimum wait for that rollback, which is about the cost of opening a new connection.
const ROLLBACK_WAIT_MIN: Duration = Duration::from_millis(20);

/// The error message that Postgres returns if sqlx's type lookup breaks a query behind a pooler.
const MISSING_STATEMENT_ERROR: &str = "unnamed prepared statement does not exist";

/// Rolls back a failed handler's transaction, and returns the attempt's error. The worker keeps the
/// connection only if it is safe to reuse.
pub(super) async fn roll_back(
    worker: &mut Worker<'_>,
    claim: Claim,
    fault: Fault<BulkError>,
    turn: Turn,
) -> AttemptError {
    let batch = worker.batch;
    let is_reused_session = claim.has_reused_session();
    let until = batch.deadline.settle_until();
    if claim.pooler() == Pooler::Plain
        && let Some(reason) = type_lookup_failure(&fault)
    {
        // Keep the connection, because sqlx has now cached the result of its type lookup there.
        worker.return_connection(claim.roll_back(until).await);
        return AttemptError::TypeLookup(reason);
    }
    let needs_new_session = |error: &HandlerError| {
        error.is_caused_by_session() || (is_reused_session && error.may_be_caused_by_stale_type())
    };
    match fault {
        Fault::Failed(BulkError::Whole(error)) => {
            let connection = claim.roll_back(until).await;
            worker.return_connection(connection.filter(|_| !needs_new_session(&error)));
            classify_handler_error(batch, &error, is_reused_session)
        }
        Fault::Failed(BulkError::Messages(failed)) => {
            // Close the connection if its session state may have caused an error. Otherwise every
            // redelivery would fail in the same way.
            let must_close = failed.iter().any(|(_, error)| {
                needs_new_session(error) || (is_reused_session && error.is_in_aborted_transaction())
            });
            let connection = claim.roll_back(until).await;
            worker.return_connection(connection.filter(|_| !must_close));
            classify_per_message_errors(batch, failed, is_reused_session)
        }
        Fault::Panicked(message) => {
            // After a panic, the connection is reused only if a type lookup was the cause: this
            // connection has now cached the type, whereas a new one would fail again. A panic has
            // no SQLSTATE, so its message is matched instead.
            let has_cached_type =
                claim.pooler() == Pooler::Plain && message.contains(MISSING_STATEMENT_ERROR);
            let connection = claim.roll_back(until).await;
            worker.return_connection(connection.filter(|_| has_cached_type));
            AttemptError::Failed(Verdict::panicked(&message))
        }
        Fault::Stopped => {
            let running_time = turn.started_at.elapsed();
            let verdict = Verdict::stopped(batch, running_time);
            batch.timekeeper.record_stop();
            // If the handler's statement is still running, the ROLLBACK has to wait for it, which
            // uses up the other messages' time. The connection is therefore closed after a short
            // wait, and the server then rolls back.
            let wait = (running_time / ROLLBACK_WAIT_DIVISOR).max(ROLLBACK_WAIT_MIN);
            let wait_until = Instant::now() + wait;
            worker.return_connection(claim.roll_back(wait_until.min(until)).await);
            AttemptError::Failed(verdict)
        }
    }
}

/// Returns the error message if a query failed only because sqlx had to look up a type. Behind a
/// pooler that does not track prepared statements, the server loses the query's statement during
/// that lookup.
fn type_lookup_failure(fault: &Fault<BulkError>) -> Option<String> {
    let reason = |error: &HandlerError| {
        error
            .is_caused_by_type_lookup()
            .then(|| chain(error.error()))
    };
    match fault {
        Fault::Failed(BulkError::Whole(error)) => reason(error),
        Fault::Failed(BulkError::Messages(failed)) => {
            failed.iter().find_map(|(_, error)| reason(error))
        }
        Fault::Panicked(_) | Fault::Stopped => None,
    }
}

/// Classifies an attempt in which the handler returned `Ok` although it had misused its
/// transaction.
///
/// An earlier handler may have left the session state that caused a swallowed SQL error, or the
/// prepared statement that releases a lock. If the session was reused, the attempt can therefore be
/// retried on a new connection.
pub(super) fn boundary_violation(
    batch: &Batch,
    violation: BoundaryViolation,
    is_reused_session: bool,
) -> AttemptError {
    let verdict = verdicts::boundary_violation(&violation.to_string(), &batch.settings.consumer);
    if is_reused_session
        && matches!(
            violation,
            BoundaryViolation::SwallowedError | BoundaryViolation::EarlyUnlock
        )
    {
        AttemptError::DirtySession(verdict)
    } else {
        AttemptError::Failed(verdict)
    }
}

/// Classifies an error that the handler returned, either for all messages in its transaction or for
/// one of them.
fn classify_handler_error(
    batch: &Batch,
    error: &HandlerError,
    is_reused_session: bool,
) -> AttemptError {
    let verdict = verdicts::handler_failed(error, &batch.settings.consumer);
    if error.is_permanent() {
        AttemptError::Failed(verdict)
    } else if error.is_transient() {
        AttemptError::Conflict(chain(error.error()))
    } else if (is_reused_session && error.is_in_aborted_transaction())
        || error.is_stale_type_in_nested_call()
    {
        AttemptError::DirtySession(verdict)
    } else {
        AttemptError::Failed(verdict)
    }
}

/// Classifies the per-message errors that a bulk handler returned.
///
/// If session state caused one of the errors, all messages in the transaction are retried, because
/// the other errors may just be side effects of that one. Other transient errors, such as
/// deadlocks, are not retried here, because they may recur, and the retries would use up the other
/// messages' time.
fn classify_per_message_errors(
    batch: &Batch,
    failed: Vec<(String, HandlerError)>,
    is_reused_session: bool,
) -> AttemptError {
    let cause = failed
        .iter()
        .filter(|(_, error)| error.is_caused_by_session() || !error.is_transient())
        .map(|(_, error)| classify_handler_error(batch, error, is_reused_session))
        .find(|error| !matches!(error, AttemptError::Failed(_)))
        .unwrap_or_else(|| {
            let reason =
                "the handler's BulkError lists none of the messages that the handler received";
            AttemptError::Failed(Verdict::failed(reason))
        });
    let consumer = &batch.settings.consumer;
    let verdicts = failed
        .into_iter()
        .map(|(id, error)| (id, verdicts::handler_failed(&error, consumer)))
        .collect();
    AttemptError::PerMessage {
        verdicts,
        cause: Box::new(cause),
    }
}
