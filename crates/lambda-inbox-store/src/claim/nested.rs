//! A nested transaction that may be cancelled at any point.
//!
//! If a future is dropped, only sqlx can still queue a statement: a roll-back to the savepoint that it names after its depth.
//! An earlier nested transaction may have left a savepoint of that name, and a roll-back to that one would undo other writes:
//! see [`depth`](crate::connection::depth). So we first make a spare savepoint of that name, at the point where our work
//! begins. Whichever of the two the roll-back finds, it undoes our work and nothing else.

use crate::connection::answer_to_something_else;
use crate::connection::types::TYPE_LOOKUPS;
use futures_util::FutureExt;
use sqlx::postgres::PgTransactionManager;
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row};
use sqlx_core::transaction::{TransactionManager, begin_ansi_transaction_sql};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::task::unconstrained;

/// Runs `work` in a nested transaction, which is undone if that returns `Err` or is cancelled. Four round trips.
///
/// # Errors
/// The error of `work`, or that of the database.
pub async fn nested<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
) -> Result<T, E>
where
    E: From<sqlx::Error>,
{
    nested_noting_type_lookups(connection, work, None).await
}

/// Like [`nested`], with no extra round trips. If `has_looked_up` is given, it is set to whether sqlx has looked up a type during
/// `work`. Behind a plain pooler that makes a query fail, and `E` may hide the error.
///
/// # Errors
/// The error of `work`, or that of the database.
pub async fn nested_noting_type_lookups<T, E>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, E>,
    has_looked_up: Option<&mut bool>,
) -> Result<T, E>
where
    E: From<sqlx::Error>,
{
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let name = format!("lambda_inbox_nested_{}", NEXT.fetch_add(1, Relaxed));
    let depth = PgTransactionManager::get_transaction_depth(connection);
    if depth == 0 {
        // sqlx would send BEGIN and COMMIT.
        let text = "nested needs a handler's connection, or a transaction of sqlx's begin()";
        return Err(sqlx::Error::InvalidArgument(text.into()).into());
    }
    let spare = begin_ansi_transaction_sql(depth);
    skip_old_answers(connection).await;
    let counts = has_looked_up.is_some();
    let savepoints = format!("SAVEPOINT {name}; {}", spare.as_str());
    let lookups_before =
        execute_and_count(connection, &savepoints, &format!("{name}_begun"), counts).await?;
    let mut open = Open {
        connection,
        has_begun: false,
    };
    // Not `connection.begin()`, which rolls back twice if it is cancelled. This rolls back once.
    PgTransactionManager::begin(open.connection, None).await?;
    open.has_begun = true;
    let result = match work(open.connection).await {
        Ok(value) => open.commit().await.map(|()| value).map_err(E::from),
        Err(error) => Err(error),
    };
    drop(open);
    skip_old_answers(connection).await;
    let release = format!("RELEASE {name}");
    let released = execute_and_count(connection, &release, &format!("{name}_ended"), counts).await;
    if let (Some(has_looked_up), Ok(lookups_after)) = (has_looked_up, &released) {
        *has_looked_up = *lookups_after > lookups_before;
    }
    result.and_then(|value| Ok(released.map(|_| value)?))
}

/// Runs `sql`, and proves that the answer belongs to it, which it does not after an unfinished COPY. Returns the result of
/// [`TYPE_LOOKUPS`] if `counts` is true, and otherwise 0.
async fn execute_and_count(
    connection: &mut PgConnection,
    sql: &str,
    mark: &str,
    counts: bool,
) -> sqlx::Result<i64> {
    let count = if counts { TYPE_LOOKUPS } else { "0::int8" };
    let query = sqlx::raw_sql(AssertSqlSafe(format!("{sql}; SELECT {count} AS {mark}")));
    let rows = query.fetch_all(connection).await?;
    let count = rows.first().and_then(|row| row.try_get(mark).ok());
    count.ok_or_else(answer_to_something_else)
}

/// Waits for statements that were cancelled. Their errors are not ours. If one has aborted the transaction, our next statement fails.
async fn skip_old_answers(connection: &mut PgConnection) {
    while let Err(sqlx::Error::Database(_)) = connection.flush().await {}
}

/// Rolls back if it is dropped between its begin and the end of its commit.
struct Open<'a> {
    connection: &'a mut PgConnection,
    has_begun: bool,
}

impl Open<'_> {
    async fn commit(&mut self) -> sqlx::Result<()> {
        PgTransactionManager::commit(self.connection).await?;
        self.has_begun = false;
        Ok(())
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        if self.has_begun {
            PgTransactionManager::start_rollback(self.connection);
        }
        // Sends the roll-back now. If a handler returns with one that is only queued, it has forgotten a commit, and fails.
        let _ = unconstrained(self.connection.flush()).now_or_never();
    }
}
