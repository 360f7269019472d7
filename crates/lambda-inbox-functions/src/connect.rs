//! Opens the single database connection that a command uses.

use lambda_inbox_connect::table::{AWS_LAMBDA_FUNCTION_NAME, DB_POOLED, DB_SECRET_ARN};
use lambda_inbox_connect::{
    ConnectError, Connector, DatabaseEnvError, Pooler, chain, is_behind_pooler,
};
use sqlx::{Executor as _, PgConnection};
use std::io::ErrorKind::{ConnectionReset, UnexpectedEof};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The maximum time to keep retrying. Aurora Serverless takes 15 seconds to resume, or at least 30
/// seconds if it has been paused for a day. RDS rotates a password in about a minute.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Like [`open`], but on Lambda it retries while the database resumes or the password is being
/// rotated. It stops retrying after `RETRY_TIMEOUT` or half of the available time, whichever is
/// shorter, so that the last attempt has time to fail with a specific error.
pub(crate) async fn connect_with_retries(until: Instant) -> Result<PgConnection, NoConnection> {
    let half_time_left = until.saturating_duration_since(Instant::now()) / 2;
    let retry_until = Instant::now() + half_time_left.min(RETRY_TIMEOUT);
    let can_retry = || {
        AWS_LAMBDA_FUNCTION_NAME.in_env().is_some() && Instant::now() + RETRY_DELAY < retry_until
    };
    loop {
        match open(until).await {
            Err(NoConnection::Connect(error)) if is_transient(&error) && can_retry() => {
                tracing::warn!(reason = chain(&error), "connecting again");
            }
            result => return result,
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns whether a retry may succeed. That is the case if the server does not respond, closes the
/// connection, is starting up (57P03), or rejects a password (28P01) that comes from a secret.
fn is_transient(error: &ConnectError) -> bool {
    if let ConnectError::Unreachable {
        source: sqlx::Error::Io(cause),
        ..
    } = error
    {
        return matches!(cause.kind(), ConnectionReset | UnexpectedEof);
    }
    match error.sqlstate().as_deref() {
        Some("28P01") => DB_SECRET_ARN.in_env().is_some(),
        Some(code) => code == "57P03",
        None => matches!(error, ConnectError::NoAnswer { .. }),
    }
}

/// Connects to the database that is configured in the environment. See [`Connector::from_env`].
///
/// The connection must keep the same server session, because the commands use named prepared
/// statements, and a consumer's own migrations may take a session lock. A pooler is therefore
/// rejected, unless the user declares that it runs in session mode.
///
/// # Errors
/// Returns [`NoConnection`], whose message never contains the password.
pub(crate) async fn open(until: Instant) -> Result<PgConnection, NoConnection> {
    let connector = Connector::from_env()?;
    match connector.pooler() {
        Pooler::None => connect_directly(&connector, until).await,
        Pooler::Session => Ok(connect_in_session_mode(&connector, until).await?),
        Pooler::Plain | Pooler::Tracking => Err(NoConnection::Pooled),
    }
}

async fn connect_in_session_mode(
    connector: &Connector,
    until: Instant,
) -> Result<PgConnection, ConnectError> {
    // A pooler does not forward startup options, so apply this setting now. Without it, a statement
    // would keep running and holding its locks after its client has disconnected.
    let sql = "SET client_connection_check_interval = '100ms'";
    let mut connection = connector.connect(until).await?;
    await_setup_query(until, connection.execute(sql)).await?;
    Ok(connection)
}

async fn connect_directly(
    connector: &Connector,
    until: Instant,
) -> Result<PgConnection, NoConnection> {
    let mut connection = match connector.connect(until).await {
        // Replace this error, because its message is meant for consumers. It suggests
        // `LAMBDA_INBOX_DB_POOLED=on`, which these commands reject.
        Err(ConnectError::StartUpRefused { .. }) => return Err(NoConnection::Pooled),
        connection => connection?,
    };
    if await_setup_query(until, is_behind_pooler(&mut connection)).await? {
        return Err(NoConnection::Pooled);
    }
    Ok(connection)
}

/// Awaits a query on a new connection, and reports a failure or timeout as a connection error.
async fn await_setup_query<T>(
    until: Instant,
    query: impl Future<Output = sqlx::Result<T>>,
) -> Result<T, ConnectError> {
    timeout_at(until, query)
        .await
        .map_err(|elapsed| ConnectError::Driver(sqlx::Error::Io(elapsed.into())))?
        .map_err(ConnectError::Driver)
}

/// The error for a failure to connect to the database.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum NoConnection {
    /// The database's environment variables are missing or invalid.
    #[error(transparent)]
    Settings(#[from] DatabaseEnvError),
    /// The connection goes through a pooler that is not declared to be in session mode.
    #[error(
        "the connection goes through a pooler, or is configured to, but this command needs a \
         direct connection: use the instance's or cluster's own endpoint, without pgbouncer=true, \
         and leave {DB_POOLED} off; or, only if the pooler is in session mode, set \
         {DB_POOLED}=session"
    )]
    Pooled,
    /// The server could not be reached, or rejected the connection.
    #[error(transparent)]
    Connect(#[from] ConnectError),
}

lambda_inbox_connect::debug_is_text!(NoConnection);
