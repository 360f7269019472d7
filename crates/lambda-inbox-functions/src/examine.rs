//! Facts about the database and the way to it, for `inboxctl doctor`. What would stop the other commands is a fact here.

use crate::connect::NoConnection;
use crate::error::{FunctionError, within};
use crate::settings::FunctionSettings;
use lambda_inbox_connect::table;
use lambda_inbox_connect::{ConnectError, Connector, is_behind_pooler};
use lambda_inbox_store::Role;
use lambda_inbox_store::inspect;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::Instant;

pub use lambda_inbox_store::Difference;
pub use lambda_inbox_store::inspect::{
    CollationChange, Connections, DatabaseFacts, KeyAge, Lacking, Load, OpenTransaction, TableFacts,
};

/// The time for one statement.
const STATEMENT_MAX: Duration = Duration::from_secs(30);

/// The command `examine`: facts about the database.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Examine {
    /// The database roles of consumers, to say what they lack. By default those of `LAMBDA_INBOX_CONSUMER_ROLES`, or else the
    /// template's.
    #[serde(default)]
    pub consumer_roles: Vec<String>,
}

/// Facts about the database and the way to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    /// The way to the database.
    pub way: Way,
    /// The database.
    #[serde(flatten)]
    pub database: DatabaseFacts,
}

/// The way from this process to the database. Consumers have settings of their own, which may differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Way {
    /// Whether `LAMBDA_INBOX_DB_POOLED` declares a pooler.
    pub is_pooler_declared: bool,
    /// Whether there is a pooler that nobody has declared.
    pub has_undeclared_pooler: bool,
    /// The TLS mode that was asked for, if it lets another server take the database's place.
    pub weak_tls: Option<String>,
    /// Whether the connection is encrypted, or the pooler's if there is one.
    pub is_encrypted: bool,
    /// Whether SQS answers in this process's network; `None` if this build does not use it.
    pub reaches_sqs: Option<bool>,
}

pub(crate) async fn examine(command: Examine, until: Instant) -> Result<Facts, FunctionError> {
    let settings = FunctionSettings::from_env()?;
    let roles: Vec<&str> = match command.consumer_roles.is_empty() {
        true => settings.consumer_roles.iter().map(Role::name).collect(),
        false => command.consumer_roles.iter().map(String::as_str).collect(),
    };
    let (mut connection, mut way) = connect(until).await?;
    let work = async {
        way.is_encrypted = is_encrypted(&mut connection).await?;
        way.reaches_sqs = Some(reaches_sqs().await);
        let retention = &settings.retention;
        let schema = &settings.schema;
        inspect::examine(&mut connection, schema, &roles, retention, STATEMENT_MAX).await
    };
    let database = within(until, work).await?;
    Ok(Facts { way, database })
}

/// Connects whatever there is on the way. Nothing here relies on the session.
async fn connect(until: Instant) -> Result<(PgConnection, Way), NoConnection> {
    let connector = Connector::from_env()?;
    let mut way = Way {
        is_pooler_declared: connector.is_pooled(),
        has_undeclared_pooler: false,
        weak_tls: connector.weak_tls().map(str::to_owned),
        is_encrypted: false,
        reaches_sqs: None,
    };
    let mut connection = match connector.connect(until).await {
        Err(ConnectError::StartUpRefused { .. }) => {
            way.has_undeclared_pooler = true;
            connector.pooled().connect(until).await?
        }
        connection => connection?,
    };
    if !way.is_pooler_declared && !way.has_undeclared_pooler {
        let found = is_behind_pooler(&mut connection).await;
        way.has_undeclared_pooler = found.map_err(ConnectError::Driver)?;
    }
    Ok((connection, way))
}

/// In a private network without an endpoint for SQS, nothing refuses a connection, and nothing answers.
async fn reaches_sqs() -> bool {
    use lambda_inbox_connect::aws::{domain, endpoint_from_env};
    let region = std::env::var(table::AWS_REGION.name).unwrap_or_default();
    let endpoint = endpoint_from_env(lambda_inbox::sqs::SERVICE);
    let endpoint = endpoint.unwrap_or_else(|| format!("https://sqs.{region}.{}", domain(&region)));
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("https", &endpoint));
    let host = rest.split('/').next().unwrap_or_default();
    let port = if scheme == "http" { 80 } else { 443 };
    let address = match host.contains(':') {
        true => host.to_owned(),
        false => format!("{host}:{port}"),
    };
    let connected = tokio::net::TcpStream::connect(address);
    matches!(tokio::time::timeout(SQS_MAX, connected).await, Ok(Ok(_)))
}

/// The endpoint is in the same region.
const SQS_MAX: Duration = Duration::from_secs(2);

async fn is_encrypted(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let sql = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    let row = sqlx::raw_sql(sql).fetch_one(connection).await?;
    sqlx::Row::try_get(&row, 0)
}
