//! Writes the failure log, an optional table in which operators can see why messages failed.
//!
//! The rows are written in a separate transaction, after the failed messages' own transactions have
//! been rolled back. If writing them fails, no message's outcome changes.

use crate::connection::{Connection, IsolationLevel};
use crate::key::{Consumer, Key};
use crate::schema::{Profile, Schema};
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::template::Template;
use lambda_inbox_connect::sqlstate;
use sqlx::postgres::PgRow;
use tokio::time::{Instant, timeout_at};

/// Error messages are truncated to this many characters.
const ERROR_CHARACTERS_MAX: usize = 2_000;

/// One row of the failure log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedMessage {
    /// The message's key, or `None` if it has none.
    pub key: Option<Key>,
    /// The SQS MessageId, or `None` if the record has none.
    pub transport_message_id: Option<String>,
    /// The outcome's name.
    pub outcome: &'static str,
    /// The server's SQLSTATE, if a statement failed.
    pub sqlstate: Option<String>,
    /// The error message, which must not contain the body or the server's DETAIL. It is truncated
    /// to 2,000 characters, and NUL characters are removed because Postgres cannot store them.
    pub error: String,
    /// The number of times that SQS had delivered the message.
    pub receive_count: u32,
    /// The message group, or `None` unless the message is from a FIFO queue.
    pub group_id: Option<String>,
}

impl Connection {
    /// Writes a batch's failures in one round trip, and returns the connection if it is still
    /// usable. The server cancels the statement at `until`, except behind a pooler, where the
    /// connection is closed instead. After a message's 22nd receive, only every tenth is recorded.
    ///
    /// Cancel safe: dropping the future closes the connection, and either all rows are written or
    /// none.
    ///
    /// # Errors
    /// [`FailureLogError`], which is safe to ignore.
    pub async fn log_failures(
        self,
        consumer: &Consumer,
        failed: &[FailedMessage],
        until: Instant,
    ) -> (Option<Self>, Result<(), FailureLogError>) {
        let sql = log_failures_sql(&self.table().schema, consumer, failed);
        let (connection, rows) = self.run_in_own_transaction(sql, until).await;
        (connection, rows.map(drop))
    }

    /// Runs `sql` in its own transaction, separate from any message's transaction. Returns the
    /// rows, and the connection if it is still usable.
    ///
    /// The transaction is READ COMMITTED whatever the session's default is, because the SQL
    /// functions for parked records and consumer names take a lock and then read.
    pub(crate) async fn run_in_own_transaction(
        mut self,
        sql: String,
        until: Instant,
    ) -> (Option<Self>, Result<Vec<PgRow>, FailureLogError>) {
        let level = IsolationLevel::ReadCommitted.mode_sql();
        let sql = match self.table().profile {
            // An earlier handler may have switched the session to a role that cannot write to the
            // inbox's tables.
            Profile::Direct => format!(
                "{RESET_ROLE}; SET TRANSACTION {level}; {}; {sql}",
                local_settings_sql(until)
            ),
            // SET TRANSACTION would make RDS Proxy pin the session.
            Profile::Pooled => format!("BEGIN {level}; {sql}; COMMIT"),
        };
        let until = until + RESPONSE_GRACE_PERIOD;
        match timeout_at(until, self.simple_query(sql)).await {
            Ok(Ok(rows)) => (Some(self), Ok(rows)),
            // The server rejected the statement, but the connection is still usable. The codes
            // 57Pxx are excluded, because they end the session.
            Ok(Err(error)) if sqlstate(&error).is_some_and(|code| !code.starts_with("57P")) => {
                let connection = match self.table().profile {
                    Profile::Direct => Some(self),
                    Profile::Pooled => self.roll_back(until).await,
                };
                (connection, Err(FailureLogError::Refused(error)))
            }
            Ok(Err(error)) => (None, Err(FailureLogError::Refused(error))),
            Err(_) => (None, Err(FailureLogError::NoAnswer)),
        }
    }
}

const RESET_ROLE: &str = "RESET SESSION AUTHORIZATION; RESET ROLE";

/// How long to keep waiting after the deadline, so that the server's own timeout error can arrive
/// and the connection stays usable.
const RESPONSE_GRACE_PERIOD: std::time::Duration = std::time::Duration::from_millis(50);

/// Returns the SET LOCAL commands that precede the statement. No BEGIN is needed, because the
/// statements of a simple query form one transaction, which ends with the query even if it fails.
fn local_settings_sql(until: Instant) -> String {
    let time_left = until.saturating_duration_since(Instant::now());
    format!(
        "SET LOCAL statement_timeout = {}; SET LOCAL synchronous_commit = off",
        milliseconds(time_left)
    )
}

fn log_failures_sql(schema: &Schema, consumer: &Consumer, failed: &[FailedMessage]) -> String {
    let keys = || failed.iter().map(|row| row.key.as_ref());
    let errors: Vec<String> = failed
        .iter()
        .map(|row| storable_error(&row.error))
        .collect();
    let arguments = Arguments::default()
        .text(Some(consumer.as_str()))
        .utf8_texts(keys().map(|key| key.map(Key::source)))
        .utf8_texts(keys().map(|key| key.map(Key::id)))
        .utf8_texts(failed.iter().map(|row| row.transport_message_id.as_deref()))
        .texts(failed.iter().map(|row| Some(row.outcome)))
        .texts(failed.iter().map(|row| row.sqlstate.as_deref()))
        .utf8_texts(errors.iter().map(|error| Some(error.as_str())))
        .numbers(failed.iter().map(|row| Some(i64::from(row.receive_count))))
        .utf8_texts(failed.iter().map(|row| row.group_id.as_deref()));
    let sql = format!(
        "SELECT {}.log_failed_attempt(?1, source, message_id, delivery, outcome, state, error, receive_count, group_id) \
         FROM unnest(?2::bytea[], ?3::bytea[], ?4::bytea[], ?5::text[], ?6::text[], ?7::bytea[], ?8::int4[], ?9::bytea[]) \
           AS failure (source, message_id, delivery, outcome, state, error, receive_count, group_id) \
         WHERE {}",
        schema.quoted(),
        schema.require_supported_sql()
    );
    Template(sql).render(&arguments)
}

/// Removes NUL characters from an error message, and truncates it.
fn storable_error(error: &str) -> String {
    error
        .chars()
        .filter(|c| *c != '\0')
        .take(ERROR_CHARACTERS_MAX)
        .collect()
}

/// The reason why the failure log was not written. No message's outcome depends on it.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum FailureLogError {
    /// The server rejected the statement, or the connection broke.
    #[error(
        "the failure log was not written; run the migrations, grant the role INSERT on \
         inbox_failure, or disable the failure log"
    )]
    Refused(#[source] sqlx::Error),
    /// The server did not respond in time, and the connection is closed.
    #[error("the failure log was not written in time")]
    NoAnswer,
}

lambda_inbox_connect::debug_is_text!(FailureLogError);
