//! The protocol of [`once`](crate::once()): record an attempt, make the call, and record its outcome.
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

use super::{Calls, Running, lock};
use crate::handler::RetryAdvice;
use crate::once::error::{OnceError, label};
use crate::once::progress::{INSIDE_ONE_CALL, Progress};
use crate::once::request::{DROPPED, Prepared, inside_call};
use crate::once::result::Format;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{CallAttempt, CallRecordError, CallResult, CallState};
use std::sync::Mutex;
use std::time::Duration;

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

impl Calls {
    /// Returns the call's stored result, or makes the call if that is safe.
    pub(in crate::once) async fn run<T>(&self, mut once: Prepared<'_, T>) -> Result<T, OnceError> {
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
                    self.wait_for_earlier_calls(call, once.may_skip()).await?;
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
                    return self.replay(call, &once.format, result, &attempt);
                }
                CallState::OtherScope { reason } | CallState::Refused { reason } => {
                    return Err(self.refuse(reason));
                }
                CallState::Retry { reason } => {
                    return Err(self.postpone(OnceError::new(reason)));
                }
                CallState::Unknown {
                    reason_not_to_repeat: Some(reason),
                    ..
                } if once.check_repeats => return Err(self.postpone(OnceError::new(reason))),
                CallState::Unknown {
                    attempt, reason, ..
                } => (attempt, reason),
            };
            // A check is safe to repeat, so the handler may be stopped during it.
            drop(running);
            if checked_attempt.is_some() {
                let reason = format!(
                    "another delivery has started a new attempt of {}",
                    label(&call.name, call.id.as_deref())
                );
                return Err(self.postpone(OnceError::new(reason)));
            }
            let Some(check) = &mut once.check else {
                // On its own, the source's text would suggest that the message can be discarded.
                let advice = RetryAdvice::Never;
                let reason = format!("{reason}. Until the call is resolved, {advice}");
                return Err(OnceError::new(reason).caused_by(advice));
            };
            match inside_call(check).await {
                Ok(value) => return self.store_result(call, &once.format, value).await,
                Err(error) if error.is_empty_search() && !once.check_repeats => {
                    checked_attempt = Some(attempt);
                }
                Err(error) => {
                    let label = label(&call.name, call.id.as_deref());
                    return Err(error.into_check_error(&label, once.check_repeats));
                }
            }
        }
    }

    /// Returns the result that an earlier run has stored. It never asks the check, which may send
    /// the call's own request, with an idempotency key that has expired.
    fn replay<T>(
        &self,
        call: &CallAttempt,
        format: &Format<T>,
        result: CallResult,
        attempt: &str,
    ) -> Result<T, OnceError> {
        tracing::info!(
            name = call.name,
            id = call.id,
            "a call was skipped, and its stored result was used"
        );
        (format.decode)(result).ok_or_else(|| {
            self.refuse(format!(
                "the result of {} is missing or cannot be decoded: give new fields a default, \
                 return `()` from once_json, or run `inboxctl calls done {attempt} --replace \
                 --result VALUE` (--result-json if the result is not a string) with under 128 KiB, \
                 and redrive the message",
                label(&call.name, call.id.as_deref())
            ))
        })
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
