//! What happens after an attempt: verdicts, another attempt, or two smaller sets.

use super::no_partition;
use super::set::Set;
use super::verdicts;
use super::worker::Worker;
use crate::outcome::Verdict;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{ErrorKind, Stage, StoreError};
use std::future::Future;
use std::time::Duration;
use tokio::time::sleep;

/// How often messages run again at once after a deadlock or a serialisation failure.
const CONFLICT_RETRIES_MAX: u32 = 3;

/// The pause before the first of these runs. It doubles each time.
const CONFLICT_PAUSE: Duration = Duration::from_millis(10);

/// How long the claim of a part waits while we search for the busy keys of a set.
const PART_WAIT: Duration = Duration::from_millis(5);

/// How many claims may fail while we search for busy keys; the rest is then reported as busy. This takes about two seconds.
/// Without a limit, a thousand keys that another delivery holds would take twenty. We count claims, because on a slow
/// server two seconds would report messages that nobody holds.
const SEARCH_MAX: u32 = 200;

/// One way to claim a set and to run it.
pub(crate) trait Attempt: Send + Sync {
    /// Claims a set and runs it once.
    fn attempt(&self, worker: &mut Worker<'_>, set: Set) -> impl Future<Output = Ended> + Send;
}

/// How an attempt ended.
pub(crate) enum Ended {
    /// Every record has its verdict.
    Done,
    /// These run again; the others have their verdict.
    Without(Set),
    /// The set failed as a whole, but a part of it may succeed. If it has one message, this is its verdict.
    Failed(Set, Verdict),
    /// Other deliveries hold some of the keys.
    Busy(Set),
    /// The same records run again at once.
    Again(Again, Set),
    /// The database cannot be used, and the next set would fail the same way.
    Outage(Lost),
}

/// Why records may run again within the invocation.
pub(crate) enum Again {
    /// The connection did not work.
    Connection(StoreError),
    /// There was a deadlock, a serialisation failure or the like, and everything was rolled back.
    Conflict(String),
    /// An earlier message may have left something in the session that caused this. If a new session fails too, the
    /// verdict holds.
    Leftover(Verdict),
}

/// There is no connection for these records, which were not touched.
pub(crate) struct Lost {
    pub(super) set: Set,
    pub(super) reason: String,
}

impl Ended {
    /// What follows an error of the database.
    pub(super) fn after_error(set: Set, error: StoreError) -> Self {
        let reason = chain(&error);
        match error.kind() {
            ErrorKind::Busy => Self::Busy(set),
            ErrorKind::Conflict => Self::Again(Again::Conflict(reason), set),
            ErrorKind::Connection => Self::Again(Again::Connection(error), set),
            ErrorKind::Setup => Self::Outage(Lost { set, reason }),
            ErrorKind::Refused => {
                let reason = match error.lacks_a_partition() {
                    true => no_partition::reason(&set),
                    false => reason,
                };
                let verdict = Verdict::failed(reason).with_sqlstate(error.sqlstate());
                Self::Failed(set, verdict)
            }
        }
    }
}

/// Runs a set until it has its verdicts or is split. Returns the parts. A single message is never split.
pub(super) async fn run<A: Attempt>(
    kind: &A,
    worker: &mut Worker<'_>,
    mut set: Set,
) -> Result<Vec<Set>, Lost> {
    let batch = worker.batch;
    let (mut is_fresh, mut conflicts) = (false, 0);
    // The verdict to use if there is no other connection to retry on.
    let mut leftover = None;
    loop {
        let (again, same) = match kind.attempt(worker, set).await {
            Ended::Done => return Ok(Vec::new()),
            Ended::Without(rest) if rest.units.is_empty() => return Ok(Vec::new()),
            Ended::Without(rest) => return Ok(vec![rest]),
            Ended::Failed(set, verdict) => return Ok(fall_apart(worker, set, verdict)),
            Ended::Busy(set) => return Ok(look_for_busy(worker, set)),
            Ended::Outage(lost) => return Err(lost),
            Ended::Again(again, set) => (again, set),
        };
        set = same;
        let turn = batch.turns.begin();
        let has_time = batch.deadline.may_start() && set.stop_at(batch, turn) > turn.began;
        match again {
            Again::Conflict(_) if conflicts < CONFLICT_RETRIES_MAX && has_time => {
                sleep(CONFLICT_PAUSE * 2_u32.pow(conflicts)).await;
                conflicts += 1;
                // The connection has worked meanwhile, so if it fails now, another is worth a try.
                is_fresh = false;
                continue;
            }
            Again::Conflict(reason) => {
                return Ok(fall_apart(worker, set, Verdict::failed(reason)));
            }
            Again::Leftover(verdict) if is_fresh || !has_time => {
                return Ok(fall_apart(worker, set, verdict));
            }
            Again::Leftover(verdict) => leftover = Some(verdict),
            Again::Connection(error) => {
                let is_ours = matches!(error.stage(), Stage::Statement | Stage::Settle);
                if is_ours && error.is_in_doubt() {
                    set.last = Some(verdicts::unknown(&error));
                }
                // The connection failed twice while our statements ran. So one of the messages causes it, not the
                // network.
                if is_fresh && is_ours && set.units.len() > 1 {
                    return Ok(set.halves());
                }
                if is_fresh || !has_time {
                    if let Some(verdict) = set.in_doubt().cloned().or(leftover) {
                        set.add_verdict(batch, &verdict);
                        return Ok(Vec::new());
                    }
                    let reason = chain(&error);
                    if error.stage() != Stage::Settle {
                        return Err(Lost { set, reason });
                    }
                    // The server had taken the claim and then refused the COMMIT, so this is the messages' own error.
                    let verdict = Verdict::failed(reason).with_sqlstate(error.sqlstate());
                    return Ok(fall_apart(worker, set, verdict));
                }
            }
        }
        is_fresh = true;
        worker.renew();
    }
}

/// Splits a set that failed in two. A single message gets its verdict instead.
fn fall_apart(worker: &Worker<'_>, mut set: Set, verdict: Verdict) -> Vec<Set> {
    if set.units.len() < 2 {
        set.add_verdict(worker.batch, &verdict);
        return Vec::new();
    }
    set.last = Some(verdict);
    set.halves()
}

/// Splits a set that waited for another delivery in two. Each part waits less.
fn look_for_busy(worker: &mut Worker<'_>, mut set: Set) -> Vec<Set> {
    let busy = set.busy();
    set.claim_wait = PART_WAIT;
    worker.busy_claims += 1;
    if worker.busy_claims >= SEARCH_MAX {
        set.add_verdict(worker.batch, &busy);
        return Vec::new();
    }
    fall_apart(worker, set, busy)
}
