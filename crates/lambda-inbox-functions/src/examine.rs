//! Collects facts about the database and the connection to it, for `inboxctl doctor`. Some
//! problems, such as a connection through a pooler, make the other commands fail. This command
//! reports them in its result instead.

use crate::connect::NoConnection;
use crate::error::{FunctionError, query_with_deadline};
use crate::route::reaches;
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
    CollationChange, Connections, DatabaseFacts, IsolationDefaults, KeyAge, Load,
    MissingPrivileges, OpenTransaction, RoleIsolation, TableFacts,
};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The input of the `examine` command, which collects facts about the database.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Examine {
    /// The consumers' database roles, which are checked for missing privileges. The default is the
    /// roles in `LAMBDA_INBOX_CONSUMER_ROLES`, or else the SAM template's default consumer role.
    #[serde(default)]
    pub consumer_roles: Vec<String>,
}

/// Facts about the database and the connection to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    /// Facts about the connection.
    pub way: ConnectionFacts,
    /// Facts about the database.
    #[serde(flatten)]
    pub database: DatabaseFacts,
}

/// Facts about the way this process connects to the database and to SQS. Consumers have their own
/// settings, which may differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionFacts {
    /// Whether `LAMBDA_INBOX_DB_POOLED`, or `pgbouncer=true` in the URL, declares a pooler.
    pub is_pooler_declared: bool,
    /// Whether the connection goes through a pooler that the settings do not declare.
    pub has_undeclared_pooler: bool,
    /// The configured TLS mode, if it would let another server impersonate the database.
    pub weak_tls: Option<String>,
    /// Whether the connection is encrypted. Behind a pooler, this describes the pooler's connection
    /// to the server.
    pub is_encrypted: bool,
    /// Whether SQS is reachable from this process's network, or `None` if that was not tested.
    pub reaches_sqs: Option<bool>,
}

pub(crate) async fn examine(command: Examine, until: Instant) -> Result<Facts, FunctionError> {
    let settings = FunctionSettings::from_env()?;
    let roles: Vec<&str> = match command.consumer_roles.is_empty() {
        true => settings.consumer_roles.iter().map(Role::name).collect(),
        false => command.consumer_roles.iter().map(String::as_str).collect(),
    };
    let (mut connection, mut way) = connect_allowing_pooler(until).await?;
    let work = async {
        way.is_encrypted = is_encrypted(&mut connection).await?;
        let region = std::env::var(table::AWS_REGION.name).unwrap_or_default();
        way.reaches_sqs = Some(reaches("sqs", &region).await);
        let retention = &settings.retention;
        let schema = &settings.schema;
        inspect::examine(
            &mut connection,
            schema,
            &roles,
            retention,
            STATEMENT_TIMEOUT,
        )
        .await
    };
    let database = query_with_deadline(until, work).await?;
    Ok(Facts { way, database })
}

/// Connects to the database, and allows a pooler, because this command does not rely on session
/// state.
async fn connect_allowing_pooler(
    until: Instant,
) -> Result<(PgConnection, ConnectionFacts), NoConnection> {
    let connector = Connector::from_env()?;
    let mut way = ConnectionFacts {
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
        let is_pooled = is_behind_pooler(&mut connection).await;
        way.has_undeclared_pooler = is_pooled.map_err(ConnectError::Driver)?;
    }
    Ok((connection, way))
}

async fn is_encrypted(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let sql = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    let row = sqlx::raw_sql(sql).fetch_one(connection).await?;
    sqlx::Row::try_get(&row, 0)
}
