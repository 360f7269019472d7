//! A part of a handler's work that may fail or be cancelled.

use super::bulk::BulkError;
use super::error::{HandlerError, NewType, is_lost_statement};
use crate::error::BoxError;
use sqlx::PgConnection;
use std::any::Any;
use std::cell::Cell;
use std::error::Error;
use tokio::task_local;

task_local! {
    static HAS_MET_NEW_TYPE: Cell<bool>;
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
///
/// # Errors
/// The error of `work`, or that of the database. If `work` ignores an SQL error and returns `Ok`, that is an error too.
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
    let result = lambda_inbox_store::nested(connection, work).await;
    if result.as_ref().is_err_and(|error| is_of_a_new_type(error)) {
        let _ = HAS_MET_NEW_TYPE.try_with(|it| it.set(true));
    }
    result
}

/// Runs a handler behind a plain pooler. If a `nested` has failed for a new type, the handler must run again, whatever it has
/// made of that error.
pub(crate) async fn again_after_a_new_type(
    handler: impl Future<Output = Result<(), BulkError>>,
) -> Result<(), BulkError> {
    let watched = async {
        let result = handler.await;
        match HAS_MET_NEW_TYPE.with(Cell::get) {
            true => Err(NewType.into()),
            false => result,
        }
    };
    HAS_MET_NEW_TYPE.scope(Cell::new(false), watched).await
}

/// We cannot look into other error types, because `E` need not be an `Error`.
fn is_of_a_new_type(error: &dyn Any) -> bool {
    let error: &(dyn Error + 'static) = match error {
        _ if let Some(error) = error.downcast_ref::<sqlx::Error>() => error,
        _ if let Some(error) = error.downcast_ref::<HandlerError>() => error.error(),
        _ if let Some(BulkError::Whole(error)) = error.downcast_ref() => error.error(),
        _ if let Some(error) = error.downcast_ref::<BoxError>() => &**error,
        _ => return false,
    };
    is_lost_statement(error)
}
