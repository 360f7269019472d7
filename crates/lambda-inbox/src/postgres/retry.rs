//! Decides what to do after a failed attempt: retry it, give its records a verdict, or report an
//! outage.
//!
//! The decision depends on the SQLSTATE and on the stage at which the error occurred.

use super::record_set::RecordSet;
use super::worker::Worker;
use super::{no_partition, verdicts};
use crate::batch::Batch;
use crate::error::Outage;
use crate::outcome::Verdict;
use futures_util::future::BoxFuture;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{ErrorKind, Stage, StoreError};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The maximum number of retries after a deadlock or a serialization failure.
const CONFLICT_RETRIES_MAX: u32 = 3;

/// The delay before the first retry after a conflict. It doubles with each further retry.
const CONFLICT_BACKOFF: Duration = Duration::from_millis(10);

/// The maximum number of retries after [`AttemptError::TypeLookup`]. Each attempt adds at least one
/// type to sqlx's cache, so the retries make progress.
const TYPE_LOOKUP_RETRIES_MAX: u32 = 30;

/// The interface that both kinds of handler implement: Rust functions and SQL statements.
pub(crate) trait PostgresHandler: Send + Sync {
    /// Claims the keys of `set`, runs the handler once, and commits.
    ///
    /// After `Ok`, every record has a verdict, or will get one when its commit is flushed to disk.
    /// After `Err`, the records that remain in `set` have none.
    fn attempt<'a>(
        &'a self,
        worker: &'a mut Worker<'_>,
        set: &'a mut RecordSet,
    ) -> BoxFuture<'a, Result<(), AttemptError>>;
}

/// The reason why an attempt left records without a verdict.
pub(crate) enum AttemptError {
    /// The handler failed, and an immediate retry would not help.
    Failed(Verdict),
    /// A bulk handler listed the messages that failed.
    PerMessage {
        /// The verdicts by message id, which apply if the attempt is not retried.
        verdicts: HashMap<String, Verdict>,
        /// The error that determines whether the attempt is retried. If none of the listed ids is
        /// in the set, the whole set fails with this error.
        cause: Box<AttemptError>,
    },
    /// A transient error, such as a deadlock or a serialization failure, rolled the attempt back.
    Conflict(String),
    /// Behind a pooler, a query failed only because sqlx had to look up a type first.
    TypeLookup(String),
    /// The failure may be caused by session state that an earlier message left behind. The verdict
    /// applies if the attempt also fails on a new connection.
    DirtySession(Verdict),
    /// The connection failed, or one of the inbox's own statements did.
    Database(StoreError),
}

/// How the retries ended. For every variant except [`Decided`](Self::Decided), the caller must give
/// the remaining records a verdict, or run them in smaller sets.
pub(crate) enum RetryEnd {
    /// Every record has a verdict, or will get one when its commit is flushed to disk.
    Decided,
    /// The set failed as a whole.
    Failed(Verdict),
    /// Another delivery holds at least one of the keys, or the inbox table is locked.
    Busy(Verdict),
    /// The connection was lost, and no further reconnect is allowed. The verdict is `Unknown` if
    /// the result of a COMMIT never arrived. Otherwise it is the verdict of an earlier
    /// `DirtySession` error.
    Abandoned(Verdict),
    /// The remaining records were rolled back only because others in their transaction failed.
    RolledBackWithOthers,
    /// A set with several records lost its connection again after reconnecting, so one of the
    /// records is probably the cause.
    ConnectionLostTwice,
}

/// Repeats an attempt that failed with `error`, as long as another attempt is likely to succeed.
///
/// Repeating is safe even if the response to a COMMIT was lost, because each attempt claims the
/// keys again and so finds out whether the previous one committed.
///
/// # Errors
/// [`Outage`] if the database is unusable, so that all other records would fail in the same way.
pub(crate) async fn retry_attempt(
    mut error: AttemptError,
    handler: &dyn PostgresHandler,
    worker: &mut Worker<'_>,
    set: &mut RecordSet,
) -> Result<RetryEnd, Outage> {
    let batch = worker.batch;
    let mut has_just_reconnected = false;
    let mut conflict_retries = 0;
    let mut type_lookup_retries = 0;
    // The verdict from a `DirtySession` error, which applies if no new connection can be opened.
    let mut dirty_session_verdict = None;
    // The verdicts of the messages that the latest attempt listed as failed.
    let mut per_message_verdicts = HashMap::new();
    loop {
        let has_time = has_time_to_retry(batch, set);
        let may_reconnect = has_time && !has_just_reconnected;
        if let AttemptError::Database(cause) = &error
            && cause.kind() == ErrorKind::Conflict
        {
            error = AttemptError::Conflict(chain(cause));
        }
        let needs_new_connection = match error {
            AttemptError::PerMessage { verdicts, cause } => {
                per_message_verdicts = verdicts;
                error = *cause;
                continue;
            }
            AttemptError::Conflict(_) if conflict_retries < CONFLICT_RETRIES_MAX && has_time => {
                sleep(CONFLICT_BACKOFF * 2_u32.pow(conflict_retries)).await;
                conflict_retries += 1;
                false
            }
            AttemptError::TypeLookup(_)
                if type_lookup_retries < TYPE_LOOKUP_RETRIES_MAX && has_time =>
            {
                type_lookup_retries += 1;
                false
            }
            AttemptError::DirtySession(verdict) if may_reconnect => {
                dirty_session_verdict = Some(verdict);
                true
            }
            AttemptError::Database(cause) if cause.kind() == ErrorKind::Connection => {
                let was_committing = matches!(cause.stage(), Stage::Statement | Stage::Settle);
                if was_committing && cause.is_in_doubt() {
                    set.last_verdict = Some(verdicts::commit_in_doubt(&cause));
                }
                if was_committing && has_just_reconnected && set.positions.len() > 1 {
                    return Ok(RetryEnd::ConnectionLostTwice);
                }
                if !may_reconnect {
                    return match verdicts::in_doubt(set).or(dirty_session_verdict) {
                        Some(verdict) => Ok(RetryEnd::Abandoned(verdict)),
                        None => end_with_database_error(batch, set, &cause),
                    };
                }
                true
            }
            AttemptError::Database(cause) => return end_with_database_error(batch, set, &cause),
            AttemptError::Conflict(reason) | AttemptError::TypeLookup(reason) => {
                let verdict = Verdict::failed(reason);
                return Ok(end_with_failure(batch, set, &per_message_verdicts, verdict));
            }
            AttemptError::Failed(verdict) | AttemptError::DirtySession(verdict) => {
                return Ok(end_with_failure(batch, set, &per_message_verdicts, verdict));
            }
        };
        // Never reconnect twice in a row. A conflict or a type lookup error shows that the new
        // connection works, so another reconnect is allowed after either error.
        has_just_reconnected = needs_new_connection;
        if needs_new_connection {
            worker.require_new_connection();
        }
        per_message_verdicts.clear();
        match handler.attempt(worker, set).await {
            Ok(()) => return Ok(RetryEnd::Decided),
            Err(next_error) => error = next_error,
        }
    }
}

fn has_time_to_retry(batch: &Batch, set: &RecordSet) -> bool {
    let is_within_limit = set
        .time_limit
        .is_none_or(|limit| limit.latest > Instant::now());
    batch.deadline.may_start() && is_within_limit
}

/// Applies the verdicts of the messages that the handler listed as failed, and leaves the other
/// records in the set so that they can run again. If no record of the set is listed, the whole set
/// fails with `verdict`.
fn end_with_failure(
    batch: &Batch,
    set: &mut RecordSet,
    per_message_verdicts: &HashMap<String, Verdict>,
    verdict: Verdict,
) -> RetryEnd {
    let original_len = set.positions.len();
    set.set_verdicts(batch, |record| {
        per_message_verdicts.get(record.id()?).cloned()
    });
    if set.positions.len() == original_len {
        RetryEnd::Failed(verdict)
    } else if set.positions.is_empty() {
        RetryEnd::Decided
    } else {
        RetryEnd::RolledBackWithOthers
    }
}

/// Classifies a database error that is not retried, either as a problem with these records or as an
/// outage.
fn end_with_database_error(
    batch: &Batch,
    set: &RecordSet,
    error: &StoreError,
) -> Result<RetryEnd, Outage> {
    let reason = match error.kind() {
        ErrorKind::Busy => return Ok(RetryEnd::Busy(verdicts::busy(set))),
        ErrorKind::Refused if error.lacks_a_partition() => no_partition::reason(batch, set),
        ErrorKind::Refused | ErrorKind::Conflict => chain(error),
        // The server accepted the claim and then rejected the COMMIT, so the cause is these
        // messages rather than an outage.
        ErrorKind::Connection if error.stage() == Stage::Settle => chain(error),
        ErrorKind::Connection | ErrorKind::Setup => return Err(Outage(chain(error))),
    };
    let verdict = Verdict::failed(reason).with_sqlstate(error.sqlstate());
    Ok(RetryEnd::Failed(verdict))
}
