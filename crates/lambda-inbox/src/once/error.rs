//! The error that a call reports to [`once`](super::once), and the one that `once` returns.

use crate::error::BoxError;
use lambda_inbox_connect::sources;
use std::error::Error;
use std::{fmt, io};

const LOST: &str = "not_done was given an error after which the service may have acted: use it \
    only if the call could not connect or was refused, or if the check found nothing";

/// The types and variants with which reqwest and the AWS SDK report a lost response or a 5xx status,
/// as `Debug` prints them. A downcast would link these crates into every function.
const LOST_VARIANTS: [&str; 11] = [
    "reqwest::Error { kind: Request",
    "reqwest::Error { kind: Body",
    "reqwest::Error { kind: Decode",
    "reqwest::Error { kind: Redirect",
    "reqwest::Error { kind: Status(5",
    "TimeoutError(TimeoutError",
    "ResponseError(ResponseError",
    "ConnectorError { kind: Timeout",
    "Response { status: StatusCode(5",
    // anyhow hides the type of its outermost error, so only these remain of reqwest's.
    "TimedOut",
    "HTTP status server error",
];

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
    /// found nothing.
    ///
    /// If `reason` is a broken connection, a timeout or a 5xx status from `std::io`, tokio, hyper,
    /// reqwest or the AWS SDK, the outcome stays unknown, because the service may have acted. Pass
    /// the error itself, because neither its text nor another client's errors are recognized.
    ///
    /// In a check, a failure to connect also leaves the outcome unknown, because it says nothing
    /// about the earlier attempt.
    pub fn not_done(reason: impl Into<BoxError>) -> Self {
        let source = reason.into();
        // A failure to connect can have a timeout or a reset as its cause.
        if sources(&*source).any(is_lost_response) && !sources(&*source).any(is_connect_failure) {
            return OnceError::new(LOST).caused_by(source).into();
        }
        Self {
            is_not_done: true,
            source,
        }
    }

    /// Returns whether this error allows the call to be repeated. Use it to test how your code
    /// classifies a service's errors.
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

    /// Returns whether this error of a check shows that the earlier attempt was not done.
    pub(super) fn is_empty_search(&self) -> bool {
        self.is_not_done && !sources(&*self.source).any(is_unreachable)
    }

    pub(super) fn into_check_error(self, label: &str, has_repeated: bool) -> OnceError {
        let problem = match self.is_not_done {
            true if has_repeated => {
                "repeated the request, and the service refused it or could not be reached, so the \
                 outcome stays unknown until the next check"
            }
            true => {
                "could not connect, so the outcome stays unknown until the next check. If the \
                 search worked and found nothing, pass not_done a message instead of the error"
            }
            false => "failed",
        };
        OnceError::new(format!("the check of {label} {problem}")).caused_by(self.source)
    }
}

fn is_connect_failure(error: &(dyn Error + 'static)) -> bool {
    let error = error.downcast_ref();
    error.is_some_and(hyper_util::client::legacy::Error::is_connect)
}

fn is_unreachable(error: &(dyn Error + 'static)) -> bool {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
    let kind = error.downcast_ref().map(io::Error::kind);
    is_connect_failure(error)
        || matches!(
            kind,
            Some(ConnectionRefused | HostUnreachable | NetworkUnreachable)
        )
}

fn is_lost_response(error: &(dyn Error + 'static)) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof};
    let debug = format!("{error:?}");
    matches!(
        error.downcast_ref().map(io::Error::kind),
        Some(BrokenPipe | ConnectionAborted | ConnectionReset | TimedOut | UnexpectedEof)
    ) || error.is::<tokio::time::error::Elapsed>()
        || error.is::<hyper::Error>()
        || LOST_VARIANTS.iter().any(|variant| debug.contains(variant))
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
/// If the call or the check failed, their error is the source. The message fails even if the
/// handler ignores this error.
#[derive(thiserror::Error)]
#[error("{message}")]
pub struct OnceError {
    message: String,
    source: Option<BoxError>,
}

impl OnceError {
    pub(super) fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            source: None,
        }
    }

    pub(super) fn caused_by(mut self, source: impl Into<BoxError>) -> Self {
        self.source = Some(source.into());
        self
    }
}

lambda_inbox_connect::debug_is_text!(OnceError);

/// Names a call in an error. An ID that is too long to be stored may be a whole body, so only its
/// start is shown.
pub(super) fn label(name: &str, id: Option<&str>) -> String {
    match id {
        None => format!("the call {name:?}"),
        Some(id) if id.len() > 512 => label(name, Some(&format!("{id:.32}..."))),
        Some(id) => format!("the call {name:?} for {id:?}"),
    }
}
