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
use super::request::{DROPPED, Prepared};
use super::result::Format;
use crate::batch::Batch;
use crate::batch::timekeeper::{Timekeeper, Turn};
use crate::handler::{BulkError, HandlerError, RetryAdvice};
use crate::settings::Settings;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{CallAttempt, CallRecordError, CallResult, CallState, Key, Store};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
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
    `.id(..)`";

const SHARED_WITHOUT_ID: &str = "`.shared()` only applies to a call with an ID: add `.id(..)`";

const NOT_STORED: &str = "was made, but its result cannot be stored and read back as text or JSON \
    of at most 256 KiB: return only the fields that you need, or `()` from once_json";

const OTHER_RESULT: &str = "a call already has a different result, so the service may have acted \
    twice: check the delay before a check, and any resolution by an operator";

const IGNORED_ERROR: &str = "the handler continued without a call's result, so nothing was stored: \
    return the error of once, or if the call is optional, handle its errors inside the call";

/// An attempt with its result, or with `None` if the service has not acted on it.
type KnownOutcome = (CallAttempt, Option<CallResult>);

/// A call's name, ID and request hash. The hash tells apart two calls without an ID.
type CallKey = (String, Option<String>, Vec<u8>);

/// The calls that a handler makes during one run.
pub(crate) struct Calls {
    store: Store,
    settings: Arc<Settings>,
    timekeeper: Arc<Timekeeper>,
    turn: Turn,
    /// The time at which to stop waiting for the database.
    until: Instant,
    /// The message's key, or `None` in a bulk handler.
    message: Option<Key>,
    detects_resends: bool,
    /// The scope that owns the calls that have an ID, unless they are shared.
    scope: Option<String>,
    /// The names of the calls without an ID, except those that have certainly not acted.
    used_names: Mutex<BTreeSet<String>>,
    /// The first reason why the message must fail permanently, whatever the handler returns.
    refusal: OnceLock<String>,
    running_count: AtomicUsize,
    /// The outcomes that this process knows, but the table may not. A handler's future can be
    /// dropped at any await, so [`Calls::finish`] records them afterwards.
    unrecorded: Mutex<Vec<KnownOutcome>>,
    /// The reason for each call that was left for a later delivery.
    postponed: Mutex<BTreeMap<CallKey, String>>,
    /// The same for each call on which the service may have acted, but whose result the handler
    /// has not received.
    unresolved: Mutex<BTreeMap<CallKey, String>>,
}

impl Calls {
    /// `position` is that of the handler's record in the batch, or `None` for a bulk handler.
    pub(crate) fn new(
        store: Store,
        batch: &Batch,
        turn: Turn,
        position: Option<usize>,
    ) -> Arc<Self> {
        let record = position.map(|position| &batch.records[position]);
        Arc::new(Self {
            store,
            settings: Arc::clone(&batch.settings),
            timekeeper: Arc::clone(&batch.timekeeper),
            turn,
            until: batch.deadline.settle_until(),
            message: record.map(|record| record.entry().key.clone()),
            detects_resends: record.is_some_and(|record| record.detects_resends),
            scope: record.and_then(|record| record.call_scope.clone()),
            used_names: Mutex::default(),
            refusal: OnceLock::new(),
            running_count: AtomicUsize::new(0),
            unrecorded: Mutex::default(),
            postponed: Mutex::default(),
            unresolved: Mutex::default(),
        })
    }

    /// Runs a handler, whose calls are then tracked here.
    pub(crate) fn enter<F: Future>(self: Arc<Self>, handler: F) -> impl Future<Output = F::Output> {
        CALLS.scope(self, handler)
    }

    /// Returns the handler's result, unless it would lose a postponed or refused call, or commit
    /// without the result of a call on which the service may have acted.
    pub(crate) fn retry_if_unfinished(
        &self,
        result: Result<(), BulkError>,
    ) -> Result<(), BulkError> {
        let is_retried = matches!(&result, Err(BulkError::Whole(error)) if !error.is_permanent());
        if !is_retried && let Some((_, reason)) = lock(&self.postponed).pop_first() {
            return Err(BulkError::Whole(reason.into()));
        }
        if let Some(reason) = self.refusal.get() {
            return Err(BulkError::Whole(HandlerError::permanent(reason.clone())));
        }
        result?;
        match lock(&self.unresolved).pop_first() {
            Some((_, reason)) => Err(BulkError::Whole(
                format!("{IGNORED_ERROR}; {reason}").into(),
            )),
            None => Ok(()),
        }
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
        // The message cannot commit, and this call may be a fallback for one that was made.
        if let Some(reason) = self.refusal.get() {
            let reason = format!("{label} was not made, because its message has failed: {reason}");
            return Err(self.refuse(reason));
        }
        let call = self
            .new_attempt(&once)
            .map_err(|reason| self.refuse(format!("{label} was not made, because {reason}")))?;
        let key = key_of(&call);
        // This reason stays if the handler drops the future.
        lock(&self.unresolved).insert(key.clone(), format!("{label}: {DROPPED}"));
        let result = self.resolve(&call, &mut once).await;
        let is_not_done = result.as_ref().is_err_and(|error| error.can_be_caught);
        if call.id.is_none() && (is_not_done || lock(&self.postponed).contains_key(&key)) {
            lock(&self.used_names).remove(&call.name);
        }
        match &result {
            Err(error) if !is_not_done => lock(&self.unresolved).insert(key, chain(error)),
            _ => lock(&self.unresolved).remove(&key),
        };
        result
    }

    /// Returns a new attempt of the call, or the reason why the handler must not make it.
    fn new_attempt<T>(&self, once: &Prepared<'_, T>) -> Result<CallAttempt, &'static str> {
        let message = self.message.clone().ok_or(IN_BULK)?;
        let request = once.request.clone()?;
        let scope = match once.id {
            Some(_) => self.scope.clone().filter(|_| !once.is_shared),
            None if once.is_shared => return Err(SHARED_WITHOUT_ID),
            None if !self.detects_resends => return Err(NEEDS_KEY),
            None if !lock(&self.used_names).insert(once.name.clone()) => return Err(NEEDS_ID),
            // The message's key contains its scope.
            None => None,
        };
        let consumer = self.settings.consumer.clone();
        let (name, id) = (once.name.clone(), once.id.clone());
        Ok(CallAttempt::new(
            consumer, message, name, id, scope, request,
        ))
    }

    async fn resolve<T>(
        &self,
        call: &CallAttempt,
        once: &mut Prepared<'_, T>,
    ) -> Result<T, OnceError> {
        // The handler may retry a postponed call itself.
        lock(&self.postponed).remove(&key_of(call));
        // The message will be retried, so if this call is a fallback for a postponed one, both
        // would be made.
        let earlier = lock(&self.postponed).values().next().cloned();
        if let Some(reason) = earlier {
            return Err(self.postpone(call, OnceError::new(reason)));
        }
        let mut checked_attempt = None;
        loop {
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
                    self.postpone(call, error)
                }
            })?;
            let (attempt, reason) = match state {
                CallState::Call if self.timekeeper.may_start_call(self.turn) => {
                    running.has_called = true;
                    if checked_attempt.is_some() {
                        tracing::warn!(name = call.name, id = call.id, "{REPEATED}");
                    }
                    return self.make_call(call, once).await;
                }
                CallState::Call => {
                    self.end(call, None).await;
                    let reason = format!(
                        "{} was not started, because too little time was left after recording it",
                        label(&call.name, call.id.as_deref())
                    );
                    return Err(self.postpone(call, OnceError::new(reason)));
                }
                CallState::Done { result, attempt } => {
                    drop(running);
                    return self.replay(call, once, result, &attempt).await;
                }
                CallState::OtherScope { reason } | CallState::Refused { reason } => {
                    return Err(self.refuse(reason));
                }
                CallState::Retry { reason } => {
                    return Err(self.postpone(call, OnceError::new(reason)));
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
                return Err(self.postpone(call, OnceError::new(reason)));
            }
            let Some(check) = &mut once.check else {
                return Err(OnceError::new(reason).caused_by(RetryAdvice::Never));
            };
            match check.await {
                Ok(value) => return self.store_result(call, &once.format, value).await,
                Err(error) if error.is_not_done => checked_attempt = Some(attempt),
                Err(error) => return Err(error.into_check_error(&call.name, call.id.as_deref())),
            }
        }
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
            match check.await {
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
            Some(_) => self.postpone(call, OnceError::new(reason)),
            None => self.refuse(reason),
        })
    }

    /// Makes the message fail with `error`, even if the handler catches it.
    fn postpone(&self, call: &CallAttempt, error: OnceError) -> OnceError {
        lock(&self.postponed).insert(key_of(call), chain(&error));
        error
    }

    /// Makes the message fail permanently, even if the handler catches the returned error.
    fn refuse(&self, reason: String) -> OnceError {
        self.refusal.get_or_init(|| reason.clone());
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
        let state = self
            .store
            .begin_call(call, has_time, check_after, replaces, self.until)
            .await;
        if !state.as_ref().is_err_and(CallRecordError::is_in_doubt) {
            self.forget(call);
        }
        state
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
            OnceError::new(format!("the service did not act on {label}")).catchable()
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

fn key_of(call: &CallAttempt) -> CallKey {
    let request = call.request.as_bytes().to_vec();
    (call.name.clone(), call.id.clone(), request)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
