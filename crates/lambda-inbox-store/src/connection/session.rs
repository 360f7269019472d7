//! An open connection, and what is known about its server session.

use super::Shared;
use crate::schema::Table;
use crate::sql::statements::Statements;
use lambda_inbox_connect::Pooler;
use sqlx::PgConnection;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// A connection that has been idle for longer than this is treated as possibly dead.
const IDLE_THRESHOLD: Duration = Duration::from_secs(5);

/// A connection, which is outside any transaction unless a [`Claim`](crate::Claim) owns it.
/// Dropping it closes the socket.
pub struct Connection {
    pub(crate) session: Session,
    pub(super) reused: bool,
    pub(crate) shared: Arc<Shared>,
}

impl Connection {
    /// Returns whether this connection was idle and the server has not responded on it since. Such
    /// a connection may be dead.
    pub fn is_reused(&self) -> bool {
        self.reused
    }

    /// Returns the consumer's table, with this connection's profile (direct or pooled).
    pub fn table(&self) -> &Table {
        &self.session.statements.table
    }

    /// Records that the server has responded, so the connection is alive and the normal timeouts
    /// apply from now on.
    pub(crate) fn record_response(&mut self) {
        self.reused = false;
    }

    /// Returns whether the connection has been idle for so long that it may well be dead.
    pub(crate) fn may_be_stale(&self) -> bool {
        // If the clock was set back, the idle time is unknown and counts as too long.
        let idle_time = self.session.idle_since.elapsed();
        let was_used_recently = idle_time.is_ok_and(|time| time <= IDLE_THRESHOLD);
        self.reused && !was_used_recently
    }

    /// Returns the underlying sqlx connection, which is outside any transaction.
    pub fn pg_connection(&mut self) -> &mut PgConnection {
        &mut self.session.pg
    }

    /// Returns the connection to the store for reuse.
    pub fn keep(mut self) {
        self.session.idle_since = SystemTime::now();
        self.shared.lock_idle().push(self.session);
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("reused", &self.reused)
            .finish_non_exhaustive()
    }
}

/// An sqlx connection, and what is known about its server session.
pub(crate) struct Session {
    pub(crate) pg: PgConnection,
    /// The kind of pooler that the connection is configured for.
    pub(crate) pooler: Pooler,
    /// The inbox's statements, in the form that this pooler needs.
    pub(crate) statements: Arc<Statements>,
    /// Whether sqlx's transaction depth has been raised: see [`depth`].
    pub(crate) has_raised_depth: bool,
    /// The number of [`Claim`](crate::Claim)s created in this session, which shows whether a Rust
    /// handler may already have used the session.
    pub(crate) handler_count: u32,
    /// Whether the session currently has the settings for SQL-statement handlers.
    pub(crate) has_statement_settings: bool,
    /// Whether Citus is installed. Only SQL-statement handlers look this up.
    pub(crate) has_citus: Option<bool>,
    /// The names of the inbox's statements that are prepared in this session.
    pub(crate) prepared_names: Vec<&'static str>,
    /// When the connection was last used. This is wall-clock time, which keeps running while the
    /// execution environment is frozen.
    pub(crate) idle_since: SystemTime,
    pub(super) opened_at: Instant,
}
