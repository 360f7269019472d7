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

const OLD_FORM: &str = "its request must be a struct, a map or a list: pass the request, and keep \
    the old ID as `.id(..)`, as in `once(tx, name, &request, call).id(id)`. docs/upgrading-older-releases.md says \
    when a call may drop it";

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
    pub(super) check_after: Duration,
    pub(super) is_shared: bool,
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
            check_after: CHECK_AFTER_DEFAULT,
            is_shared: false,
        }
    }

    pub(super) async fn send(&mut self) -> Result<T, CallError> {
        let mut warning = WarnOnDrop {
            name: &self.name,
            id: self.id.as_deref(),
            has_check: self.check.is_some(),
            reason: Some(DROPPED),
        };
        // A retry skips the call, so it does not repeat a write through a pool.
        let result = outside(&mut self.call).await;
        let is_unknown = result.as_ref().is_err_and(|error| !error.is_not_done());
        warning.reason = is_unknown.then_some("the call failed");
        result
    }
}

fn hash_of(request: &(impl Serialize + ?Sized)) -> Result<Fingerprint, &'static str> {
    // serde's error is not reported, because it may quote the request.
    let json = serde_json::to_string(request).or(Err(NOT_JSON))?;
    // A string or a number is probably the ID that 0.2.0 took here, whose records would be missed.
    if !json.starts_with(['{', '[']) && json != "null" {
        return Err(OLD_FORM);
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
