//! The state that all connections of a store share.

use super::insert_strategy::InsertStrategy;
use super::missing_settings::MissingSettings;
use super::pooler::Route;
use super::{Isolation, Session};
use crate::schema::Schema;
use sqlx::PgConnection;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;

/// An idle connection is replaced once it is this old, as in sqlx's pool. sqlx caches types for the
/// life of a connection, so the cache goes stale if a migration replaces a type. We cannot wait for
/// a query to fail and reconnect then, because a handler may hide the error.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(30 * 60);

/// The state that a [`Store`](super::Store) shares with its clones, slots and connections.
pub(crate) struct Shared {
    pub(super) route: Route,
    pub(super) schema: Schema,
    pub(crate) isolation: Isolation,
    pub(crate) insert_strategy: InsertStrategy,
    /// One permit for each connection that may be in use.
    pub(super) slots: Arc<Semaphore>,
    /// The connections that are waiting to be reused, with the most recently used last.
    pub(super) idle: Mutex<Vec<Session>>,
    /// The connection that records [calls](crate::calls). It does not need a slot.
    pub(crate) spare: tokio::sync::Mutex<Option<PgConnection>>,
    /// The settings that the database role needs behind a pooler but lacks. They are looked up
    /// once.
    pub(super) missing_settings: OnceLock<MissingSettings>,
}

impl Shared {
    /// Removes and returns the most recently used idle connection. First closes those that are too
    /// old, or were opened before a pooler was detected.
    pub(super) fn pop_idle(&self) -> Option<Session> {
        let pooler = self.route.pooler();
        let mut idle = self.lock_idle();
        idle.retain(|session| {
            session.pooler == pooler && session.opened_at.elapsed() < CONNECTION_AGE_MAX
        });
        idle.pop()
    }

    /// Returns whether the role lacks this setting, which it needs behind a pooler.
    pub(crate) fn role_lacks(&self, name: &str) -> bool {
        self.missing_settings
            .get()
            .is_some_and(|missing| missing.contains(&name))
    }

    pub(super) fn lock_idle(&self) -> MutexGuard<'_, Vec<Session>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the least recently used idle connection if necessary, so that a new connection does
    /// not raise the total above the limit.
    pub(super) fn close_idle_if_at_limit(&self) {
        let mut idle = self.lock_idle();
        if idle.len() > self.slots.available_permits() {
            idle.remove(0);
        }
    }
}
