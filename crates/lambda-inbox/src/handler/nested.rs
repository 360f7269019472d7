//! A part of a handler's work that may fail or be cancelled.

use super::bulk_error::BulkError;
use super::error::{HandlerError, NewType, ReplacedType, is_lost_statement};
use crate::error::BoxError;
use lambda_inbox_connect::{Pooler, sources};
use sqlx::PgConnection;
use sqlx::error::DatabaseError;
use std::any::Any;
use std::cell::Cell;
use std::error::Error;
use std::pin::pin;
use tokio::task_local;

task_local! {
    static CALLS: NestedCalls;
}

/// Runs `work` in a nested transaction. If it returns `Err`, its writes are undone, and the handler can go on.
///
/// ```
/// use lambda_inbox::{nested, sqlx::{self, PgConnection}};
///
/// async fn add_points(tx: &mut PgConnection, customer: i64) -> sqlx::Result<()> {
///     let insert = sqlx::query("INSERT INTO point VALUES ($1)").bind(customer);
///     match nested(tx, async |tx| insert.execute(tx).await).await {
///         Err(sqlx::Error::Database(error)) if error.is_foreign_key_violation() => Ok(()),
///         other => other.map(drop),
///     }
/// }
/// ```
///
/// If the closure uses `?`, name its error type: `async |tx| -> sqlx::Result<()> { .. }`.
///
/// `connection` is a handler's, or is in a transaction of sqlx's `begin()`. This takes four round trips besides those of `work`.
/// If any call fails or is cancelled, the message takes one more.
///
/// # Errors
/// The error of `work`, or that of the database. If `work` ignores an SQL error and returns `Ok`, that is an error too.
/// If `work` leaves a COPY unfinished, the message fails, even if the handler goes on.
///
/// # Cancellation
/// If a `timeout` or `select!` drops the future, the writes of `work` are undone, or all kept if `work` had already returned `Ok`.
/// No other write is affected. A statement that is running is not stopped, and the next one waits for it. If it then fails, that
/// next statement gets its error, unless it is in a `nested` too.
pub async fn nested<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
) -> Result<T, E>
where
    E: From<sqlx::Error> + 'static,
{
    let notes_lookups = CALLS.try_with(NestedCalls::begin).unwrap_or(false);
    let mut has_looked_up = false;
    let lookups = notes_lookups.then_some(&mut has_looked_up);
    let result = lambda_inbox_store::nested_noting_type_lookups(connection, work, lookups).await;
    // Outside of a handler there is nothing to note.
    let _ = CALLS.try_with(|calls| match &result {
        Ok(_) => calls.succeeded(),
        Err(error) => calls.failed(as_error(error), has_looked_up),
    });
    result
}

/// What has happened in one handler's calls of [`nested`].
#[derive(Default)]
pub(crate) struct NestedCalls {
    is_behind_plain_pooler: bool,
    /// How many calls have begun and not succeeded.
    unsuccessful: Cell<u32>,
    has_met_new_type: Cell<bool>,
    has_met_replaced_type: Cell<bool>,
}

impl NestedCalls {
    /// Runs a handler, and returns its result together with its calls.
    pub(crate) async fn track<T>(handler: impl Future<Output = T>, pooler: Pooler) -> (T, Self) {
        let calls = Self {
            is_behind_plain_pooler: pooler == Pooler::Plain,
            ..Self::default()
        };
        let mut scoped = pin!(CALLS.scope(calls, handler));
        let output = scoped.as_mut().await;
        (output, scoped.take_value().unwrap_or_default())
    }

    /// Whether a call has failed or was cancelled, so that it may have left a COPY unfinished.
    pub(crate) fn has_failed_or_cancelled(&self) -> bool {
        self.unsuccessful.get() > 0
    }

    /// Returns an error if the handler must run again, regardless of its result, because sqlx's cache of types has made a
    /// call fail. `is_used` is true if an earlier handler has used this session.
    pub(crate) fn reason_to_retry(&self, is_used: bool) -> Option<HandlerError> {
        if self.has_met_new_type.get() {
            return Some(NewType.into());
        }
        (is_used && self.has_met_replaced_type.get()).then(|| ReplacedType.into())
    }

    /// Returns whether the call must note sqlx's look-ups of types.
    fn begin(&self) -> bool {
        self.unsuccessful.set(self.unsuccessful.get() + 1);
        self.is_behind_plain_pooler
    }

    fn succeeded(&self) {
        self.unsuccessful
            .set(self.unsuccessful.get().saturating_sub(1));
    }

    fn failed(&self, error: Option<&(dyn Error + 'static)>, has_looked_up: bool) {
        // After 25P02, the error that has aborted the nested transaction is unknown.
        let sql_error =
            error.filter(|error| is_from_sqlx(*error) && !has_sqlstate(*error, &["25P02"]));
        if self.is_behind_plain_pooler && sql_error.map_or(has_looked_up, is_lost_statement) {
            self.has_met_new_type.set(true);
        }
        // A handler may expect the other codes of a replaced type, such as that of a missing function.
        if sql_error.is_some_and(|error| has_sqlstate(error, &["XX000", "42804"])) {
            self.has_met_replaced_type.set(true);
        }
    }
}

/// A wrapper such as `#[error(transparent)]` may hide the [`sqlx::Error`], but not the server's error within it.
fn is_from_sqlx(error: &(dyn Error + 'static)) -> bool {
    sources(error).any(|source| source.is::<sqlx::Error>() || source.is::<Box<dyn DatabaseError>>())
}

fn has_sqlstate(error: &(dyn Error + 'static), codes: &[&str]) -> bool {
    sources(error)
        .filter_map(|source| source.downcast_ref::<Box<dyn DatabaseError>>()?.code())
        .any(|code| codes.contains(&&*code))
}

/// We cannot look into other error types, because `E` need not be an `Error`.
fn as_error(error: &dyn Any) -> Option<&(dyn Error + 'static)> {
    match error {
        _ if let Some(error) = error.downcast_ref::<sqlx::Error>() => Some(error),
        _ if let Some(error) = error.downcast_ref::<HandlerError>() => Some(error.error()),
        _ if let Some(BulkError::Whole(error)) = error.downcast_ref() => Some(error.error()),
        _ if let Some(error) = error.downcast_ref::<BoxError>() => Some(&**error),
        _ => None,
    }
}
