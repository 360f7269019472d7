//! What is known about a connection's server session.

use crate::sql::statements::Statements;
use lambda_inbox_connect::Pooler;
use sqlx::PgConnection;
use std::sync::Arc;
use std::time::SystemTime;
use tokio::time::Instant;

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
    /// The size of sqlx's statement cache when it was last checked for an early advisory unlock.
    pub(crate) checked_cache_size: usize,
    /// When the connection was last used. This is wall-clock time, which keeps running while the
    /// execution environment is frozen.
    pub(crate) idle_since: SystemTime,
    /// Whether the connection was opened for the deployment check, and has run nothing else.
    pub(crate) is_only_checked: bool,
    pub(super) opened_at: Instant,
}
