//! How to reach a server: a connection, a password, or a URL.

use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{ConnectOptions, Connection};

use super::PostgresError;

pub(super) async fn connect(options: &PgConnectOptions) -> Result<PgConnection, PostgresError> {
    PgConnection::connect_with(options)
        .await
        .map_err(|source| PostgresError::Connect {
            address: format!("{}:{}", options.get_host(), options.get_port()),
            source,
        })
}

/// sqlx gives the password only as part of a URL. A private server's password needs no escapes, so we take it
/// as it stands there.
pub(super) fn password(options: &PgConnectOptions) -> String {
    let url = options.to_url_lossy();
    url.password().unwrap_or_default().to_owned()
}

/// A URL that libpq's programs, such as psql and pgbench, understand too. They refuse parameters that they do
/// not know.
pub(super) fn url(options: &PgConnectOptions) -> String {
    let mut url = options.to_url_lossy();
    let known: Vec<(String, String)> = url
        .query_pairs()
        .filter(|(name, _)| name != "statement-cache-capacity")
        .map(|(name, value)| (name.into_owned(), value.into_owned()))
        .collect();
    url.query_pairs_mut().clear().extend_pairs(known);
    url.to_string()
}
