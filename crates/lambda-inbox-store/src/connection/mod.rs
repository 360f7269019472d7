//! Opens and reuses the connections of a process, without a connection pool.
//!
//! Lambda freezes an execution environment between invocations, so a pool's background work (pings,
//! reaping, a ROLLBACK in a spawned task) would run at the wrong time or not at all. A pool would
//! also pass on whatever state a cancelled caller left behind. Here a connection is reused only
//! after [`Connection::keep`], which is called when its transaction is known to have ended. In
//! every other case the socket is closed, and the server rolls back.
//!
//! # The read-only session
//!
//! On a direct connection (one without a pooler), the inbox sets `default_transaction_read_only =
//! on` after a message's transaction has begun, and resets it when that transaction ends. If a
//! handler ends the transaction itself, its later writes therefore fail, instead of committing
//! without the key and being repeated on redelivery. A startup option would hide the user's own
//! value, with which an operator can stop all writes.
//! [`crate::claim`] describes the other two safeguards: a deferred trigger that rejects a handler's
//! COMMIT, and a check of the transaction id before the inbox commits.
//!
//! This safeguard has two limits. A handler can bypass it by asking for another writable
//! transaction, for example with `BEGIN READ WRITE`, `ROLLBACK AND CHAIN`, or ROLLBACK followed by
//! `RESET ALL`. And behind a pooler the setting would reach other clients, so it is not used there:
//! if a handler writes after its own ROLLBACK or rejected COMMIT, that write does commit.

pub(crate) mod depth;
mod insert_strategy;
mod isolation;
mod missing_settings;
mod pooler;
mod progress;
mod session;
mod shared;
mod slot;
mod store;
pub(crate) mod types;

pub use isolation::{Isolation, IsolationLevel};
pub use slot::Slot;
pub use store::Store;

pub(crate) use progress::{QueryProgress, has_column, out_of_sync_error};
pub(crate) use session::Session;
pub(crate) use shared::Shared;

use crate::schema::Table;
use sqlx::PgConnection;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// A connection that has been idle for longer than this is treated as possibly dead.
const IDLE_THRESHOLD: Duration = Duration::from_secs(5);

/// A connection, which is outside any transaction unless a [`Claim`](crate::Claim) owns it.
/// Dropping it closes the socket.
pub struct Connection {
    pub(crate) session: Session,
    reused: bool,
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
