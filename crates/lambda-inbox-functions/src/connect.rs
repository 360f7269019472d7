//! The one connection of an invocation.

use lambda_inbox_connect::table::{AWS_LAMBDA_FUNCTION_NAME, DB_POOLED, DB_SECRET_ARN};
use lambda_inbox_connect::{
    ConnectError, Connector, DatabaseEnvError, Pooler, chain, is_behind_pooler,
};
use sqlx::{Executor as _, PgConnection};
use std::io::ErrorKind::{ConnectionReset, UnexpectedEof};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Aurora Serverless wakes in 15 seconds, or in 30 and more after a day's pause. RDS rotates a password in about a minute.
const RETRY_MAX: Duration = Duration::from_secs(90);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Like [`connect`], but on Lambda it waits for a database that wakes up, and for a rotation. It begins no attempt after half
/// of its time, so that the last one can still report the cause.
pub(crate) async fn connect_patiently(until: Instant) -> Result<PgConnection, NoConnection> {
    let half = until.saturating_duration_since(Instant::now()) / 2;
    let retry_until = Instant::now() + half.min(RETRY_MAX);
    let has_time = || {
        AWS_LAMBDA_FUNCTION_NAME.in_env().is_some() && Instant::now() + RETRY_PAUSE < retry_until
    };
    loop {
        match connect(until).await {
            Err(NoConnection::Connect(error)) if may_pass(&error) && has_time() => {
                tracing::warn!(reason = chain(&error), "connecting again");
            }
            result => return result,
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Whether the server is silent, hangs up, is starting (57P03), or refuses a password that may change (28P01).
fn may_pass(error: &ConnectError) -> bool {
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

/// Connects to the database that the environment names, as [`Connector::from_env`] reads it.
///
/// The connection must keep one server session, because the commands prepare statements by name, and a consumer's own
/// migrations may take a session lock. So every pooler is refused, unless the user declares that it is in session mode.
///
/// # Errors
/// [`NoConnection`]; never quotes the password.
pub(crate) async fn connect(until: Instant) -> Result<PgConnection, NoConnection> {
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
    // A direct connection sends this at startup. Without it, an abandoned statement runs on and keeps its locks.
    let sql = "SET client_connection_check_interval = '100ms'";
    let mut connection = connector.connect(until).await?;
    answer_by(until, connection.execute(sql)).await?;
    Ok(connection)
}

async fn connect_directly(
    connector: &Connector,
    until: Instant,
) -> Result<PgConnection, NoConnection> {
    let mut connection = match connector.connect(until).await {
        // Its own text is for consumers, and asks for the setting that we refuse.
        Err(ConnectError::StartUpRefused { .. }) => return Err(NoConnection::Pooled),
        connection => connection?,
    };
    if answer_by(until, is_behind_pooler(&mut connection)).await? {
        return Err(NoConnection::Pooled);
    }
    Ok(connection)
}

async fn answer_by<T>(
    until: Instant,
    query: impl Future<Output = sqlx::Result<T>>,
) -> Result<T, ConnectError> {
    timeout_at(until, query)
        .await
        .map_err(|late| ConnectError::Driver(sqlx::Error::Io(late.into())))?
        .map_err(ConnectError::Driver)
}

/// Whether the environment names a table of DynamoDB, or a Redis and no database.
#[cfg(feature = "sqs")]
pub(crate) fn are_keys_elsewhere() -> bool {
    use lambda_inbox_connect::table::{DATABASE_URL, DB_HOST, DYNAMODB_TABLE, REDIS_URL};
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
    /// The connection goes through a pooler that is not declared to be in session mode.
    #[error(
        "the connection goes through a pooler, or a setting says so, but this command needs the server itself: name the \
         instance's or cluster's own endpoint, without pgbouncer=true, and leave {DB_POOLED} off; or, only if the \
         pooler is in session mode, set {DB_POOLED}=session"
    )]
    Pooled,
    /// The server could not be reached, or did not let us in.
    #[error(transparent)]
    Connect(#[from] ConnectError),
}

lambda_inbox_connect::debug_is_text!(NoConnection);
