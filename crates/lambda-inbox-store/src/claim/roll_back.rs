//! We wait for each roll-back. sqlx only queues one for a dropped transaction; its locks would then stay for as long as
//! the environment is frozen.

use super::begin::{Limits, Transaction};
use super::{Claim, Failure};
use crate::connection::{Connection, answer_to_something_else, has_mark};
use crate::error::{ErrorKind, StoreError};
use crate::schema::Profile;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a roll-back may take. The other messages of the batch wait for it.
const ROLL_BACK_MAX: Duration = Duration::from_millis(300);

/// The column of the answer to our last question.
const ROLLED_BACK: &str = "lambda_inbox_rolled_back";

impl Claim {
    /// Rolls back, and returns the connection if it is still usable. If not, it is closed, and the server rolls back.
    /// Two round trips.
    ///
    /// If the server does not answer soon, it is still running something that the handler no longer waits for. We then
    /// close the connection, which stops that.
    ///
    /// Cancel safe: a dropped call closes the connection.
    pub async fn roll_back(mut self, until: Instant) -> Option<Connection> {
        let until = until.min(Instant::now() + ROLL_BACK_MAX);
        let sent = timeout_at(until, self.connection.end_handlers_work()).await;
        sent.ok()?.ok()?;
        self.connection.if_usable()
    }
}

impl Transaction {
    /// Ends the transaction of a claim that failed, if its connection is still good.
    pub(super) async fn failed(self, error: StoreError, limits: &Limits) -> Box<Failure> {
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
    /// Ends a transaction in which no handler has worked.
    pub(super) async fn roll_back(mut self, until: Instant) -> Option<Self> {
        let sent = timeout_at(until, self.send_roll_back()).await;
        sent.ok()?.ok()?;
        Some(self)
    }

    /// If a handler has dropped a COPY, sqlx never reads the answer to it, and takes it for the answer to what we send
    /// next. So the last thing we send is a question, and only its own answer proves that nothing is left unread.
    async fn end_handlers_work(&mut self) -> Result<(), sqlx::Error> {
        match self.send_roll_back().await {
            // This answers a statement that the handler had sent without waiting for the answer.
            Err(sqlx::Error::Database(_)) => self.send_roll_back().await?,
            sent => sent?,
        }
        let rows = self.rows(format!("SELECT 1 AS {ROLLED_BACK}")).await?;
        match rows.first().is_some_and(|row| has_mark(row, ROLLED_BACK)) {
            true => Ok(()),
            false => Err(answer_to_something_else()),
        }
    }

    async fn send_roll_back(&mut self) -> Result<(), sqlx::Error> {
        self.rows(self.roll_back_sql().to_owned()).await.map(drop)
    }

    /// Also releases the locks of the message before, because a claim that won no row has not done it.
    pub(super) fn roll_back_sql(&self) -> &'static str {
        match self.table().profile {
            Profile::Direct => "ROLLBACK; SELECT pg_advisory_unlock_all()",
            Profile::Pooled => "ROLLBACK",
        }
    }
}
