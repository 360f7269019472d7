//! Tracks the calls of one run of a handler. [`protocol`] makes each call.
//!
//! The message's key, the spare connection and the time limit are in a task-local. `tx` is never
//! used. Its shared borrow only keeps a call from writing, and still allows concurrent calls.

mod protocol;
mod wait;

use super::error::OnceError;
use super::progress::{NOT_REACHED, Progress};
use crate::batch::Batch;
use crate::batch::timekeeper::{Timekeeper, Turn};
use crate::handler::{BulkError, RetryAdvice};
use lambda_inbox_connect::chain;
use lambda_inbox_store::{CallAttempt, CallResult, Caller, Claim, Store};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

tokio::task_local! {
    static CALLS: Arc<Calls>;
}

/// An attempt with its result, or with `None` if the service has not acted on it.
type KnownOutcome = (CallAttempt, Option<CallResult>);

/// The calls that a handler makes during one run.
pub(crate) struct Calls {
    store: Store,
    timekeeper: Arc<Timekeeper>,
    turn: Turn,
    /// The time at which to stop waiting for the database.
    until: Instant,
    /// It is `None` in a bulk handler.
    caller: Option<Caller>,
    has_earlier_calls: bool,
    receive_count: u32,
    detects_resends: bool,
    /// The scope that owns the calls that have an ID, unless they are shared.
    scope: Option<String>,
    progress: Mutex<Progress>,
    running_count: AtomicUsize,
    /// The outcomes that this process knows, but the table may not. A handler's future can be
    /// dropped at any await, so [`Calls::finish`] records them afterwards.
    unrecorded: Mutex<Vec<KnownOutcome>>,
}

impl Calls {
    /// `position` is that of the handler's record in the batch, or `None` for a bulk handler.
    pub(crate) fn new(
        store: Store,
        batch: &Batch,
        claim: &Claim,
        turn: Turn,
        position: Option<usize>,
    ) -> Arc<Self> {
        let record = position.map(|position| &batch.records[position]);
        Arc::new(Self {
            store,
            timekeeper: Arc::clone(&batch.timekeeper),
            turn,
            until: batch.deadline.settle_until(),
            caller: record.map(|record| Caller {
                consumer: batch.settings.consumer.clone(),
                message: record.entry().key.clone(),
                transaction_id: claim.transaction_id(),
            }),
            has_earlier_calls: claim.has_earlier_calls(),
            receive_count: record.map_or(1, |record| record.receive_count),
            detects_resends: record.is_some_and(|record| record.detects_resends),
            scope: record.and_then(|record| record.call_scope.clone()),
            progress: Mutex::default(),
            running_count: AtomicUsize::new(0),
            unrecorded: Mutex::default(),
        })
    }

    /// Runs a handler, whose calls are then tracked here.
    pub(crate) fn enter<F: Future>(self: Arc<Self>, handler: F) -> impl Future<Output = F::Output> {
        CALLS.scope(self, handler)
    }

    /// Returns the handler's result, unless a call has failed, or the run has skipped an earlier one.
    pub(crate) async fn fail_if_incomplete(
        &self,
        result: Result<(), BulkError>,
    ) -> Result<(), BulkError> {
        let (result, has_skipped) = {
            let progress = lock(&self.progress);
            let result = progress.restore_error(result);
            let has_caught_up = progress.has_caught_up.unwrap_or(!self.has_earlier_calls);
            let has_skipped = progress.has_skipped || (result.is_ok() && !has_caught_up);
            (result, has_skipped)
        };
        let Some(caller) = self.caller.as_ref().filter(|_| has_skipped) else {
            return result;
        };
        let _running = Running::new(self);
        // The future is boxed because it is large, and most handlers never need it.
        let marked = Box::pin(self.store.mark_skipped_calls(caller, self.until)).await;
        let reason = marked.ok().flatten().unwrap_or_else(|| NOT_REACHED.into());
        Err(BulkError::Whole(reason.into()))
    }

    /// Returns whether a call is in progress, so that stopping the handler would leave its outcome
    /// unknown.
    pub(crate) fn is_any_running(&self) -> bool {
        self.running_count.load(Relaxed) > 0
    }

    /// Records the outcomes that the handler could not record, because it was stopped or the
    /// database was unavailable.
    pub(crate) async fn finish(&self, batch: &Batch) {
        let unrecorded = std::mem::take(&mut *lock(&self.unrecorded));
        for (call, result) in unrecorded {
            let until = batch.deadline.post_commit_until();
            let ended = loop {
                // The future is boxed because it is large, and most handlers never need it.
                match Box::pin(self.store.end_call(&call, result.as_ref(), until)).await {
                    // No message can commit while the standby is stalled, so waiting costs nothing.
                    Err(error) if error.is_lock_timeout() => {}
                    ended => break ended,
                }
            };
            if let Err(error) = ended {
                tracing::warn!(
                    name = call.name,
                    id = call.id,
                    has_acted = result.is_some(),
                    reason = chain(&error),
                    "the outcome of a call was not stored, so `inboxctl calls` may list it as unknown"
                );
            }
        }
    }

    /// Returns the calls of the running handler.
    pub(super) fn current() -> Result<Arc<Self>, OnceError> {
        CALLS.try_with(Arc::clone).map_err(|_| {
            OnceError::new(
                "once only works in a handler of an inbox on Postgres, so the call was not made: \
                 await it in the handler itself and not in a spawned task. In a test, deliver the \
                 message with the test kit's InProcess, and on Redis or DynamoDB, \
                 use the message's idempotency key",
            )
        })
    }

    /// Makes the message be retried, even if the handler returns a permanent error.
    fn postpone(&self, error: OnceError) -> OnceError {
        let reason = chain(&error);
        lock(&self.progress).postponed.get_or_insert(reason);
        error
    }

    /// Makes the message fail permanently, even if the handler catches the returned error.
    fn refuse(&self, reason: String) -> OnceError {
        lock(&self.progress)
            .refusal
            .get_or_insert_with(|| reason.clone());
        OnceError::new(reason).caused_by(RetryAdvice::Never)
    }

    /// Records an outcome, and returns the stored result. After a failure, [`Calls::finish`] tries
    /// again and logs the error.
    async fn end(&self, call: &CallAttempt, result: Option<&CallResult>) -> Option<CallResult> {
        self.remember(call, result);
        let stored = self.store.end_call(call, result, self.until).await.ok()?;
        self.forget(call);
        stored
    }

    fn remember(&self, call: &CallAttempt, result: Option<&CallResult>) {
        lock(&self.unrecorded).push((call.clone(), result.cloned()));
    }

    fn forget(&self, call: &CallAttempt) {
        lock(&self.unrecorded).retain(|(other, _)| other != call);
    }
}

/// Marks a call as running, from before its attempt is recorded until after its outcome is.
struct Running<'a> {
    calls: &'a Calls,
    started_at: Instant,
    /// Whether the service was called. Only then does the duration say how long a call takes.
    has_called: bool,
}

impl<'a> Running<'a> {
    fn new(calls: &'a Calls) -> Self {
        calls.running_count.fetch_add(1, Relaxed);
        Self {
            calls,
            started_at: Instant::now(),
            has_called: false,
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.calls.running_count.fetch_sub(1, Relaxed);
        if self.has_called {
            self.calls.timekeeper.record_call_end(self.started_at);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
