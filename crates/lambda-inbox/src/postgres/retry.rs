//! What happens if an attempt fails: verdicts, another attempt, or two smaller sets.

use super::record_set::RecordSet;
use super::worker::Worker;
use super::{no_partition, verdicts};
use crate::batch::Batch;
use crate::error::Outage;
use crate::outcome::Verdict;
use futures_util::future::BoxFuture;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{ErrorKind, Stage, StoreError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often messages run again at once after a deadlock or a serialisation failure.
const CONFLICT_RETRIES_MAX: u32 = 3;

/// The pause before the first of these runs. It doubles each time.
const CONFLICT_PAUSE: Duration = Duration::from_millis(10);

/// How often messages run again because a query has met a new type behind a pooler. Each run learns at least one type.
const NEW_TYPES_MAX: u32 = 30;

/// How long the claim of a part waits while we search for the busy keys of a set.
const PART_WAIT: Duration = Duration::from_millis(5);

/// How many claims may fail while we search for busy keys; the rest is then reported as busy. This takes about two seconds.
/// Without a limit, a thousand keys that another delivery holds would take twenty. We count claims, because on a slow
/// server two seconds would report messages that nobody holds.
const SEARCH_MAX: u32 = 200;

/// A set is halved after so many runs in which its handler has named others, because it may name only the first of many.
const NAMINGS_MAX: u32 = 3;

/// A kind of handler: one in Rust, or an SQL statement.
pub(crate) trait HandlerKind: Send + Sync {
    /// Claims a set and runs it once. After `Ok` each record has its verdict, which may wait for the disk;
    /// after `Err` those in the set have none.
    fn attempt<'a>(
        &'a self,
        worker: &'a mut Worker<'_>,
        set: &'a mut RecordSet,
    ) -> BoxFuture<'a, Result<(), AttemptError>>;

    /// Whether it takes many messages at once.
    fn takes_many(&self) -> bool;
}

/// Why an attempt has left records without a verdict.
pub(crate) enum AttemptError {
    /// The set failed as a whole, but a part of it may succeed. If it has one message, this is its verdict.
    Failed(Verdict),
    /// They were rolled back with others, which have left the set.
    RolledBackWithOthers,
    /// There was a deadlock, a serialisation failure or the like, and everything was rolled back.
    Conflict(String),
    /// A query failed only because sqlx had to look a type up, and everything was rolled back.
    NewType(String),
    /// An earlier message may have left something in the session that caused this. If a new session fails too, the
    /// verdict holds.
    DirtySession(Verdict),
    /// One of our own statements failed, or the connection did.
    Database(StoreError),
}

/// Runs a set again until it has its verdicts or is split. Returns the parts. A single message is never split.
///
/// # Errors
/// If the database cannot be used. The records have no verdict then, and the next set would fail the same way.
pub(crate) async fn run(
    mut setback: AttemptError,
    handler: &dyn HandlerKind,
    worker: &mut Worker<'_>,
    mut set: RecordSet,
) -> Result<Vec<RecordSet>, Outage> {
    let batch = worker.batch;
    let (mut is_fresh, mut conflicts, mut new_types) = (false, 0, 0);
    // The verdict to use if there is no other connection to retry on.
    let mut leftover = None;
    loop {
        let is_in_time = set.limit.is_none_or(|(latest, _)| latest > Instant::now());
        let has_time = batch.deadline.may_start() && is_in_time;
        let may_reconnect = has_time && !is_fresh;
        if let AttemptError::Database(error) = &setback
            && error.kind() == ErrorKind::Conflict
        {
            setback = AttemptError::Conflict(chain(error));
        }
        let reconnects = match setback {
            AttemptError::Conflict(_) if conflicts < CONFLICT_RETRIES_MAX && has_time => {
                sleep(CONFLICT_PAUSE * 2_u32.pow(conflicts)).await;
                conflicts += 1;
                false
            }
            AttemptError::NewType(_) if new_types < NEW_TYPES_MAX && has_time => {
                new_types += 1;
                false
            }
            AttemptError::DirtySession(verdict) if may_reconnect => {
                leftover = Some(verdict);
                true
            }
            AttemptError::Database(error) if error.kind() == ErrorKind::Connection => {
                let is_ours = matches!(error.stage(), Stage::Statement | Stage::Settle);
                if is_ours && error.is_in_doubt() {
                    set.last_verdict = Some(verdicts::unknown(&error));
                }
                // The connection failed twice while our statements ran. So one of the messages causes it, not the
                // network.
                if is_fresh && is_ours && set.positions.len() > 1 {
                    return Ok(halves(set));
                }
                if !may_reconnect {
                    return match verdicts::in_doubt(&set).or(leftover) {
                        Some(verdict) => Ok(end(batch, set, &verdict)),
                        None => give_up(worker, set, &error),
                    };
                }
                true
            }
            AttemptError::Database(error) => return give_up(worker, set, &error),
            AttemptError::Conflict(reason) | AttemptError::NewType(reason) => {
                return Ok(split(batch, set, Verdict::failed(reason)));
            }
            AttemptError::Failed(verdict) | AttemptError::DirtySession(verdict) => {
                return Ok(split(batch, set, verdict));
            }
            AttemptError::RolledBackWithOthers if set.positions.is_empty() => return Ok(Vec::new()),
            AttemptError::RolledBackWithOthers => return Ok(without_the_named(set)),
        };
        // After a conflict the connection has worked, so if it fails now, another is worth a try.
        is_fresh = reconnects;
        if reconnects {
            worker.renew();
        }
        match handler.attempt(worker, &mut set).await {
            Ok(()) => return Ok(Vec::new()),
            Err(next) => setback = next,
        }
    }
}

/// What follows an error of the database if the same set does not run again.
fn give_up(
    worker: &mut Worker<'_>,
    set: RecordSet,
    error: &StoreError,
) -> Result<Vec<RecordSet>, Outage> {
    let reason = match error.kind() {
        ErrorKind::Busy => return Ok(look_for_busy(worker, set)),
        ErrorKind::Refused if error.lacks_a_partition() => no_partition::reason(worker.batch, &set),
        ErrorKind::Refused | ErrorKind::Conflict => chain(error),
        // The server had taken the claim and then refused the COMMIT, so this is the messages' own error.
        ErrorKind::Connection if error.stage() == Stage::Settle => chain(error),
        ErrorKind::Connection | ErrorKind::Setup => return Err(Outage(chain(error))),
    };
    let verdict = Verdict::failed(reason).with_sqlstate(error.sqlstate());
    Ok(split(worker.batch, set, verdict))
}

/// Splits a set that waited for another delivery in two. Each part waits less.
fn look_for_busy(worker: &mut Worker<'_>, mut set: RecordSet) -> Vec<RecordSet> {
    let busy = verdicts::busy(&set);
    set.claim_wait = PART_WAIT;
    worker.busy_claims += 1;
    match worker.busy_claims < SEARCH_MAX {
        true => split(worker.batch, set, busy),
        false => end(worker.batch, set, &busy),
    }
}

/// Splits a set that failed in two. A single message gets its verdict instead.
fn split(batch: &Batch, mut set: RecordSet, verdict: Verdict) -> Vec<RecordSet> {
    if set.positions.len() < 2 {
        return end(batch, set, &verdict);
    }
    set.last_verdict = Some(verdict);
    halves(set)
}

fn without_the_named(mut set: RecordSet) -> Vec<RecordSet> {
    set.namings += 1;
    match set.namings >= NAMINGS_MAX && set.positions.len() > 1 {
        true => halves(set),
        false => vec![set],
    }
}

fn halves(mut set: RecordSet) -> Vec<RecordSet> {
    set.is_new = false;
    set.namings = 0;
    let right = RecordSet {
        positions: set.positions.split_off(set.positions.len() / 2),
        last_verdict: set.last_verdict.clone(),
        ..set
    };
    vec![set, right]
}

/// Gives all records the verdict, so that no part is left to run.
fn end(batch: &Batch, mut set: RecordSet, verdict: &Verdict) -> Vec<RecordSet> {
    match set.positions[..] {
        [only] => batch.set_verdict(only, verdict.clone()),
        _ => set.give_up(batch, verdict),
    }
    Vec::new()
}
