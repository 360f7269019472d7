//! Rejects an SQL-statement handler that uses a Citus table.
//!
//! The handler's SQL and the claim form one statement, which relies on how Postgres runs CTEs. If
//! that statement used a Citus table, Citus would plan all of it and run each CTE separately, which
//! fails on Citus 13. Ordinary tables in a Citus database are allowed, because Postgres still plans
//! the statement.

use crate::connection::Connection;
use crate::error::{Stage, StoreError};
use sqlx::Row;
use tokio::time::{Instant, timeout_at};

/// A query that checks whether Citus is installed.
pub(super) const HAS_CITUS_SQL: &str = "SELECT to_regclass('pg_dist_partition') IS NOT NULL";

impl Connection {
    /// Fails if `composed_sql`, which combines the claim and the handler's SQL, uses a Citus table.
    /// This takes one round trip on Citus and none elsewhere. The result is not cached, because a
    /// table can be distributed at any time.
    pub(super) async fn reject_citus_tables(
        &mut self,
        composed_sql: &str,
        until: Instant,
    ) -> Result<(), StoreError> {
        if self.session.has_citus != Some(true) {
            return Ok(());
        }
        // PREPARE does not plan the statement, but it locks every table that the statement uses,
        // even through a view. So `pg_locks` shows whether any of them is a Citus table.
        let sql = format!(
            "PREPARE lambda_inbox_tables (text, text, int8) AS {composed_sql}; \
             DEALLOCATE lambda_inbox_tables; \
             SELECT logicalrelid::text FROM pg_dist_partition \
             JOIN pg_locks ON relation = logicalrelid \
             WHERE pid = pg_backend_pid() ORDER BY 1 LIMIT 1"
        );
        let to_store_error = |error| StoreError::new(Stage::Statement, error);
        let rows = timeout_at(until, self.simple_query(sql)).await;
        let rows = rows.map_err(|_| StoreError::no_response(Stage::Begin))?;
        match rows.map_err(to_store_error)?.first() {
            Some(row) => Err(StoreError::citus_table(
                row.try_get(0).map_err(to_store_error)?,
            )),
            None => Ok(()),
        }
    }
}
