//! The hand-written login with a secret and verified TLS.

use std::env::var;

use aws_config::BehaviorVersion;
use aws_sdk_secretsmanager::Client;
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
use lambda_runtime::Error;
use sqlx::postgres::{PgConnectOptions, PgSslMode};

/// Uses the same cryptography library as the inbox.
pub(crate) async fn client() -> Client {
    let https = aws_smithy_http_client::Builder::new()
        .tls_provider(Provider::Rustls(CryptoMode::Ring))
        .build_https();
    let config = aws_config::defaults(BehaviorVersion::latest()).http_client(https);
    Client::new(&config.load().await)
}

pub(crate) async fn connect_options(secrets: &Client) -> Result<PgConnectOptions, Error> {
    let arn = var("LAMBDA_INBOX_DB_SECRET_ARN")?;
    let response = secrets.get_secret_value().secret_id(arn).send().await?;
    let secret: serde_json::Value = response.secret_string().unwrap_or_default().parse()?;
    Ok(PgConnectOptions::new_without_pgpass()
        .host(&var("LAMBDA_INBOX_DB_HOST")?)
        .port(var("LAMBDA_INBOX_DB_PORT")?.parse()?)
        .database(&var("LAMBDA_INBOX_DB_NAME")?)
        .username(secret["username"].as_str().unwrap_or_default())
        .password(secret["password"].as_str().unwrap_or_default())
        .ssl_mode(PgSslMode::VerifyFull)
        .ssl_root_cert(var("LAMBDA_INBOX_DB_CA")?))
}
