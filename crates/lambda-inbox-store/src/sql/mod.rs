//! The SQL that we run for each message, and how we send any other.

pub(crate) mod literal;
pub(crate) mod parts;
pub(crate) mod sets;
pub(crate) mod statements;
pub(crate) mod template;

use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, FromRow, PgConnection};
use std::time::Duration;

/// Runs statements as one simple query. Behind a pooler a prepared statement would stay in somebody else's session.
pub(crate) async fn execute(connection: &mut PgConnection, sql: &str) -> sqlx::Result<()> {
    let query = sqlx::raw_sql(AssertSqlSafe(sql));
    query.execute(connection).await.map(drop)
}

/// Like [`execute`], and returns the first row as a tuple.
pub(crate) async fn fetch<T>(connection: &mut PgConnection, sql: &str) -> sqlx::Result<T>
where
    T: for<'r> FromRow<'r, PgRow>,
{
    let query = sqlx::raw_sql(AssertSqlSafe(sql));
    T::from_row(&query.fetch_one(connection).await?)
}

/// Asks the server whether a condition is true.
pub(crate) async fn holds(connection: &mut PgConnection, condition: &str) -> sqlx::Result<bool> {
    let (holds,) = fetch(connection, &format!("SELECT {condition}")).await?;
    Ok(holds)
}

/// Whether a table of this quoted name exists.
pub(crate) async fn has_table(connection: &mut PgConnection, table: &str) -> sqlx::Result<bool> {
    holds(connection, &format!("to_regclass('{table}') IS NOT NULL")).await
}

/// At least one, because zero means "no limit" to Postgres.
pub(crate) fn milliseconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis())
        .unwrap_or(i32::MAX)
        .max(1)
}
