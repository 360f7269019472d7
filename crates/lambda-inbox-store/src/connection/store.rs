//! The [`Store`], which limits the number of connections and keeps the idle ones.

use super::insert_strategy::InsertStrategy;
use super::pooler::Route;
use super::slot::CONNECT_TIMEOUT;
use super::{Isolation, Shared, Slot};
use crate::error::{Stage, StoreError};
use crate::schema::{Schema, Table};
use lambda_inbox_connect::Connector;
use sqlx::PgConnection;
use std::fmt;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// The inbox in one database: its table, and the connections to it.
///
/// Clones are cheap and share the connections. Creating a store does not connect.
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
}

impl Store {
    /// Creates a store for `table` in the database of `connector`, which uses at most `connections`
    /// connections at a time.
    pub fn new(
        connector: impl Into<Connector>,
        table: impl Into<Table>,
        connections: NonZeroUsize,
    ) -> Self {
        Self::with_isolation(connector, table, connections, Isolation::default())
    }

    /// Like [`Store::new`], but with the user's choices for the messages' transactions.
    pub fn with_isolation(
        connector: impl Into<Connector>,
        table: impl Into<Table>,
        connections: NonZeroUsize,
        isolation: Isolation,
    ) -> Self {
        let table = table.into();
        let slots = Semaphore::new(connections.get().min(Semaphore::MAX_PERMITS));
        Self {
            shared: Arc::new(Shared {
                route: Route::new(connector.into(), &table),
                schema: table.schema,
                isolation,
                insert_strategy: InsertStrategy::default(),
                slots: Arc::new(slots),
                idle: Mutex::default(),
                spare: tokio::sync::Mutex::default(),
                missing_settings: OnceLock::new(),
            }),
        }
    }

    /// Returns the schema that contains the inbox's tables.
    pub fn schema(&self) -> &Schema {
        &self.shared.schema
    }

    /// Returns the consumer's table. Its profile changes from `Direct` to `Pooled` if a pooler is
    /// detected.
    pub fn table(&self) -> Table {
        let route = &self.shared.route;
        route.statements_for(route.pooler()).table.clone()
    }

    /// Closes the idle connections, and makes the connector forget its passwords and tokens.
    /// Connections in use stay open, and new ones are opened on demand.
    ///
    /// Call this before a snapshot of the process is taken, or every execution environment restored
    /// from it would share the same sockets.
    pub fn forget_connections(&self) {
        let sessions = std::mem::take(&mut *self.shared.lock_idle());
        drop(sessions);
        if let Ok(mut spare) = self.shared.spare.try_lock() {
            *spare = None;
        }
        self.shared.route.connector.forget();
    }

    /// Opens a connection, and checks that the table has its primary key and its trigger. Does
    /// nothing if an idle connection exists. Use this to find out whether the database is usable
    /// before accepting work.
    ///
    /// # Errors
    /// The same as for [`Slot::fresh_connection`], or an error at `Stage::Begin` if the check
    /// fails.
    pub async fn connect(&self, until: Instant) -> Result<(), StoreError> {
        if !self.shared.lock_idle().is_empty() {
            return Ok(());
        }
        let pooler_before = self.shared.route.pooler();
        match self.connect_and_check(until).await {
            // The failure revealed a pooler, so reconnect with the settings for a pooler.
            Err(_) if self.shared.route.pooler() != pooler_before => {
                self.connect_and_check(until).await
            }
            checked => checked,
        }
    }

    async fn connect_and_check(&self, until: Instant) -> Result<(), StoreError> {
        let mut connection = self.slot().await.fresh_connection(until).await?;
        let check = connection.table().check_sql();
        timeout_at(until, connection.simple_query(check))
            .await
            .map_err(|_| StoreError::no_response(Stage::Begin))?
            .map_err(|error| connection.convert_begin_error(error))?;
        connection.keep();
        Ok(())
    }

    /// Opens an extra connection, which does not count towards the connection limit and never
    /// holds a claim. Use it for work that must not delay messages.
    ///
    /// # Errors
    /// `StoreError` at `Stage::Connect` if no connection is made within five seconds.
    pub async fn extra_connection(&self) -> Result<PgConnection, StoreError> {
        let until = Instant::now() + CONNECT_TIMEOUT;
        let (pg, _) = self.shared.route.open(until).await?;
        Ok(pg)
    }

    /// Waits for a free [`Slot`]. Do not hold another slot while waiting, because two tasks that do
    /// so can deadlock.
    ///
    /// Cancel safe: dropping the future gives up its place in the queue.
    pub async fn slot(&self) -> Slot {
        let permit = Arc::clone(&self.shared.slots).acquire_owned().await.ok();
        Slot {
            shared: Arc::clone(&self.shared),
            _permit: permit,
        }
    }

    /// Returns the number of slots that are free now.
    pub fn free_slots(&self) -> usize {
        self.shared.slots.available_permits()
    }

    /// Returns a [`Slot`] if one is free now.
    pub fn try_slot(&self) -> Option<Slot> {
        let permit = Arc::clone(&self.shared.slots).try_acquire_owned().ok()?;
        Some(Slot {
            shared: Arc::clone(&self.shared),
            _permit: Some(permit),
        })
    }
}

impl fmt::Debug for Store {
    // Not derived, because the connector may contain the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("table", &self.table())
            .finish_non_exhaustive()
    }
}

impl Slot {
    /// Returns the store that this slot belongs to.
    pub fn store(&self) -> Store {
        let shared = Arc::clone(&self.shared);
        Store { shared }
    }
}
