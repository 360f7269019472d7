//! One attempt: claim, handler, settle. The same code runs one message or many.

use super::retry::{Again, Attempt, Ended};
use super::set::{Set, Unit};
use super::supervise::{Handled, supervise, until_idle};
use super::verdicts;
use super::worker::Worker;
use crate::handler::{BulkError, BulkHandler, HandlerError};
use crate::outbox::Scope;
use crate::outcome::Verdict;
use crate::record::body::Decode;
use crate::record::message::Message;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Claim, Claimed, Failure, Held, Settled, Violation};
use sqlx::PgConnection;
use std::collections::HashMap;
use std::future::Future;
use std::marker::PhantomData;

/// What runs on the messages that were claimed.
pub(crate) trait Work<T>: Send + Sync {
    fn work(
        &self,
        messages: &[Message<T>],
        connection: &mut PgConnection,
    ) -> impl Future<Output = Result<(), BulkError>> + Send;
}

/// Gives all messages to the handler at once.
pub(crate) struct AllAtOnce<H>(pub(crate) H);

impl<T: Send + Sync, H: BulkHandler<T>> Work<T> for AllAtOnce<H> {
    async fn work(
        &self,
        messages: &[Message<T>],
        connection: &mut PgConnection,
    ) -> Result<(), BulkError> {
        let handled = self.0.handle(messages, connection).await;
        handled.map_err(Into::into)
    }
}

/// A handler in Rust, for one message or for all. The other kind is an SQL statement.
pub(crate) struct RustHandler<D, H> {
    work: H,
    decode: PhantomData<fn() -> D>,
}

impl<D, H> RustHandler<D, H> {
    pub(crate) fn new(work: H) -> Self {
        Self {
            work,
            decode: PhantomData,
        }
    }
}

impl<D: Decode, H: Work<D::Body>> Attempt for RustHandler<D, H> {
    async fn attempt(&self, worker: &mut Worker<'_>, mut set: Set) -> Ended {
        let batch = worker.batch;
        let mut messages = Vec::with_capacity(set.units.len());
        set.units.retain(|unit| {
            match unit.prepared.message::<D>(batch.settings, &batch.deadline) {
                Ok(message) => {
                    messages.push(message);
                    true
                }
                Err(verdict) => {
                    batch.add_verdict(unit.position, verdict);
                    false
                }
            }
        });
        if set.units.is_empty() {
            return Ended::Done;
        }
        let Claimed { rows, held } = match worker.claim(&set).await {
            Ok(claimed) => claimed,
            Err(error) => return Ended::after_error(set, error),
        };
        let all = std::mem::take(&mut set.units);
        let (mut won, mut to_handle) = (Vec::with_capacity(all.len()), Vec::new());
        for ((unit, message), row) in all.into_iter().zip(messages).zip(rows) {
            match set.not_won(batch, &unit, row) {
                Some(verdict) => batch.add_verdict(unit.position, verdict),
                None => {
                    won.push(unit);
                    to_handle.extend(message);
                }
            }
        }
        set.units = won;
        match held {
            Held::Nothing(connection) => {
                worker.put_back(connection);
                Ended::Done
            }
            Held::Claim(claim) => {
                // We hold the claim, so an earlier attempt did not commit.
                set.last = None;
                self.handle(worker, claim, set, &to_handle).await
            }
        }
    }
}

impl<D: Decode, H: Work<D::Body>> RustHandler<D, H> {
    async fn handle(
        &self,
        worker: &mut Worker<'_>,
        mut claim: Claim,
        set: Set,
        messages: &[Message<D::Body>],
    ) -> Ended {
        let batch = worker.batch;
        let turn = batch.turns.begin();
        let is_used = claim.has_a_used_session();
        let message = match &set.units[..] {
            [unit] => Some(unit.prepared.clone()),
            _ => None,
        };
        let scope = Scope::new(&batch.published, claim.connection(), message);
        // In an async block, so that a panic before the first await is caught too.
        let work = async {
            if !messages.is_empty() {
                let work = self.work.work(messages, claim.connection());
                scope.run(work).await?;
                until_idle(claim.connection()).await;
            }
            Ok(())
        };
        let handled = supervise(|| set.stop_at(batch, turn), work).await;
        let verdict = match &handled {
            Handled::Done => {
                batch.turns.succeeded(turn);
                return settle(worker, claim, set).await;
            }
            Handled::Failed(BulkError::Whole(error)) => {
                verdicts::failed(error, &batch.settings.consumer)
            }
            Handled::Failed(BulkError::Messages(_)) => {
                Verdict::failed("the handler named no message of the batch as failed")
            }
            Handled::Panicked(text) => verdicts::panicked(text),
            Handled::Stopped => {
                let ran = turn.began.elapsed();
                let verdict = verdicts::stopped(&batch.deadline, ran);
                batch.turns.stopped();
                worker.roll_back_stopped(claim, ran).await;
                return Ended::Failed(set, verdict);
            }
        };
        worker.roll_back(claim).await;
        if let Handled::Panicked(_) = handled {
            worker.discard();
        }
        match handled {
            Handled::Failed(BulkError::Whole(error)) => {
                if error.is_of_the_session() {
                    worker.discard();
                }
                failed(set, &error, verdict, is_used)
            }
            Handled::Failed(BulkError::Messages(failed)) => without(worker, set, failed, verdict),
            Handled::Done | Handled::Panicked(_) | Handled::Stopped => Ended::Failed(set, verdict),
        }
    }
}

/// The handler returned an error for the whole set, and everything was rolled back.
fn failed(set: Set, error: &HandlerError, verdict: Verdict, is_used: bool) -> Ended {
    if error.is_permanent() {
        Ended::Failed(set, verdict)
    } else if error.is_worth_another_run() {
        Ended::Again(Again::Conflict(chain(error.error())), set)
    } else if is_used && error.is_after_an_ignored_error() {
        Ended::Again(Again::Leftover(verdict), set)
    } else {
        Ended::Failed(set, verdict)
    }
}

/// The handler named the messages that failed, and the others run again. If it named none of this set, `nobody` is the
/// verdict.
fn without(
    worker: &Worker<'_>,
    mut set: Set,
    failed: Vec<(String, HandlerError)>,
    nobody: Verdict,
) -> Ended {
    let failed: HashMap<String, HandlerError> = failed.into_iter().collect();
    let error = |unit: &Unit| failed.get(&*unit.prepared.entry.transport_message_id);
    let (named, others): (Vec<Unit>, Vec<Unit>) = std::mem::take(&mut set.units)
        .into_iter()
        .partition(|unit| error(unit).is_some());
    set.units = others;
    if named.is_empty() {
        return Ended::Failed(set, nobody);
    }
    for unit in &named {
        if let Some(error) = error(unit) {
            let verdict = verdicts::failed(error, &worker.batch.settings.consumer);
            worker.batch.add_verdict(unit.position, verdict);
        }
    }
    Ended::Without(set)
}

async fn settle(worker: &mut Worker<'_>, claim: Claim, set: Set) -> Ended {
    let batch = worker.batch;
    let is_used = claim.has_a_used_session();
    match worker.settle(claim).await {
        Settled::Committed(after) => {
            worker.go_on(after);
            for unit in &set.units {
                batch.add_verdict(unit.position, unit.done());
            }
            Ended::Done
        }
        Settled::Refused(failure) => {
            let Failure { error, connection } = *failure;
            worker.put_back(connection);
            Ended::after_error(set, error)
        }
        Settled::Violated(violation) => {
            let verdict = verdicts::violated(&violation.to_string(), &batch.settings.consumer);
            match is_used && violation == Violation::SwallowedError {
                true => Ended::Again(Again::Leftover(verdict), set),
                false => Ended::Failed(set, verdict),
            }
        }
        Settled::Unknown(error) => Ended::after_error(set, error),
    }
}
