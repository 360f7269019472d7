//! Nested transactions, for the parts of a handler's work that may fail or be cancelled.

use super::bulk_error::BulkError;
use super::error::{
    HandlerError, StaleTypeError, TypeLookupError, has_sqlstate, is_lost_statement,
};
use crate::error::BoxError;
use lambda_inbox_connect::{Pooler, other_connections, sources};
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

/// Runs `work` in a nested transaction. If `work` returns `Err`, its writes are rolled back and the
/// handler can continue.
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
/// Each call takes four round trips in addition to those of `work`. If any call fails or is
/// cancelled, the inbox needs one extra round trip for that message.
///
/// # Outside of a handler
/// One function can serve a handler and other callers, such as an HTTP route. If `connection` has
/// no open transaction, as with `&mut *pool.acquire().await?`, `nested` begins one, and commits it
/// if `work` returns `Ok`. A caller's transaction is never committed. It must come from sqlx's
/// `begin()`, because `nested` fails after a plain BEGIN statement.
///
/// The new transaction has the session's default isolation level. To replace `begin_with`, start
/// `work` with `SET TRANSACTION ISOLATION LEVEL`, and give the inbox [the same
/// level](crate::InboxBuilder::isolation_level). Retry a serialization failure only in the other
/// callers, because in a handler every attempt would have the same snapshot.
///
/// In a handler, `nested` never begins a top-level transaction, because that would commit without
/// the message's key. So it fails on a connection from your own pool, except within
/// [`outside`](crate::outside). A task that the handler spawns also counts as outside of the
/// handler, and **its writes are repeated on every retry**.
///
/// # Errors
/// Returns the error of `work` or of the database. It is also an error if `work` ignores an SQL
/// error and returns `Ok`. If `work` leaves a COPY unfinished, the message fails even if the
/// handler continues.
///
/// # Cancellation
/// If a `timeout` or `select!` drops the future before `work` has returned `Ok`, its writes are
/// rolled back. If the future is dropped after that point, those writes are either all kept or all
/// rolled back. No other write is affected. A running statement is not stopped, so your next
/// statement waits for it. If the running statement then fails, your next statement returns that
/// error, unless it is also inside a `nested` call.
///
/// To limit how long a statement runs, send `SET LOCAL statement_timeout = '2s'` before it. The
/// timeout stays in effect for the rest of the message's transaction, unless the `nested` call that
/// set it is rolled back, so raise it afterwards if needed.
///
/// # Why not sqlx's `begin()`?
/// `connection.begin()` takes two round trips instead of four, but it has these pitfalls:
/// - **If its `commit()` is cancelled, sqlx 0.9.1 can undo all writes since an earlier nested
///   transaction that was rolled back or cancelled.** The inbox cannot detect this. If you then
///   return `Ok`, the message commits without those writes. In a bulk handler, all of its messages
///   commit without them.
/// - If you leave a COPY unfinished inside that transaction and ignore the errors, later queries
///   receive the wrong results, and the message can still commit.
/// - If you leave that transaction open, the message fails. If you drop it and run another
///   statement, its work is rolled back silently.
pub async fn nested<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
) -> Result<T, E>
where
    E: From<sqlx::Error> + 'static,
{
    if !other_connections::is_watched() && lambda_inbox_store::is_idle(connection).await? {
        return lambda_inbox_store::run_in_new_transaction(connection, work).await;
    }
    // `try_with` fails only outside of a handler.
    let must_track_lookups = CALLS.try_with(NestedCalls::begin).unwrap_or(false);
    let mut has_looked_up_type = false;
    let lookups = must_track_lookups.then_some(&mut has_looked_up_type);
    let result = lambda_inbox_store::nested_noting_type_lookups(connection, work, lookups).await;
    let _ = CALLS.try_with(|calls| match &result {
        Ok(_) => calls.record_success(),
        Err(error) => calls.record_failure(as_error(error), has_looked_up_type),
    });
    result
}

/// Tracks one handler's calls to [`nested`]. A handler may ignore their errors, so the inbox needs
/// its own record of the failures that make the handler's result unreliable.
#[derive(Default)]
pub(crate) struct NestedCalls {
    /// Whether the connection goes through a pooler that does not track prepared statements.
    is_behind_plain_pooler: bool,
    /// The number of calls that have begun and not succeeded, which includes cancelled calls.
    unsuccessful_count: Cell<u32>,
    /// Whether a call failed because sqlx had to look up a type. This happens only behind a pooler
    /// that does not track prepared statements.
    had_type_lookup_error: Cell<bool>,
    /// Whether a call failed with an error that suggests that a migration has replaced a type.
    had_stale_type_error: Cell<bool>,
}

impl NestedCalls {
    /// Runs a handler, and returns its result together with the summary of its calls.
    pub(crate) async fn track<T>(handler: impl Future<Output = T>, pooler: Pooler) -> (T, Self) {
        let calls = Self {
            is_behind_plain_pooler: pooler == Pooler::Plain,
            ..Self::default()
        };
        let mut scoped = pin!(CALLS.scope(calls, handler));
        let output = scoped.as_mut().await;
        (output, scoped.take_value().unwrap_or_default())
    }

    /// Returns whether a call failed or was cancelled, and so may have left a COPY unfinished.
    pub(crate) fn has_failed_or_cancelled(&self) -> bool {
        self.unsuccessful_count.get() > 0
    }

    /// Returns an error if the handler must run again regardless of its result, because a type was
    /// missing from sqlx's cache or was outdated there, which made a call fail. A cached type can
    /// only be outdated if an earlier handler has used the session (`is_reused_session`).
    pub(crate) fn reason_to_retry(&self, is_reused_session: bool) -> Option<HandlerError> {
        if self.had_type_lookup_error.get() {
            return Some(TypeLookupError.into());
        }
        (is_reused_session && self.had_stale_type_error.get()).then(|| StaleTypeError.into())
    }

    /// Records the start of a call, and returns whether the call must track sqlx's type lookups.
    fn begin(&self) -> bool {
        self.unsuccessful_count
            .set(self.unsuccessful_count.get() + 1);
        self.is_behind_plain_pooler
    }

    fn record_success(&self) {
        self.unsuccessful_count
            .set(self.unsuccessful_count.get().saturating_sub(1));
    }

    /// Records whether sqlx's type cache caused a call to fail. If `error` does not reveal the
    /// original SQL error, any type lookup during the call is assumed to be the cause.
    fn record_failure(&self, error: Option<&(dyn Error + 'static)>, has_looked_up_type: bool) {
        // SQLSTATE 25P02 only says that an earlier, unknown error aborted the transaction.
        let sql_error =
            error.filter(|error| is_from_sqlx(*error) && !has_sqlstate(*error, &["25P02"]));
        if self.is_behind_plain_pooler && sql_error.map_or(has_looked_up_type, is_lost_statement) {
            self.had_type_lookup_error.set(true);
        }
        // A replaced type causes an internal error (XX000) or a type mismatch (42804). It can cause
        // other SQLSTATEs too, such as "undefined function". They are not checked here, because a
        // handler may expect those errors.
        if sql_error.is_some_and(|error| has_sqlstate(error, &["XX000", "42804"])) {
            self.had_stale_type_error.set(true);
        }
    }
}

/// Returns whether the error originates from sqlx. A wrapper such as `#[error(transparent)]` may
/// hide the [`sqlx::Error`], but not the server's error within it.
fn is_from_sqlx(error: &(dyn Error + 'static)) -> bool {
    sources(error).any(|source| source.is::<sqlx::Error>() || source.is::<Box<dyn DatabaseError>>())
}

/// Returns the error as a `dyn Error` if it has one of the known types. Other types cannot be
/// inspected, because the `E` of [`nested`] does not have to implement `Error`.
fn as_error(error: &dyn Any) -> Option<&(dyn Error + 'static)> {
    if let Some(error) = error.downcast_ref::<sqlx::Error>() {
        Some(error)
    } else if let Some(error) = error.downcast_ref::<HandlerError>() {
        Some(error.error())
    } else if let Some(BulkError::Whole(error)) = error.downcast_ref() {
        Some(error.error())
    } else if let Some(error) = error.downcast_ref::<BoxError>() {
        Some(&**error)
    } else {
        None
    }
}
