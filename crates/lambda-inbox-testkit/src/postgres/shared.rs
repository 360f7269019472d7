//! Chooses the default server for test databases, which all tests in this process share.

use sqlx::postgres::PgConnectOptions;
use tokio::sync::OnceCell;

use super::{Cluster, PostgresError};

/// This process's private server. The value is never dropped, but the shell script that runs the
/// server stops it when this process exits.
static SHARED: OnceCell<Cluster> = OnceCell::const_new();

/// Returns the connection options for the server in `DATABASE_URL`. If that variable is not set, it
/// falls back to this process's private server, which is started on first use.
pub(super) async fn options() -> Result<PgConnectOptions, PostgresError> {
    match std::env::var("DATABASE_URL") {
        Ok(url) if !url.is_empty() => url.parse().or_else(|error| {
            // sqlx's parser is tried first, because it ignores unknown parameters. It rejects a URL
            // in quotes, though, so fall back to the inbox's parser, which removes them.
            let options = lambda_inbox_connect::read_url(&url).map(|parsed| parsed.options);
            options.map_err(|_| PostgresError::Url(error))
        }),
        _ => Ok(SHARED.get_or_try_init(Cluster::start).await?.options()),
    }
}
