//! Which pooler is in front of the server. We believe the settings until a connection shows that they promise too much. From
//! then on, the process acts as it does behind a plain pooler, which is safe on every way to the server.

use crate::connection::Connection;
use crate::error::{STATEMENT_EXISTS, Stage, StoreError};
use crate::schema::{POOLER_FOUND, Profile, Table};
use crate::sql::execute;
use crate::sql::statements::Statements;
use lambda_inbox_connect::table::DB_POOLED;
use lambda_inbox_connect::{ConnectError, Connector, Pooler, sqlstate};
use sqlx::{Connection as _, PgConnection};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::time::{Instant, timeout_at};

/// The way to the server.
pub(super) struct Route {
    pub(super) connector: Connector,
    declared: Pooler,
    has_found_plain: AtomicBool,
    direct: Arc<Statements>,
    pooled: Arc<Statements>,
}

impl Route {
    pub(super) fn new(connector: Connector, table: &Table) -> Self {
        let statements = |profile| Arc::new(Statements::new(&table.with_profile(profile)));
        Self {
            declared: match (table.profile, connector.pooler()) {
                (Profile::Pooled, Pooler::None) => Pooler::Plain,
                (_, pooler) => pooler,
            },
            // Once a handler has ended the inbox's transaction, nothing that it does can be stored, unless it says
            // BEGIN READ WRITE or ROLLBACK AND CHAIN.
            connector: connector.read_only(),
            has_found_plain: AtomicBool::new(false),
            direct: statements(Profile::Direct),
            pooled: statements(Profile::Pooled),
        }
    }

    pub(super) fn pooler(&self) -> Pooler {
        match self.has_found_plain.load(Relaxed) {
            true => Pooler::Plain,
            false => self.declared,
        }
    }

    pub(super) fn statements_for(&self, pooler: Pooler) -> Arc<Statements> {
        Arc::clone(match pooler {
            Pooler::None => &self.direct,
            Pooler::Tracking | Pooler::Plain => &self.pooled,
        })
    }

    /// Opens a connection, and returns the pooler for which it is made.
    pub(super) async fn open(&self, until: Instant) -> Result<(PgConnection, Pooler), StoreError> {
        timeout_at(until, self.connect(until))
            .await
            .map_err(|_| StoreError::no_answer(Stage::Connect))?
            .map_err(StoreError::no_connection)
    }

    async fn connect(&self, until: Instant) -> Result<(PgConnection, Pooler), ConnectError> {
        let pooler = self.pooler();
        let connect = |pooler| self.connector.connect_through(pooler, until);
        let mut pg = match connect(pooler).await {
            // PgBouncer gives the same SQLSTATE for a wrong password. Only the second attempt shows the cause.
            Err(ConnectError::StartUpRefused { .. }) if self.may_use_a_pooler() => {
                let pg = connect(Pooler::Plain).await?;
                self.found_plain("it refuses options at start-up");
                return Ok((pg, Pooler::Plain));
            }
            connected => connected?,
        };
        if pooler == Pooler::Tracking && !tracks(&mut pg).await.map_err(ConnectError::Driver)? {
            drop(pg);
            self.found_plain("it does not track prepared statements");
            return Ok((connect(Pooler::Plain).await?, Pooler::Plain));
        }
        Ok((pg, pooler))
    }

    /// A pooler may drop the user's own options. Without their `search_path`, handlers would write to other tables.
    fn may_use_a_pooler(&self) -> bool {
        !self.connector.has_options()
    }

    fn found_plain(&self, sign: &str) {
        if !self.has_found_plain.swap(true, Relaxed) {
            tracing::warn!(
                "there is a pooler in front of the database, and {sign}; the inbox acts as with {DB_POOLED}=on, so set that, or \
                 use Connector::pooled(); a handler now waits for a lock only as long as the role's lock_timeout or 250 ms, and \
                 its SET reaches other messages: see Connecting in the guide"
            );
        }
    }
}

/// Whether the pooler tracks prepared statements. It then gives them names of its own in the server. Four round trips.
///
/// After `false`, close the connection. Its transaction is still open, so the pooler closes the session that has our statement.
async fn tracks(pg: &mut PgConnection) -> sqlx::Result<bool> {
    // The transaction keeps us in one session, so that the statement that runs is the one that we have prepared.
    execute(pg, "BEGIN READ ONLY").await?;
    let sql = "SELECT NOT EXISTS (SELECT FROM pg_prepared_statements WHERE name LIKE 'sqlx%')";
    let is_renamed = match sqlx::query_scalar(sql).fetch_one(&mut *pg).await {
        Err(error) if sqlstate(&error).as_deref() == Some(STATEMENT_EXISTS) => false,
        // The user may have switched the cache off, and then the statement had no name.
        answer => answer? && pg.cached_statements_size() > 0,
    };
    if is_renamed {
        execute(pg, "ROLLBACK").await?;
    }
    Ok(is_renamed)
}

impl Connection {
    /// The error for a transaction that did not begin. If it shows a pooler, the next connection is made for one.
    pub(crate) fn not_begun(&self, error: sqlx::Error) -> StoreError {
        let route = &self.shared.route;
        match sqlstate(&error).as_deref() {
            Some(POOLER_FOUND) if !route.may_use_a_pooler() => {
                return StoreError::dropped_options();
            }
            Some(POOLER_FOUND) => route.found_plain("it drops options at start-up"),
            Some(STATEMENT_EXISTS) if self.session.handlers == 0 => {
                route.found_plain("a new connection has got another client's session");
            }
            _ => {}
        }
        StoreError::new(Stage::Begin, error)
    }
}
