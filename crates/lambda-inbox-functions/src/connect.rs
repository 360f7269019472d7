//! The one connection of an invocation.

use lambda_inbox_connect::table::DB_POOLED;
use lambda_inbox_connect::{ConnectError, Connector, DatabaseEnvError, is_behind_pooler};
use sqlx::PgConnection;
use tokio::time::{Instant, timeout_at};

/// Connects to the database that the environment names, as [`Connector::from_env`] reads it.
///
/// The connection must be direct. A consumer's own migrations may take a session lock, and a pooler would keep
/// that lock and hand it to another client. An undeclared pooler is refused too.
///
/// # Errors
/// [`NoConnection`]; never quotes the password.
pub(crate) async fn connect(until: Instant) -> Result<PgConnection, NoConnection> {
    let connector = Connector::from_env()?;
    if connector.is_pooled() {
        return Err(NoConnection::Pooled);
    }
    let mut connection = match connector.connect(until).await {
        // Its own text is for consumers, and asks for the setting that we refuse.
        Err(ConnectError::StartUpRefused { .. }) => return Err(NoConnection::Pooled),
        connection => connection?,
    };
    let is_pooled = timeout_at(until, is_behind_pooler(&mut connection))
        .await
        .map_err(|late| ConnectError::Driver(sqlx::Error::Io(late.into())))?
        .map_err(ConnectError::Driver)?;
    if is_pooled {
        return Err(NoConnection::Pooled);
    }
    Ok(connection)
}

/// Whether the environment names a table of DynamoDB, or a Redis and no database.
#[cfg(feature = "sqs")]
pub(crate) fn are_keys_elsewhere() -> bool {
    use lambda_inbox_connect::table::{
        DATABASE_URL, DB_HOST, DB_SECRET_ARN, DYNAMODB_TABLE, REDIS_URL,
    };
    let ways = [DATABASE_URL, DB_HOST, DB_SECRET_ARN];
    DYNAMODB_TABLE.in_env().is_some()
        || REDIS_URL.in_env().is_some() && ways.iter().all(|way| way.in_env().is_none())
}

/// Why there is no connection.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum NoConnection {
    /// The environment does not name a database.
    #[error(transparent)]
    Settings(#[from] DatabaseEnvError),
    /// The connection goes through a pooler.
    #[error(
        "the connection goes through a pooler, or a setting says so, but this command needs the server itself: name the \
         instance's or cluster's own endpoint, without pgbouncer=true, and leave {DB_POOLED} off"
    )]
    Pooled,
    /// The server could not be reached, or did not let us in.
    #[error(transparent)]
    Connect(#[from] ConnectError),
}

lambda_inbox_connect::debug_is_text!(NoConnection);
