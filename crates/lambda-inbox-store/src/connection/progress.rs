//! Runs several statements in one query, and reports how far the server got.

use super::Connection;
use futures_util::TryStreamExt;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Column, Either, Row};

impl Connection {
    /// Runs several statements as one simple query, and counts how many complete. The first
    /// statement must return a row with a column named `first_column`.
    ///
    /// The column identifies the response. A handler can leave a response unread, for example by
    /// dropping a COPY, and sqlx then returns that stale response instead of ours. Statements in a
    /// stale response are not counted, so they cannot be mistaken for a successful COMMIT. The
    /// connection is unusable after a stale response.
    pub(crate) async fn query_with_progress(
        &mut self,
        sql: String,
        first_column: &str,
    ) -> QueryProgress {
        let mut completed = 0;
        let mut is_ours = false;
        let mut current_rows = Vec::new();
        let mut last_rows = Vec::new();
        let mut response = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_many(&mut self.session.pg);
        let result = loop {
            match response.try_next().await {
                // A statement has completed.
                Ok(Some(Either::Left(_))) => {
                    if is_ours {
                        completed += 1;
                    }
                    last_rows = std::mem::take(&mut current_rows);
                }
                Ok(Some(Either::Right(row))) => {
                    is_ours |= has_column(&row, first_column);
                    current_rows.push(row);
                }
                Ok(None) if is_ours => break Ok(last_rows),
                Ok(None) => break Err(out_of_sync_error()),
                Err(error) => break Err(error),
            }
        };
        QueryProgress { completed, result }
    }
}

/// The result of [`Connection::query_with_progress`].
pub(crate) struct QueryProgress {
    /// How many statements the server completed, even if a later one failed.
    pub(crate) completed: usize,
    /// The rows of the last statement, if all statements completed.
    pub(crate) result: sqlx::Result<Vec<PgRow>>,
}

/// Returns the error for a response that belongs to an earlier query.
pub(crate) fn out_of_sync_error() -> sqlx::Error {
    sqlx::Error::Protocol("received the response to an earlier query".into())
}

/// Returns whether `row` has a column called `name`, to tell which query the row came from.
pub(crate) fn has_column(row: &PgRow, name: &str) -> bool {
    row.columns().iter().any(|column| column.name() == name)
}
