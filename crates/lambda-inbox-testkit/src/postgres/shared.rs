//! The server on which this process creates its databases.

use sqlx::postgres::PgConnectOptions;
use tokio::sync::OnceCell;

use super::{Cluster, PostgresError};

/// Never dropped: its server stops when the process ends.
static SHARED: OnceCell<Cluster> = OnceCell::const_new();

/// The server of `DATABASE_URL`, else this process's private one, which the first caller starts.
pub(super) async fn options() -> Result<PgConnectOptions, PostgresError> {
    match std::env::var("DATABASE_URL") {
        Ok(url) if !url.is_empty() => url.parse().or_else(|error| {
            // sqlx skips the parameters that it does not know, but it takes no quotes.
            let pasted = lambda_inbox_connect::read_url(&url).map(|it| it.options);
            pasted.map_err(|_| PostgresError::Url(error))
        }),
        _ => Ok(SHARED.get_or_try_init(Cluster::start).await?.options()),
    }
}
