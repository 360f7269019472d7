//! A nested transaction that can be cancelled at any point.
//!
//! When a future is dropped, the only possible clean-up is the ROLLBACK TO SAVEPOINT that sqlx
//! queues. sqlx derives the savepoint's name from the nesting depth alone. An earlier nested
//! transaction may have left a savepoint with that name, and rolling back to it would undo other
//! writes (see [`depth`](crate::connection::depth)).
//!
//! So before sqlx creates its savepoint, this module creates a spare one with the same name.
//! Whichever of the two the rollback finds, it undoes only the nested work.
//!
//! That costs two round trips. Renaming savepoints in a proxy would triple every message's system
//! calls, and a query afterwards cannot tell whether a transaction has lost writes.

use crate::connection::out_of_sync_error;
use crate::connection::types::TYPE_LOOKUP_COUNT_SQL;
use futures_util::FutureExt;
use sqlx::postgres::PgTransactionManager;
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row};
use sqlx_core::transaction::{TransactionManager, begin_ansi_transaction_sql};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::task::unconstrained;

/// Runs `work` in a nested transaction, which is rolled back if `work` returns `Err` or is
/// cancelled. This takes four round trips.
///
/// # Errors
/// The error of `work`, or a database error.
pub async fn nested<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
) -> Result<T, E>
where
    E: From<sqlx::Error>,
{
    nested_noting_type_lookups(connection, work, None).await
}

/// Returns whether `connection` is outside any transaction, which [`run_in_new_transaction`] requires.
///
/// # Errors
/// A database error, for example if the connection is in an aborted transaction.
pub async fn is_idle(connection: &mut PgConnection) -> sqlx::Result<bool> {
    Ok(!connection.is_in_transaction() && !has_open_transaction(connection).await?)
}

/// Runs `work` in a new transaction, and commits it if `work` returns `Ok`. `connection` must be
/// [idle](is_idle). Never use this in a handler, whose writes would then commit without the
/// message's key.
///
/// # Errors
/// The error of `work`, or a database error.
pub async fn run_in_new_transaction<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
) -> Result<T, E>
where
    E: From<sqlx::Error>,
{
    let mut guard = RollbackGuard::begin(connection).await?;
    let result = match work(guard.connection).await {
        Ok(value) => guard
            .commit_top_level()
            .await
            .map(|()| value)
            .map_err(E::from),
        Err(error) => Err(error),
    };
    drop(guard);
    // More levels remain only if `work` has leaked a nested transaction.
    while connection.is_in_transaction() {
        PgTransactionManager::start_rollback(connection);
    }
    drain_cancelled_statements(connection).await;
    result
}

/// Like [`nested`], but also sets `has_looked_up` to whether sqlx looked up a type during `work`,
/// without extra round trips. Behind a pooler that does not track prepared statements, such a
/// lookup makes the query fail. The caller needs this flag to recognize that failure, because `E`
/// may hide the original error.
///
/// # Errors
/// The error of `work`, or a database error.
pub async fn nested_noting_type_lookups<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
    has_looked_up: Option<&mut bool>,
) -> Result<T, E>
where
    E: From<sqlx::Error>,
{
    let name = unique_name();
    let depth = PgTransactionManager::get_transaction_depth(connection);
    if depth == 0 {
        // At depth 0, sqlx would send BEGIN and COMMIT instead of using a savepoint.
        let message = "nested cannot use this connection: in a handler, pass the handler's \
            connection, and elsewhere, use sqlx's begin() instead of a BEGIN statement";
        return Err(sqlx::Error::InvalidArgument(message.into()).into());
    }
    let spare_savepoint = begin_ansi_transaction_sql(depth);
    drain_cancelled_statements(connection).await;
    let count_lookups = has_looked_up.is_some();
    let savepoints = format!("SAVEPOINT {name}; {}", spare_savepoint.as_str());
    let lookups_before = execute_and_count(
        connection,
        &savepoints,
        &format!("{name}_begun"),
        count_lookups,
    )
    .await?;
    let mut guard = RollbackGuard::begin(connection).await?;
    let result = match work(guard.connection).await {
        Ok(value) => guard.commit().await.map(|()| value).map_err(E::from),
        Err(error) => Err(error),
    };
    drop(guard);
    drain_cancelled_statements(connection).await;
    let release = format!("RELEASE {name}");
    let released = execute_and_count(
        connection,
        &release,
        &format!("{name}_ended"),
        count_lookups,
    )
    .await;
    if let (Some(has_looked_up), Ok(lookups_after)) = (has_looked_up, &released) {
        *has_looked_up = *lookups_after > lookups_before;
    }
    let value = result?;
    released?;
    Ok(value)
}

/// Runs `sql`. If `count_lookups` is true, returns a counter that grows whenever sqlx looks up a
/// type ([`TYPE_LOOKUP_COUNT_SQL`]). Otherwise, returns 0.
///
/// The result column gets the unique name `column`, so that this function fails if it receives
/// another query's response. That happens after an unfinished COPY.
async fn execute_and_count(
    connection: &mut PgConnection,
    sql: &str,
    column: &str,
    count_lookups: bool,
) -> sqlx::Result<i64> {
    let count = if count_lookups {
        TYPE_LOOKUP_COUNT_SQL
    } else {
        "0::int8"
    };
    let query = sqlx::raw_sql(AssertSqlSafe(format!("{sql}; SELECT {count} AS {column}")));
    let rows = query.fetch_all(connection).await?;
    let count = rows.first().and_then(|row| row.try_get(column).ok());
    count.ok_or_else(out_of_sync_error)
}

/// Asks the server whether a transaction is open, because sqlx does not count a BEGIN that was sent
/// as a query. Fails if an error has aborted the transaction.
async fn has_open_transaction(connection: &mut PgConnection) -> sqlx::Result<bool> {
    drain_cancelled_statements(connection).await;
    // The two times are equal only in a transaction's first statement.
    let column = unique_name();
    let sql = format!("SELECT transaction_timestamp() <> statement_timestamp() AS {column}");
    let rows = sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await?;
    let is_open = rows.first().and_then(|row| row.try_get(&*column).ok());
    is_open.ok_or_else(out_of_sync_error)
}

/// Returns a name for a savepoint or a column that no other call in this process uses.
fn unique_name() -> String {
    static NEXT_ID: AtomicU64 = AtomicU64::new(1);
    format!("lambda_inbox_nested_{}", NEXT_ID.fetch_add(1, Relaxed))
}

/// Reads the pending responses to cancelled statements and ignores their errors. If one of them
/// aborted the transaction, the next statement fails anyway.
async fn drain_cancelled_statements(connection: &mut PgConnection) {
    while let Err(sqlx::Error::Database(_)) = connection.flush().await {}
}

/// Rolls its transaction back if dropped before the commit has completed.
struct RollbackGuard<'a> {
    connection: &'a mut PgConnection,
    is_open: bool,
}

impl<'a> RollbackGuard<'a> {
    async fn begin(connection: &'a mut PgConnection) -> sqlx::Result<Self> {
        let mut guard = Self {
            connection,
            is_open: false,
        };
        // Avoid `connection.begin()`, which rolls back twice if it is cancelled. This call rolls
        // back only once.
        PgTransactionManager::begin(guard.connection, None).await?;
        guard.is_open = true;
        Ok(guard)
    }

    /// Commits a transaction that is not nested. It is checked first, because the COMMIT of an
    /// aborted transaction rolls back without an error.
    async fn commit_top_level(&mut self) -> sqlx::Result<()> {
        let is_open = has_open_transaction(self.connection).await?;
        if !is_open || PgTransactionManager::get_transaction_depth(self.connection) != 1 {
            let message = "the closure passed to nested() committed or rolled back the \
                transaction, or left an inner transaction open";
            return Err(sqlx::Error::InvalidArgument(message.into()));
        }
        self.commit().await
    }

    async fn commit(&mut self) -> sqlx::Result<()> {
        PgTransactionManager::commit(self.connection).await?;
        self.is_open = false;
        Ok(())
    }
}

impl Drop for RollbackGuard<'_> {
    fn drop(&mut self) {
        if self.is_open {
            PgTransactionManager::start_rollback(self.connection);
        }
        // Send the rollback now. If it were still queued when the handler returns, the inbox would
        // assume that the handler forgot to commit, and would fail the message.
        let _ = unconstrained(self.connection.flush()).now_or_never();
    }
}
