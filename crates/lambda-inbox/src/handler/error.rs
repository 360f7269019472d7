//! Why a handler has failed, and what that says about trying again.

use crate::error::BoxError;
use lambda_inbox_connect::{chain, sources};
use sqlx::error::DatabaseError;
use sqlx::postgres::PgDatabaseError;
use std::borrow::Cow;
use std::error::Error;
use std::fmt;
use std::time::Duration;

/// Why a handler failed. Any error converts into one, so `?` works on all of them and means "try again". If trying
/// again is of no use, write `.map_err(HandlerError::permanent)?`, or let your error type say so with [`Permanent`].
///
/// Its text is logged. We never log a body, so do not quote one in it.
pub struct HandlerError {
    source: BoxError,
    advice: Option<Advice>,
}

impl HandlerError {
    /// Trying again is of no use: the message counts as poison. It is reported like any failure, and goes to the
    /// dead-letter queue after its receives are used up. To be done with the message, store the refusal and return `Ok`.
    pub fn permanent(error: impl Into<BoxError>) -> Self {
        Self {
            source: error.into(),
            advice: Some(Advice::Never),
        }
    }

    /// The same as converting with `?`: the message is reported, and SQS delivers it again.
    pub fn retry(error: impl Into<BoxError>) -> Self {
        Self {
            source: error.into(),
            advice: None,
        }
    }

    /// The message is reported, and SQS delivers it again after this time, eleven hours at most: for a remote service that
    /// is down or asks for patience. Each delivery counts, so the queue's `maxReceiveCount` must be high enough. On a FIFO
    /// queue the whole message group waits.
    ///
    /// Works if [`InboxBuilder::retry_pause_max`](crate::InboxBuilder::retry_pause_max) is set. If not, or if SQS cannot be
    /// reached, the message comes back after the queue's visibility timeout. Other sources than SQS ignore the pause.
    #[cfg(feature = "sqs")]
    pub fn retry_after(pause: Duration, error: impl Into<BoxError>) -> Self {
        Self {
            source: error.into(),
            advice: Some(Advice::After(pause)),
        }
    }

    /// Whether trying again is of no use: it was made by [`HandlerError::permanent`], or has [`Permanent`] among its
    /// sources.
    pub fn is_permanent(&self) -> bool {
        self.advice() == Some(Advice::Never)
    }

    /// When to try again, if the handler has said so.
    pub(crate) fn retry_delay(&self) -> Option<Duration> {
        match self.advice()? {
            Advice::Never | Advice::AtOnce => None,
            #[cfg(feature = "sqs")]
            Advice::After(pause) => Some(pause),
        }
    }

    fn advice(&self) -> Option<Advice> {
        let mut sources = sources(&*self.source);
        self.advice
            .or_else(|| sources.find_map(|error| error.downcast_ref::<Advice>().copied()))
    }

    /// The error itself, with its sources.
    pub fn error(&self) -> &(dyn Error + Send + Sync + 'static) {
        &*self.source
    }

    /// Whether a second run within the same invocation may succeed: after a serialisation failure, a deadlock, a
    /// message group that was in use, a savepoint that sqlx has lost (after a nested `begin()` that was cancelled), or [a problem of the
    /// session](Self::is_caused_by_session).
    pub(crate) fn is_transient(&self) -> bool {
        self.has_sqlstate(&["40001", "40P01", "3B001"])
            || self.advice() == Some(Advice::AtOnce)
            || self.is_caused_by_session()
    }

    /// Whether the session's prepared statements are the problem: it has one that it should not have, has lost one, or
    /// a migration has changed the result of one. A new session solves all three.
    pub(crate) fn is_caused_by_session(&self) -> bool {
        self.has_sqlstate(&["26000", "42P05"]) || self.answers().any(is_outdated_plan)
    }

    /// Whether the cause may be a type that a migration has replaced. sqlx remembers a type's OID for the life of its
    /// connection. If the old type is gone, the server reports an internal error, and otherwise a mismatch of types.
    pub(crate) fn may_be_caused_by_replaced_type(&self) -> bool {
        self.has_sqlstate(&["XX000", "42704", "42804", "42846", "42883"])
    }

    /// Whether it is a [`ReplacedType`].
    pub(crate) fn is_replaced_type_in_nested(&self) -> bool {
        self.source.is::<ReplacedType>()
    }

    /// Whether a query failed only because sqlx has looked a type up: see [`is_lost_statement`].
    pub(crate) fn is_caused_by_type_lookup(&self) -> bool {
        self.source.is::<NewType>() || is_lost_statement(&*self.source)
    }

    /// Whether an earlier error had aborted the transaction, and the handler went on.
    pub(crate) fn is_in_aborted_transaction(&self) -> bool {
        self.has_sqlstate(&["25P02"])
    }

    /// Whether a transaction was read-only. The inbox's session is, if the handler has ended the inbox's transaction.
    pub(crate) fn is_read_only(&self) -> bool {
        self.has_sqlstate(&["25006"])
    }

    /// Whether the handler tried to commit. The server's text says what to do.
    pub(crate) fn is_rejected_commit(&self) -> bool {
        let constraint = Some("only_the_inbox_commits");
        self.answers()
            .any(|answer| answer.constraint() == constraint)
    }

    fn has_sqlstate(&self, codes: &[&str]) -> bool {
        self.sqlstates().any(|code| codes.contains(&code.as_str()))
    }

    /// The server's codes in the error and its sources, outermost first.
    pub(crate) fn sqlstates(&self) -> impl Iterator<Item = String> {
        let codes = self.answers().filter_map(DatabaseError::code);
        codes.map(Cow::into_owned)
    }

    /// The server's errors among the sources. A wrapper such as `#[error(transparent)]` may hide the [`sqlx::Error`],
    /// but not its source.
    fn answers(&self) -> impl Iterator<Item = &dyn DatabaseError> {
        let answers = sources(&*self.source);
        answers.filter_map(|error| Some(&**error.downcast_ref::<Box<dyn DatabaseError>>()?))
    }
}

/// Marks a failure as permanent: trying again is of no use. Make it the source of your error's permanent cases. It is
/// found through `anyhow`, boxes and other errors around it.
///
/// ```
/// use lambda_inbox::{HandlerError, Permanent, sqlx};
///
/// #[derive(Debug, thiserror::Error)]
/// enum ChargeError {
///     #[error("there is no account {0}")]
///     NoAccount(i64, #[source] Permanent),
///     #[error("the database failed")]
///     Database(#[from] sqlx::Error),
/// }
///
/// assert!(HandlerError::from(ChargeError::NoAccount(7, Permanent)).is_permanent());
/// assert!(!HandlerError::from(ChargeError::Database(sqlx::Error::RowNotFound)).is_permanent());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permanent;

impl fmt::Display for Permanent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&Advice::Never, f)
    }
}

impl Error for Permanent {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&Advice::Never)
    }
}

/// Says when the message should be tried again: see [`HandlerError::retry_after`]. Make it the source of your error's
/// cases that need patience. Like [`Permanent`], it is found through other errors around it.
#[cfg(feature = "sqs")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RetryAfter(#[source] Advice);

#[cfg(feature = "sqs")]
impl RetryAfter {
    /// The message is delivered again after `pause`.
    pub fn new(pause: Duration) -> Self {
        Self(Advice::After(pause))
    }
}

/// The source of [`Permanent`] and `RetryAfter`. `anyhow` hides the outermost error's type, but never that of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Advice {
    #[error("trying again is of no use")]
    Never,
    #[error("to be tried again at once")]
    AtOnce,
    #[cfg(feature = "sqs")]
    #[error("to be tried again in {0:?}")]
    After(Duration),
}

/// The handler has gone on after [`is_lost_statement`].
#[derive(Debug, thiserror::Error)]
#[error("a query in nested() failed only because sqlx had to look a type up behind the pooler")]
pub(crate) struct NewType;

/// A `nested` call failed with an error that a replaced type causes, and the handler may have ignored it.
#[derive(Debug, thiserror::Error)]
#[error("a query in nested() failed, probably because a migration has replaced a type")]
pub(crate) struct ReplacedType;

/// Whether the server lacked the statement that sqlx had just prepared. Behind a plain pooler that happens once for each new
/// type: see `connection/types.rs` in the store. A handler's own EXECUTE fails with the same code, but in another function.
pub(super) fn is_lost_statement(error: &(dyn Error + 'static)) -> bool {
    let answers = sources(error).filter_map(|it| it.downcast_ref::<Box<dyn DatabaseError>>());
    answers
        .filter_map(|it| it.try_downcast_ref::<PgDatabaseError>())
        .any(|it| it.code() == "26000" && it.routine() == Some("exec_bind_message"))
}

/// Whether a migration changed a prepared statement's result. SQLSTATE 0A000 also means statements that can never work,
/// and the text is translated. But only one function of the server raises this error.
fn is_outdated_plan(answer: &dyn DatabaseError) -> bool {
    let answer = answer.try_downcast_ref::<PgDatabaseError>();
    answer.is_some_and(|answer| {
        answer.code() == "0A000" && answer.routine() == Some("RevalidateCachedQuery")
    })
}

// `HandlerError` is not an `Error` itself, because this conversion would then collide with `From<T> for T`.
impl<E: Into<BoxError>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        Self::retry(error)
    }
}

impl fmt::Display for HandlerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.source, f)
    }
}

impl fmt::Debug for HandlerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&chain(&*self.source))
    }
}

#[cfg(all(test, feature = "sqs"))]
mod tests {
    use super::*;
    use anyhow::Context;

    #[test]
    fn an_error_says_when_to_try_again_through_whatever_is_around_it() {
        #[derive(Debug, thiserror::Error)]
        #[error("the card service is down")]
        struct Down(#[source] RetryAfter);

        let minute = Duration::from_secs(60);
        let asked = || RetryAfter::new(minute);
        let wrapped = Err::<(), _>(Down(asked())).context("charging");
        for error in [
            HandlerError::retry_after(minute, "the card service is down"),
            Down(asked()).into(),
            wrapped.unwrap_err().into(),
            anyhow::Error::from(asked()).into(),
        ] {
            assert_eq!(error.retry_delay(), Some(minute), "{error:?}");
            assert!(!error.is_permanent(), "{error:?}");
        }
        assert_eq!(HandlerError::retry("down").retry_delay(), None);
        assert_eq!(HandlerError::permanent("down").retry_delay(), None);
    }
}
