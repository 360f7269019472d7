//! The protocol of [`once`](super::once): record an attempt, make the call, and record its outcome.
//!
//! Nothing can roll back a call, so unlike a claim it needs an "in progress" state. We rejected:
//!
//! - Committing the key before calling, which loses calls.
//! - Running the `check` before every call, because searches lag.
//! - Calling before the transaction, which cannot validate the order first.
//! - An ID that the caller must invent, which a rollback can change, as with a serial number.
//! - Treating connection errors as "not done", because after a redirect or a second request, a
//!   client reports "connection refused" although the service has acted.
//! - Pausing calls after several unknown outcomes, which lets a few messages block all others.
//!
//! The message's key, the spare connection and the time limit are in a task-local. `tx` is never
//! used. Its shared borrow only keeps a call from writing, and still allows concurrent calls.

use super::error::{OnceError, label};
use super::progress::{INSIDE_ONE_CALL, NOT_REACHED, Progress};
use super::request::{DROPPED, Prepared, inside_call};
use super::result::Format;
use crate::batch::Batch;
use crate::batch::timekeeper::{Timekeeper, Turn};
use crate::handler::{BulkError, RetryAdvice};
use lambda_inbox_connect::chain;
use lambda_inbox_store::{
    CallAttempt, CallRecordError, CallResult, CallState, Caller, Claim, Store,
};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

tokio::task_local! {
    static CALLS: Arc<Calls>;
}

const REPEATED: &str = "a call is made again, because its check found nothing";

const IN_BULK: &str = "once does not work in a bulk handler: use a handler for single messages";

const NEEDS_KEY: &str = "the message's key changes if the producer sends it again, which would \
    repeat the call: use a key from the body, such as `.key(JsonPointer::new(\"/id\"))`, or give \
    the call an `.id(..)` from the body";

const NEEDS_ID: &str = "the message has already made a call with this name: give each call an \
    `.id(..)` from the body";

const SHARED_WITHOUT_ID: &str = "`.shared()` only applies to a call with an ID: add an `.id(..)` \
    from the body";

const NOT_STORED: &str = "was made, but its result cannot be stored and read back as text or JSON \
    of at most 256 KiB: return only the fields that you need, or `()` from once_json";

const OTHER_RESULT: &str = "a call already has a different result, so the service may have acted \
    twice: check the delay before a check, and any resolution by an operator";

/// While a new call waits for the earlier ones, the handler may be idle for this long for each
/// receive, up to the maximum. The wait grows so that a handler whose concurrent work is slow needs
/// no operator.
const IDLE_PER_RECEIVE: Duration = Duration::from_millis(250);
const IDLE_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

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

    /// Returns the call's stored result, or makes the call if that is safe.
    pub(super) async fn run<T>(&self, mut once: Prepared<'_, T>) -> Result<T, OnceError> {
        let label = label(&once.name, once.id.as_deref());
        self.fail_after_error(&once)?;
        let call = self
            .new_attempt(&once)
            .map_err(|reason| self.refuse(format!("{label} was not made, because {reason}")))?;
        lock(&self.progress).open_count += 1;
        let mut open = Open {
            progress: &self.progress,
            is_independent: once.is_independent,
            error: Some(format!("{label}: {DROPPED}")),
        };
        let result = self.resolve(&call, &mut once).await;
        open.error = result.as_ref().err().map(|error| chain(error));
        result
    }

    fn fail_after_error<T>(&self, once: &Prepared<'_, T>) -> Result<(), OnceError> {
        let Some(reason) = lock(&self.progress).obstacle(once.may_skip()).cloned() else {
            return Ok(());
        };
        Err(OnceError::new(format!(
            "{} was not made, because its message has failed: {INSIDE_ONE_CALL}; {reason}",
            label(&once.name, once.id.as_deref())
        )))
    }

    /// Returns a new attempt of the call, or the reason why the handler must not make it.
    fn new_attempt<T>(&self, once: &Prepared<'_, T>) -> Result<CallAttempt, &'static str> {
        let caller = self.caller.clone().ok_or(IN_BULK)?;
        let request = once.request.clone()?;
        let scope = match once.id {
            Some(_) => self.scope.clone().filter(|_| !once.is_shared),
            None if once.is_shared => return Err(SHARED_WITHOUT_ID),
            None if !self.detects_resends => return Err(NEEDS_KEY),
            None if !lock(&self.progress)
                .names_without_id
                .insert(once.name.clone()) =>
            {
                return Err(NEEDS_ID);
            }
            // The message's key contains its scope.
            None => None,
        };
        let (name, id) = (once.name.clone(), once.id.clone());
        Ok(CallAttempt::new(
            caller,
            name,
            id,
            scope,
            request,
            once.may_skip(),
        ))
    }

    async fn resolve<T>(
        &self,
        call: &CallAttempt,
        once: &mut Prepared<'_, T>,
    ) -> Result<T, OnceError> {
        let mut checked_attempt = None;
        loop {
            self.fail_after_error(once)?;
            let mut running = Running::new(self);
            let state = self.begin(call, once.check_after, checked_attempt.as_deref());
            let state = state.await.map_err(|error| {
                let is_invalid = error.is_invalid_argument();
                let error = OnceError::new(format!(
                    "{} was not made",
                    label(&call.name, call.id.as_deref())
                ))
                .caused_by(error);
                if is_invalid {
                    self.refuse(chain(&error))
                } else {
                    self.postpone(error)
                }
            })?;
            let may_start =
                self.timekeeper.may_start_call(self.turn) && self.fail_after_error(once).is_ok();
            let (attempt, reason) = match state {
                CallState::Behind => {
                    self.wait_for_earlier_calls(call).await?;
                    continue;
                }
                CallState::Call if may_start => {
                    running.has_called = true;
                    if checked_attempt.is_some() {
                        tracing::warn!(name = call.name, id = call.id, "{REPEATED}");
                    }
                    return self.make_call(call, once).await;
                }
                CallState::Call => {
                    self.end(call, None).await;
                    self.fail_after_error(once)?;
                    let reason = format!(
                        "{} was not started, because too little time was left after recording it",
                        label(&call.name, call.id.as_deref())
                    );
                    return Err(self.postpone(OnceError::new(reason)));
                }
                CallState::Done { result, attempt } => {
                    drop(running);
                    return self.replay(call, once, result, &attempt).await;
                }
                CallState::OtherScope { reason } | CallState::Refused { reason } => {
                    return Err(self.refuse(reason));
                }
                CallState::Retry { reason } => {
                    return Err(self.postpone(OnceError::new(reason)));
                }
                CallState::Unknown { attempt, reason } => (attempt, reason),
            };
            // A check changes nothing at the service, so the handler may be stopped during it.
            drop(running);
            if checked_attempt.is_some() {
                let reason = format!(
                    "another delivery has started a new attempt of {}",
                    label(&call.name, call.id.as_deref())
                );
                return Err(self.postpone(OnceError::new(reason)));
            }
            let Some(check) = &mut once.check else {
                return Err(OnceError::new(reason).caused_by(RetryAdvice::Never));
            };
            match inside_call(check).await {
                Ok(value) => return self.store_result(call, &once.format, value).await,
                Err(error) if error.is_not_done => checked_attempt = Some(attempt),
                Err(error) => return Err(error.into_check_error(&call.name, call.id.as_deref())),
            }
        }
    }

    /// Concurrent futures may be about to reach them. Half of the time is kept for the call or the
    /// failure. This also returns if another call fails.
    async fn wait_for_earlier_calls(&self, call: &CallAttempt) -> Result<(), OnceError> {
        let mut idle_since = Instant::now();
        let end = self.timekeeper.latest_stop_time(self.turn);
        let until = idle_since + end.saturating_duration_since(idle_since) / 2;
        let idle_max = IDLE_MAX.min(IDLE_PER_RECEIVE * self.receive_count);
        // If this future is dropped, the count stays too high, but the run has then failed.
        lock(&self.progress).waiting_count += 1;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut progress = lock(&self.progress);
            if progress.has_caught_up == Some(true) || progress.obstacle(false).is_some() {
                progress.waiting_count -= 1;
                return Ok(());
            }
            if progress.open_count > progress.waiting_count {
                idle_since = Instant::now();
            }
            if Instant::now() > until.min(idle_since + idle_max) {
                progress.has_skipped = true;
                break;
            }
        }
        let label = label(&call.name, call.id.as_deref());
        let reason = format!("{label} was not made, because {NOT_REACHED}");
        Err(self.postpone(OnceError::new(reason)))
    }

    /// Returns the result that an earlier run has stored, or asks the check if it is unusable.
    async fn replay<T>(
        &self,
        call: &CallAttempt,
        once: &mut Prepared<'_, T>,
        result: CallResult,
        attempt: &str,
    ) -> Result<T, OnceError> {
        tracing::info!(
            name = call.name,
            id = call.id,
            "a call was skipped, and its stored result was used"
        );
        if let Some(value) = (once.format.decode)(result) {
            return Ok(value);
        }
        if let Some(check) = &mut once.check {
            match inside_call(check).await {
                Ok(found) => {
                    let copy = (once.format.decode)((once.format.encode)(&found));
                    return copy.ok_or_else(|| self.refuse_result(call));
                }
                Err(error) if error.is_not_done => {}
                Err(error) => return Err(error.into_check_error(&call.name, call.id.as_deref())),
            }
        }
        let reason = format!(
            "the result of {} is missing or cannot be decoded: let a check return it, return `()` \
             from once_json, or run `inboxctl calls done {attempt} --replace --result VALUE` \
             (--result-json if the result is not a string) with under 128 KiB, and redrive the \
             message",
            label(&call.name, call.id.as_deref())
        );
        // The check's search may not show the result yet, so such a message is retried.
        Err(match once.check {
            Some(_) => self.postpone(OnceError::new(reason)),
            None => self.refuse(reason),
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

    fn refuse_result(&self, call: &CallAttempt) -> OnceError {
        self.refuse(format!(
            "{} {NOT_STORED}",
            label(&call.name, call.id.as_deref())
        ))
    }

    /// Looks up the call, and records the attempt if the call may be made.
    async fn begin(
        &self,
        call: &CallAttempt,
        check_after: Duration,
        replaces: Option<&str>,
    ) -> Result<CallState, CallRecordError> {
        let has_time = self.timekeeper.may_start_call(self.turn);
        // If the response never arrives, the attempt may be recorded although no call was made.
        self.remember(call, None);
        let answer = self
            .store
            .begin_call(call, has_time, check_after, replaces, self.until)
            .await;
        if !answer.as_ref().is_err_and(CallRecordError::is_in_doubt) {
            self.forget(call);
        }
        let answer = answer?;
        *lock(&self.progress).has_caught_up.get_or_insert(false) |= answer.has_caught_up;
        Ok(answer.state)
    }

    /// Makes a call whose attempt is recorded, and records its outcome.
    async fn make_call<T>(
        &self,
        call: &CallAttempt,
        once: &mut Prepared<'_, T>,
    ) -> Result<T, OnceError> {
        self.timekeeper.record_call_start();
        let error = match once.send().await {
            Ok(value) => return self.store_result(call, &once.format, value).await,
            Err(error) => error,
        };
        let label = label(&call.name, call.id.as_deref());
        let failure = if error.is_not_done {
            self.end(call, None).await;
            OnceError::new(format!("the service did not act on {label}"))
        } else {
            OnceError::new(format!("{label} failed, and its outcome is unknown"))
        };
        Err(failure.caused_by(error.source))
    }

    /// Stores a value, and returns the copy that later runs will get, or fails if they will get
    /// none. If the database is unavailable, the handler still continues, because its message may be
    /// able to commit.
    async fn store_result<T>(
        &self,
        call: &CallAttempt,
        format: &Format<T>,
        value: T,
    ) -> Result<T, OnceError> {
        let result = (format.encode)(&value).or_missing();
        let stored = self.end(call, Some(&result)).await;
        let stored = stored.unwrap_or_else(|| result.clone());
        if stored.text != result.text && stored != CallResult::MISSING {
            tracing::warn!(name = call.name, id = call.id, "{OTHER_RESULT}");
        }
        (format.decode)(stored).ok_or_else(|| self.refuse_result(call))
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

/// Notes how a call has ended, even if the handler drops its future.
struct Open<'a> {
    progress: &'a Mutex<Progress>,
    is_independent: bool,
    error: Option<String>,
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        let mut progress = lock(self.progress);
        progress.open_count -= 1;
        if let Some(reason) = self.error.take() {
            progress.note_error(reason, self.is_independent);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
