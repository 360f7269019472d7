//! The SQL that runs for every message, and general helpers for running queries.

pub(crate) mod literal;
pub(crate) mod parts;
pub(crate) mod sets;
pub(crate) mod statements;
pub(crate) mod template;

use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, FromRow, PgConnection};
use std::time::Duration;

/// Settings that make `ORDER BY ... LIMIT` read an index in order and stop at the limit.
///
/// Planner statistics are missing after a restore, and do not reflect a new consumer or a sudden
/// backlog. The planner then expects few rows, and would read and sort all of them. JIT is disabled
/// too: if a query cannot avoid a sort, these settings inflate its estimated cost, which would
/// trigger JIT compilation.
pub(crate) const INDEX_ORDER_SETTINGS: &str =
    "SET LOCAL enable_sort = off; SET LOCAL enable_incremental_sort = off; SET LOCAL jit = off";

/// Runs statements as one simple query. This avoids a prepared statement, which a pooler would
/// leave in a session that other clients use.
pub(crate) async fn execute(connection: &mut PgConnection, sql: &str) -> sqlx::Result<()> {
    let query = sqlx::raw_sql(AssertSqlSafe(sql));
    query.execute(connection).await.map(drop)
}

/// Like [`execute`], but returns the first row as a tuple.
pub(crate) async fn fetch<T>(connection: &mut PgConnection, sql: &str) -> sqlx::Result<T>
where
    T: for<'r> FromRow<'r, PgRow>,
{
    let query = sqlx::raw_sql(AssertSqlSafe(sql));
    T::from_row(&query.fetch_one(connection).await?)
}

/// Evaluates an SQL condition on the server.
pub(crate) async fn is_true(connection: &mut PgConnection, condition: &str) -> sqlx::Result<bool> {
    let (is_true,) = fetch(connection, &format!("SELECT {condition}")).await?;
    Ok(is_true)
}

/// Returns whether a table exists. `table` is a qualified name, as `Schema::table` returns it.
pub(crate) async fn has_table(connection: &mut PgConnection, table: &str) -> sqlx::Result<bool> {
    is_true(connection, &format!("to_regclass('{table}') IS NOT NULL")).await
}

/// Converts a duration to the value of a timeout setting. The result is at least 1, because 0
/// disables the timeout in Postgres.
pub(crate) fn milliseconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis())
        .unwrap_or(i32::MAX)
        .max(1)
}
