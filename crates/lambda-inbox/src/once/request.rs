//! A call with its options. Sending it logs a warning if its outcome becomes unknown.

use super::{CallError, Format};
use futures_util::future::BoxFuture;
use lambda_inbox_connect::other_connections::outside;
use lambda_inbox_store::Fingerprint;
use serde::Serialize;
use std::fmt;
use std::time::Duration;

const CHECK_AFTER_DEFAULT: Duration = Duration::from_secs(120);

pub(super) const DROPPED: &str = "the call was dropped before it had ended, as by try_join, \
    select!, a timeout or a panic: await concurrent calls with join_all, and put a timeout inside \
    the call";

const NOT_JSON: &str = "its request cannot be converted to JSON: use only strings or numbers as \
    the keys of a map";

const NOT_A_REQUEST: &str = "its request is a string, a number or a boolean, but must be a struct, \
    a map or a list: wrap the value, as in `&[value]`. If it is the call's ID, also pass it to \
    `.id(..)`";

tokio::task_local! {
    static INSIDE_CALL: ();
}

/// A call, or a check of whether it was made.
type Operation<'a, T> = BoxFuture<'a, Result<T, CallError>>;

/// A call that has not been made yet.
pub(super) struct Prepared<'a, T> {
    pub(super) name: String,
    pub(super) id: Option<String>,
    /// The hash of the request, or the reason why it is refused.
    pub(super) request: Result<Fingerprint, &'static str>,
    call: Operation<'a, T>,
    pub(super) format: Format<T>,
    pub(super) check: Option<Operation<'a, T>>,
    /// Whether the check sends the call's own request, instead of searching for it.
    pub(super) check_repeats: bool,
    pub(super) check_after: Duration,
    pub(super) is_shared: bool,
    pub(super) is_independent: bool,
}

impl<'a, T> Prepared<'a, T> {
    pub(super) fn new(
        name: &str,
        request: &(impl Serialize + ?Sized),
        call: Operation<'a, T>,
        format: Format<T>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            id: None,
            request: hash_of(request),
            call,
            format,
            check: None,
            check_repeats: false,
            check_after: CHECK_AFTER_DEFAULT,
            is_shared: false,
            is_independent: false,
        }
    }

    pub(super) fn check_by_searching(&mut self, search: Operation<'a, T>) {
        (self.check, self.check_repeats) = (Some(search), false);
    }

    pub(super) fn check_by_repeating(&mut self, call: Operation<'a, T>) {
        (self.check, self.check_repeats) = (Some(call), true);
    }

    /// A retry skips an outer call, and with it any call that is nested in it.
    pub(super) fn may_skip(&self) -> bool {
        self.is_independent || INSIDE_CALL.try_with(|()| ()).is_ok()
    }

    pub(super) async fn send(&mut self) -> Result<T, CallError> {
        let mut warning = WarnOnDrop {
            name: &self.name,
            id: self.id.as_deref(),
            has_check: self.check.is_some(),
            reason: Some(DROPPED),
        };
        // A retry skips the call, so it does not repeat a write through a pool.
        let result = outside(inside_call(&mut self.call)).await;
        let is_unknown = result.as_ref().is_err_and(|error| !error.is_not_done());
        warning.reason = is_unknown.then_some("the call failed");
        result
    }
}

/// Runs a call or its check.
pub(super) fn inside_call<F: Future>(operation: F) -> impl Future<Output = F::Output> {
    INSIDE_CALL.scope((), operation)
}

fn hash_of(request: &(impl Serialize + ?Sized)) -> Result<Fingerprint, &'static str> {
    // serde's error is not reported, because it may quote the request.
    let json = serde_json::to_string(request).or(Err(NOT_JSON))?;
    // A string or a number is probably meant as the call's ID.
    if !json.starts_with(['{', '[']) && json != "null" {
        return Err(NOT_A_REQUEST);
    }
    Ok(Fingerprint::of_body(&json))
}

impl<T> fmt::Debug for Prepared<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("name", &self.name)
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

struct WarnOnDrop<'a> {
    name: &'a str,
    id: Option<&'a str>,
    has_check: bool,
    /// Why the outcome is unknown, or `None` if it is known.
    reason: Option<&'static str>,
}

impl Drop for WarnOnDrop<'_> {
    fn drop(&mut self) {
        let next_step = match self.has_check {
            true => "a later delivery runs its check",
            false => "it needs a check or `inboxctl calls`",
        };
        if let Some(reason) = self.reason {
            tracing::warn!(
                name = self.name,
                id = self.id,
                reason,
                "the outcome of a call is unknown, so {next_step}"
            );
        }
    }
}
