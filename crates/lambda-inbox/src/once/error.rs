//! The error that a call reports to [`once`](super::once), and the one that `once` returns.

use crate::error::BoxError;
use std::fmt;

/// The error of a call or a check in [`once`](crate::once()).
///
/// Any error converts into it with `?`, and then means that the outcome is unknown. Only
/// [`not_done`](Self::not_done) allows the call to be repeated.
#[doc(alias = "NotDone")]
pub struct CallError {
    pub(super) is_not_done: bool,
    pub(super) source: BoxError,
}

impl CallError {
    /// Reports that the service has certainly not acted, as after HTTP status 429 or a search that
    /// found nothing. Do not use it for a reset, a timeout or a 5xx status, after which the service
    /// may have acted, because `once` does not inspect `reason`.
    pub fn not_done(reason: impl Into<BoxError>) -> Self {
        Self {
            is_not_done: true,
            source: reason.into(),
        }
    }

    /// Returns whether this error came from [`not_done`](Self::not_done). Use it to test how your
    /// code classifies a service's errors.
    ///
    /// ```
    /// # use lambda_inbox::CallError;
    /// assert!(CallError::not_done("status 429").is_not_done());
    /// assert!(!CallError::from("timed out").is_not_done());
    /// assert_eq!(CallError::from("timed out").to_string(), "timed out");
    /// ```
    pub fn is_not_done(&self) -> bool {
        self.is_not_done
    }

    pub(super) fn into_check_error(self, name: &str, id: &str) -> OnceError {
        OnceError::new(format!("the check of {} failed", label(name, id))).caused_by(self.source)
    }
}

// `CallError` does not implement `Error`, because this conversion would then conflict with
// `From<T> for T`.
impl<E: Into<BoxError>> From<E> for CallError {
    fn from(error: E) -> Self {
        Self {
            is_not_done: false,
            source: error.into(),
        }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)
    }
}

impl fmt::Debug for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallError")
            .field("is_not_done", &self.is_not_done)
            .field("source", &self.source)
            .finish()
    }
}

/// The reason why [`once`](crate::once()) has no result. Return it from the handler with `?`, so that
/// the message is retried, or fails permanently if an operator must resolve the call.
///
/// If the call or the check failed, their error is the source. A handler may catch the error of a
/// call that returned [`CallError::not_done`], and still commit. But if the service may have acted,
/// or if `once` has postponed the call for lack of time or of a connection, the message fails anyway.
#[derive(thiserror::Error)]
#[error("{message}")]
pub struct OnceError {
    message: String,
    source: Option<BoxError>,
    /// Whether the message may commit without the call, because the service has certainly not acted.
    pub(super) can_be_caught: bool,
}

impl OnceError {
    pub(super) fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            source: None,
            can_be_caught: false,
        }
    }

    pub(super) fn catchable(mut self) -> Self {
        self.can_be_caught = true;
        self
    }

    pub(super) fn caused_by(mut self, source: impl Into<BoxError>) -> Self {
        self.source = Some(source.into());
        self
    }
}

lambda_inbox_connect::debug_is_text!(OnceError);

/// Names a call in an error. An ID that is too long to be stored may be a whole body, so only its
/// start is shown.
pub(super) fn label(name: &str, id: &str) -> String {
    let id = if id.len() > 512 {
        &format!("{id:.32}...")
    } else {
        id
    };
    format!("the call {name:?} for {id:?}")
}
