//! Refuses a handler that is one SQL statement, if it names a table of Citus.
//!
//! Citus would plan our claim too, and run each of its CTEs by itself. Version 13 fails at that, and the claim relies on the way
//! in which Postgres runs them. A statement on ordinary tables is planned by Postgres, so it may run.

use crate::connection::Connection;
use crate::error::{Stage, StoreError};
use sqlx::Row;
use tokio::time::{Instant, timeout_at};

pub(super) const HAS_CITUS: &str = "SELECT to_regclass('pg_dist_partition') IS NOT NULL";

impl Connection {
    /// Takes one round trip on Citus, and none elsewhere. We ask each time, because a table can be distributed while we run.
    pub(super) async fn refuse_citus_tables(
        &mut self,
        composed: &str,
        until: Instant,
    ) -> Result<(), StoreError> {
        if self.session.has_citus != Some(true) {
            return Ok(());
        }
        // PREPARE plans nothing, but it locks each table that the statement names, also behind a view.
        let sql = format!(
            "PREPARE lambda_inbox_tables (text, text, int8) AS {composed}; DEALLOCATE lambda_inbox_tables; \
             SELECT logicalrelid::text FROM pg_dist_partition JOIN pg_locks ON relation = logicalrelid \
             WHERE pid = pg_backend_pid() ORDER BY 1 LIMIT 1"
        );
        let failed = |error| StoreError::new(Stage::Statement, error);
        let rows = timeout_at(until, self.rows(sql)).await;
        let rows = rows.map_err(|_| StoreError::no_answer(Stage::Begin))?;
        match rows.map_err(failed)?.first() {
            Some(row) => Err(StoreError::citus_table(row.try_get(0).map_err(failed)?)),
            None => Ok(()),
        }
    }
}
