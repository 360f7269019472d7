//! Detects which kind of pooler, if any, is in front of the server.
//!
//! The configured kind is used until a connection contradicts the configuration. From then on, the
//! process assumes a *plain* pooler, which is one that does not track prepared statements. That
//! assumption works with any pooler, and without one.
//!
//! sqlx numbers its statements from 1 on each connection, so behind a plain pooler, a session can
//! run another client's statement. The statement cache is disabled there, because
//! `.persistent(false)` is easy to forget and `query!` lacks it. Closing statements before each
//! COMMIT would cost a round trip and still collide. Tracking is relied on only if the user
//! declares it, because an operator can disable it later.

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

/// How the process reaches the server: the connector, the kind of pooler, and the SQL for direct
/// and for pooled connections.
pub(super) struct Route {
    pub(super) connector: Connector,
    /// The pooler according to the configuration.
    configured_pooler: Pooler,
    /// Whether a plain pooler was detected, which overrides `configured_pooler`.
    has_detected_plain_pooler: AtomicBool,
    direct: Arc<Statements>,
    pooled: Arc<Statements>,
}

impl Route {
    pub(super) fn new(connector: Connector, table: &Table) -> Self {
        let statements = |profile| Arc::new(Statements::new(&table.with_profile(profile)));
        Self {
            configured_pooler: match (table.profile, connector.pooler()) {
                // Treat a session pooler as a plain one rather than as a direct connection, because
                // it drops the startup options that a direct session needs.
                (Profile::Pooled, Pooler::None) | (_, Pooler::Session) => Pooler::Plain,
                (_, pooler) => pooler,
            },
            connector: connector.for_handlers(),
            has_detected_plain_pooler: AtomicBool::new(false),
            direct: statements(Profile::Direct),
            pooled: statements(Profile::Pooled),
        }
    }

    /// Returns the kind of pooler that new connections should assume.
    pub(super) fn pooler(&self) -> Pooler {
        if self.has_detected_plain_pooler.load(Relaxed) {
            Pooler::Plain
        } else {
            self.configured_pooler
        }
    }

    pub(super) fn statements_for(&self, pooler: Pooler) -> Arc<Statements> {
        Arc::clone(match pooler {
            Pooler::None => &self.direct,
            Pooler::Tracking | Pooler::Plain | Pooler::Session => &self.pooled,
        })
    }

    /// Opens a connection by `until`, and returns it with the kind of pooler that it assumes.
    pub(super) async fn open(&self, until: Instant) -> Result<(PgConnection, Pooler), StoreError> {
        timeout_at(until, self.connect(until))
            .await
            .map_err(|_| StoreError::no_response(Stage::Connect))?
            .map_err(StoreError::from_connect_error)
    }

    /// Connects to the server. If the first attempt suggests a plain pooler, this reconnects with
    /// the settings for one.
    async fn connect(&self, until: Instant) -> Result<(PgConnection, Pooler), ConnectError> {
        let pooler = self.pooler();
        let connect = |pooler| self.connector.connect_through(pooler, until);
        let mut pg = match connect(pooler).await {
            // PgBouncer uses the same SQLSTATE for rejected startup options and for a wrong
            // password, so only a second attempt without the options can tell them apart.
            Err(ConnectError::StartUpRefused { .. }) if self.may_switch_to_pooler() => {
                let pg = connect(Pooler::Plain).await?;
                self.switch_to_plain("it refuses options at start-up");
                return Ok((pg, Pooler::Plain));
            }
            connected => connected?,
        };
        if pooler == Pooler::Tracking
            && !tracks_prepared_statements(&mut pg)
                .await
                .map_err(ConnectError::Driver)?
        {
            drop(pg);
            self.switch_to_plain("it does not track prepared statements");
            return Ok((connect(Pooler::Plain).await?, Pooler::Plain));
        }
        Ok((pg, pooler))
    }

    /// Returns whether it is safe to continue through a pooler that the configuration does not
    /// mention. It is not safe if the user has set startup options, because a pooler may drop them.
    /// Without the user's `search_path`, for example, handlers would write to the wrong tables.
    fn may_switch_to_pooler(&self) -> bool {
        !self.connector.has_options()
    }

    /// Assumes a plain pooler from now on, and logs a warning the first time.
    fn switch_to_plain(&self, evidence: &str) {
        if !self.has_detected_plain_pooler.swap(true, Relaxed) {
            tracing::warn!(
                "there is a pooler in front of the database, and {evidence}; the inbox has \
                 switched to pooled mode, so set {DB_POOLED}=on, or use Connector::pooled(); a \
                 handler now waits for a lock only as long as the role's lock_timeout or 250 ms, \
                 and its SET commands can affect other messages: see docs/guide/connecting.md"
            );
        }
    }
}

/// Returns whether the pooler tracks prepared statements, by checking whether it renames them on
/// the server. This takes four round trips.
///
/// If this returns `false`, close the connection. Its transaction is left open on purpose, so that
/// the pooler discards the server session along with the test statement.
async fn tracks_prepared_statements(pg: &mut PgConnection) -> sqlx::Result<bool> {
    // The transaction keeps us in one server session, so that we cannot run another client's
    // statement of the same name. At the session's default level, it might be deferred until other
    // transactions have ended.
    execute(pg, "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY").await?;
    let sql = "SELECT NOT EXISTS (SELECT FROM pg_prepared_statements WHERE name LIKE 'sqlx%')";
    let is_renamed = match sqlx::query_scalar(sql).fetch_one(&mut *pg).await {
        Err(error) if sqlstate(&error).as_deref() == Some(STATEMENT_EXISTS) => false,
        // If the user has disabled the statement cache, the statement was unnamed, so the test
        // proves nothing.
        result => result? && pg.cached_statements_size() > 0,
    };
    if is_renamed {
        execute(pg, "ROLLBACK").await?;
    }
    Ok(is_renamed)
}

impl Connection {
    /// Converts an error from beginning a transaction. If the error reveals a pooler, later
    /// connections use the settings for a plain pooler.
    pub(crate) fn convert_begin_error(&self, error: sqlx::Error) -> StoreError {
        let route = &self.shared.route;
        match sqlstate(&error).as_deref() {
            Some(POOLER_FOUND) if !route.may_switch_to_pooler() => {
                return StoreError::dropped_options();
            }
            Some(POOLER_FOUND) => route.switch_to_plain("it drops options at start-up"),
            Some(STATEMENT_EXISTS) if self.session.handler_count == 0 => {
                route.switch_to_plain("a new connection received another client's session");
            }
            _ => {}
        }
        StoreError::new(Stage::Begin, error)
    }
}
