//! What one run of a handler knows about its calls. Any error of `once` fails the message, even if
//! the handler catches it.

use crate::handler::{BulkError, HandlerError};
use std::collections::BTreeSet;

pub(super) const INSIDE_ONE_CALL: &str =
    "put a fallback, a retry loop or an optional call inside one call";

pub(super) const NOT_REACHED: &str =
    "this attempt has not reached an earlier call of its message: see `inboxctl calls`";

#[derive(Default)]
pub(super) struct Progress {
    /// Whether the run has reached all earlier calls of its message. It is `None` until
    /// `begin_call` has answered.
    pub(super) has_caught_up: Option<bool>,
    /// Whether a new call has timed out waiting for the run to reach the earlier ones.
    pub(super) has_skipped: bool,
    /// How many calls have begun and not ended.
    pub(super) open_count: usize,
    /// How many of those wait for the run to catch up.
    pub(super) waiting_count: usize,
    pub(super) names_without_id: BTreeSet<String>,
    /// The first reason why the message must fail permanently.
    pub(super) refusal: Option<String>,
    /// The first error of a call that is left for a later delivery. It overrides a permanent error,
    /// or the call would never be made.
    pub(super) postponed: Option<String>,
    /// The first error of any call.
    error: Option<String>,
    /// The first error of a call that is not independent.
    dependent_error: Option<String>,
}

impl Progress {
    pub(super) fn note_error(&mut self, reason: String, is_independent: bool) {
        if !is_independent {
            self.dependent_error.get_or_insert_with(|| reason.clone());
        }
        self.error.get_or_insert(reason);
    }

    /// Returns the earlier error that keeps a new call from starting, because the new call may be a
    /// fallback. An independent call ignores the errors of other independent calls.
    pub(super) fn obstacle(&self, may_skip: bool) -> Option<&String> {
        self.refusal.as_ref().or(match may_skip {
            true => self.dependent_error.as_ref(),
            false => self.error.as_ref(),
        })
    }

    /// Returns the handler's result, or the error of a call if the handler has ignored it.
    pub(super) fn restore_error(&self, result: Result<(), BulkError>) -> Result<(), BulkError> {
        let is_retried = matches!(&result, Err(BulkError::Whole(error)) if !error.is_permanent());
        if !is_retried && let Some(reason) = &self.postponed {
            return Err(BulkError::Whole(reason.clone().into()));
        }
        if let Some(reason) = &self.refusal {
            return Err(BulkError::Whole(HandlerError::permanent(reason.clone())));
        }
        result?;
        let reason = match &self.error {
            Some(reason) => reason,
            None if self.open_count > 0 => "a call has not ended",
            None => return Ok(()),
        };
        let ignored = "the handler continued without a call's result, so nothing was stored";
        let error = format!("{ignored}: {INSIDE_ONE_CALL}; {reason}");
        Err(BulkError::Whole(error.into()))
    }
}
