//! The [`Slot`], which hands out an idle connection or opens a new one.

use super::missing_settings::missing_settings;
use super::types::preload_types;
use super::{Connection, Session, Shared};
use crate::error::{Stage, StoreError};
use lambda_inbox_connect::Pooler;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

/// The time limit for one attempt to connect.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The first server version with `client_connection_check_interval`.
const SERVER_VERSION_MIN: u32 = 140_000;

/// A permit to use one connection. Dropping it passes the permit to the next waiting task.
pub struct Slot {
    pub(crate) shared: Arc<Shared>,
    // This would be `None` only if the semaphore were closed, which never happens.
    pub(super) _permit: Option<OwnedSemaphorePermit>,
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Slot").finish_non_exhaustive()
    }
}

impl Slot {
    /// Returns an idle connection, or opens a new one if there is none.
    ///
    /// An idle connection may have died. If its first statement fails and [`Connection::is_reused`]
    /// is true, retry on a new connection.
    ///
    /// # Errors
    /// The same as for [`Slot::fresh_connection`].
    pub async fn connection(&self, until: Instant) -> Result<Connection, StoreError> {
        match self.shared.pop_idle() {
            Some(mut session) => {
                let is_only_checked = std::mem::take(&mut session.is_only_checked);
                let mut connection = self.wrap(session, true);
                // A session's first claim takes many round trips, so it needs the time limit of a
                // new connection.
                connection.reused = !is_only_checked || connection.may_be_stale();
                Ok(connection)
            }
            None => self.fresh_connection(until).await,
        }
    }

    /// Opens a new connection, giving up after five seconds or at `until`, whichever comes first.
    ///
    /// Cancel safe: dropping the future closes the socket.
    ///
    /// # Errors
    /// [`StoreError`] at [`Stage::Connect`] if no connection is made in time, or if the server is
    /// older than PostgreSQL 14.
    pub async fn fresh_connection(&self, until: Instant) -> Result<Connection, StoreError> {
        self.shared.close_idle_if_at_limit();
        let until = until.min(Instant::now() + CONNECT_TIMEOUT);
        let (mut pg, pooler) = self.shared.route.open(until).await?;
        let statements = self.shared.route.statements_for(pooler);
        if let Some(version) = pg.server_version_num()
            && version < SERVER_VERSION_MIN
        {
            let message =
                format!("the server is version {version}, but PostgreSQL 14 or later is needed");
            return Err(StoreError::setup(Stage::Connect, message));
        }
        if pooler != Pooler::None && self.shared.missing_settings.get().is_none() {
            let missing = timeout_at(until, missing_settings(&mut pg, &statements.table))
                .await
                .map_err(|_| StoreError::no_response(Stage::Connect))?
                .map_err(|error| StoreError::new(Stage::Begin, error))?;
            // Two connections may look this up concurrently, and both get the same result.
            let _ = self.shared.missing_settings.set(missing);
        }
        if pooler == Pooler::Plain {
            timeout_at(until, preload_types(&mut pg))
                .await
                .map_err(|_| StoreError::no_response(Stage::Connect))?
                .map_err(|error| StoreError::new(Stage::Connect, error))?;
        }
        let session = Session {
            pg,
            pooler,
            statements,
            has_raised_depth: false,
            handler_count: 0,
            has_statement_settings: false,
            has_citus: None,
            prepared_names: Vec::new(),
            checked_cache_size: 0,
            idle_since: SystemTime::now(),
            is_only_checked: false,
            opened_at: Instant::now(),
        };
        Ok(self.wrap(session, false))
    }

    fn wrap(&self, session: Session, reused: bool) -> Connection {
        Connection {
            session,
            reused,
            shared: Arc::clone(&self.shared),
        }
    }
}
