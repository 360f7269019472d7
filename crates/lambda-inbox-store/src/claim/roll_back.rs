//! Rolls a transaction back and waits for the server to confirm it.
//!
//! Dropping an sqlx transaction is not enough, because that only queues the ROLLBACK. The
//! transaction would keep its locks for as long as the execution environment is frozen.

use super::begin::{Limits, Transaction};
use super::{Claim, Failure};
use crate::connection::{Connection, has_column, out_of_sync_error};
use crate::error::{ErrorKind, StoreError};
use crate::schema::Profile;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long `Claim::roll_back` may take. The limit is short because the rest of the batch waits for
/// it.
const ROLLBACK_TIMEOUT: Duration = Duration::from_millis(300);

/// The column name of the test query that follows the ROLLBACK. It identifies that query's
/// response.
const ROLLED_BACK_COLUMN: &str = "lambda_inbox_rolled_back";

impl Claim {
    /// Rolls back in two round trips, and returns the connection if it is still usable. Otherwise
    /// the connection is closed, and the server rolls back.
    ///
    /// A slow response usually means that the server is still running a statement that the handler
    /// abandoned. So this gives up early and closes the connection, which stops that statement.
    ///
    /// Cancel safe: dropping the future closes the connection.
    pub async fn roll_back(mut self, until: Instant) -> Option<Connection> {
        let until = until.min(Instant::now() + ROLLBACK_TIMEOUT);
        let result = timeout_at(until, self.connection.roll_back_and_check_sync()).await;
        result.ok()?.ok()?;
        self.connection.into_reusable()
    }
}

impl Transaction {
    /// Rolls back after a failed claim, or closes the connection if `error` is a connection error.
    pub(super) async fn into_failure(self, error: StoreError, limits: &Limits) -> Box<Failure> {
        let connection = match error.kind() {
            ErrorKind::Connection => None,
            ErrorKind::Busy | ErrorKind::Conflict | ErrorKind::Setup | ErrorKind::Refused => {
                self.connection.roll_back(limits.until).await
            }
        };
        Box::new(Failure { error, connection })
    }
}

impl Connection {
    /// Rolls back a transaction that no handler has used. Returns `None` if that fails.
    pub(crate) async fn roll_back(mut self, until: Instant) -> Option<Self> {
        let result = timeout_at(until, self.send_roll_back()).await;
        result.ok()?.ok()?;
        Some(self)
    }

    /// Rolls back, and then checks that no response is left unread. If a handler dropped a COPY,
    /// sqlx mistakes the COPY's response for that of the next query. To detect that, this sends a
    /// test query and checks that it gets the matching response.
    async fn roll_back_and_check_sync(&mut self) -> Result<(), sqlx::Error> {
        match self.send_roll_back().await {
            // This error belongs to a statement that the handler sent but did not wait for.
            Err(sqlx::Error::Database(_)) => self.send_roll_back().await?,
            result => result?,
        }
        let rows = self
            .simple_query(format!("SELECT 1 AS {ROLLED_BACK_COLUMN}"))
            .await?;
        let is_in_sync = rows
            .first()
            .is_some_and(|row| has_column(row, ROLLED_BACK_COLUMN));
        if is_in_sync {
            Ok(())
        } else {
            Err(out_of_sync_error())
        }
    }

    async fn send_roll_back(&mut self) -> Result<(), sqlx::Error> {
        self.simple_query(self.roll_back_sql().to_owned())
            .await
            .map(drop)
    }

    /// Returns the SQL that rolls back. On a direct connection it also makes the session writable
    /// again, and releases its advisory locks. Locks that the previous message's handler left are
    /// normally released by the claim, but a single-message claim skips that step if it inserts no
    /// key, as for a duplicate.
    pub(super) fn roll_back_sql(&self) -> &'static str {
        match self.table().profile {
            Profile::Direct => {
                "ROLLBACK; RESET default_transaction_read_only; SELECT pg_advisory_unlock_all()"
            }
            Profile::Pooled => "ROLLBACK",
        }
    }
}
