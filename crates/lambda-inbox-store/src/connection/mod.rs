//! Connections are owned and kept by the process, not lent by a pool.
//!
//! A Lambda environment is frozen between invocations, so a pool's background work (pings, reaping, a ROLLBACK in a
//! spawned task) runs at the wrong time or not at all, and a pool hands on what a cancelled caller left behind. Here a
//! connection is only used again after [`Connection::keep`], which we call if its transaction is known to be over. In
//! every other case the socket is closed.

mod caution;
pub(crate) mod depth;
mod missing_settings;
mod pooler;
pub(crate) mod types;

use self::caution::Caution;
use self::pooler::Route;
use self::types::learn_types;
use crate::connection::missing_settings::{Missing, missing_settings};
use crate::error::{Stage, StoreError};
use crate::schema::{Schema, Table};
use crate::sql::statements::Statements;
use futures_util::TryStreamExt;
use lambda_inbox_connect::{Connector, Pooler};
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Column, Either, PgConnection, Row};
use std::fmt;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The most time that one attempt to connect may take.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// How long a connection may idle before we check that it is alive.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// The age at which a kept connection is replaced, as in sqlx's pool. sqlx remembers types for the life of a connection, and
/// a handler may hide the error after a migration has replaced one.
const AGE_MAX: Duration = Duration::from_secs(30 * 60);

/// The first server version with `client_connection_check_interval`.
const SERVER_VERSION_MIN: u32 = 140_000;

/// The inbox of one database: where it is, and the connections to it.
///
/// Cloning is cheap and shares the connections. Building a store never connects.
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    route: Route,
    schema: Schema,
    pub(crate) caution: Caution,
    slots: Arc<Semaphore>,
    idle: Mutex<Vec<Session>>,
    /// What the role lacks behind a pooler. Looked up once.
    missing: OnceLock<Missing>,
}

/// A connection of sqlx, and what we know about its session.
pub(crate) struct Session {
    pub(crate) pg: PgConnection,
    /// The pooler for which the connection was opened.
    pub(crate) pooler: Pooler,
    /// Our statements, as that pooler needs them.
    pub(crate) statements: Arc<Statements>,
    /// Whether sqlx believes that the connection is inside transactions: see [`depth`](crate::connection::depth).
    pub(crate) entered: bool,
    /// How many handlers have worked in the session.
    pub(crate) handlers: u32,
    /// Whether the session has the settings for statements that run outside our transactions.
    pub(crate) runs_statements: bool,
    /// Whether the database has Citus. We ask only before we run statements.
    pub(crate) has_citus: Option<bool>,
    /// The statements that the session knows by name.
    pub(crate) prepared: Vec<&'static str>,
    /// When the connection was last used, by the wall clock, which goes on while the environment is frozen.
    pub(crate) kept_at: SystemTime,
    opened_at: Instant,
}

impl Store {
    /// Describes the inbox in `table` of the database that `connector` connects to, used through at most
    /// `connections` connections at once.
    pub fn new(
        connector: impl Into<Connector>,
        table: impl Into<Table>,
        connections: NonZeroUsize,
    ) -> Self {
        let table = table.into();
        let slots = Semaphore::new(connections.get().min(Semaphore::MAX_PERMITS));
        Self {
            shared: Arc::new(Shared {
                route: Route::new(connector.into(), &table),
                schema: table.schema,
                caution: Caution::default(),
                slots: Arc::new(slots),
                idle: Mutex::default(),
                missing: OnceLock::new(),
            }),
        }
    }

    /// The schema of the tables.
    pub fn schema(&self) -> &Schema {
        &self.shared.schema
    }

    /// The consumer's table. Its profile changes if we find a pooler.
    pub fn table(&self) -> Table {
        let route = &self.shared.route;
        route.statements_for(route.pooler()).table.clone()
    }

    /// Closes the kept connections, and has the connector forget passwords and tokens. Connections that
    /// are in use stay open; new ones are opened when they are needed.
    ///
    /// Call it before a snapshot of the process is taken. Otherwise every copy would hold the same sockets.
    pub fn forget_connections(&self) {
        let kept = std::mem::take(&mut *self.shared.idle());
        drop(kept);
        self.shared.route.connector.forget();
    }

    /// Opens a connection if none is kept, and looks whether the table is complete. So you can find out whether there is a
    /// database before you take work for it.
    ///
    /// # Errors
    /// As [`Slot::fresh_connection`].
    pub async fn connect(&self, until: Instant) -> Result<(), StoreError> {
        if !self.shared.idle().is_empty() {
            return Ok(());
        }
        let before = self.shared.route.pooler();
        match self.connect_and_check(until).await {
            Err(_) if self.shared.route.pooler() != before => self.connect_and_check(until).await,
            checked => checked,
        }
    }

    async fn connect_and_check(&self, until: Instant) -> Result<(), StoreError> {
        let mut connection = self.slot().await.fresh_connection(until).await?;
        let check = connection.table().check();
        timeout_at(until, connection.rows(check))
            .await
            .map_err(|_| StoreError::no_answer(Stage::Begin))?
            .map_err(|error| connection.not_begun(error))?;
        connection.keep();
        Ok(())
    }

    /// Opens a connection that is never kept and takes no slot, for work that must not hold messages up.
    ///
    /// # Errors
    /// As [`Slot::fresh_connection`].
    pub async fn extra_connection(&self) -> Result<PgConnection, StoreError> {
        let until = Instant::now() + CONNECT_MAX;
        Ok(self.shared.route.open(until).await?.0)
    }

    /// Waits for the right to hold one connection. Hold no other slot while you wait, or two holders can wait for each
    /// other.
    ///
    /// Cancel safe: a dropped wait leaves the queue.
    pub async fn slot(&self) -> Slot {
        let permit = Arc::clone(&self.shared.slots).acquire_owned().await.ok();
        Slot {
            shared: Arc::clone(&self.shared),
            _permit: permit,
        }
    }

    /// How many connections nobody holds now.
    pub fn free_slots(&self) -> usize {
        self.shared.slots.available_permits()
    }

    /// The right to hold one connection, if it is free now.
    pub fn try_slot(&self) -> Option<Slot> {
        let permit = Arc::clone(&self.shared.slots).try_acquire_owned().ok()?;
        Some(Slot {
            shared: Arc::clone(&self.shared),
            _permit: Some(permit),
        })
    }
}

impl fmt::Debug for Store {
    // Written by hand: the connector may hold the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("table", &self.table())
            .finish_non_exhaustive()
    }
}

/// The right to hold one connection. If you drop it, the next waiting task gets it.
pub struct Slot {
    pub(crate) shared: Arc<Shared>,
    // None only if the semaphore were closed, which nothing does.
    _permit: Option<OwnedSemaphorePermit>,
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Slot").finish_non_exhaustive()
    }
}

impl Slot {
    /// A kept connection, or a fresh one if none is kept. A kept one may have died meanwhile. If its first statement
    /// fails and [`Connection::is_reused`] is true, try again on a fresh one.
    ///
    /// # Errors
    /// As [`Slot::fresh_connection`].
    pub async fn connection(&self, until: Instant) -> Result<Connection, StoreError> {
        match self.shared.take_kept() {
            Some(session) => Ok(self.wrap(session, true)),
            None => self.fresh_connection(until).await,
        }
    }

    /// Opens a new connection, in at most five seconds and not beyond `until`.
    ///
    /// Cancel safe: a dropped attempt closes its socket.
    ///
    /// # Errors
    /// [`StoreError`] of stage [`Stage::Connect`] if there is no connection in time, or the
    /// server is older than PostgreSQL 14.
    pub async fn fresh_connection(&self, until: Instant) -> Result<Connection, StoreError> {
        self.shared.make_room();
        let until = until.min(Instant::now() + CONNECT_MAX);
        let (mut pg, pooler) = self.shared.route.open(until).await?;
        let statements = self.shared.route.statements_for(pooler);
        if let Some(version) = pg.server_version_num().filter(|v| *v < SERVER_VERSION_MIN) {
            let text = format!("the server is version {version}, PostgreSQL 14 or later is needed");
            return Err(StoreError::setup(Stage::Connect, text));
        }
        if pooler != Pooler::None && self.shared.missing.get().is_none() {
            let missing = timeout_at(until, missing_settings(&mut pg, &statements.table))
                .await
                .map_err(|_| StoreError::no_answer(Stage::Connect))?
                .map_err(|error| StoreError::new(Stage::Begin, error))?;
            // Two connections may look this up at the same time. Both find the same.
            let _ = self.shared.missing.set(missing);
        }
        if pooler == Pooler::Plain {
            timeout_at(until, learn_types(&mut pg))
                .await
                .map_err(|_| StoreError::no_answer(Stage::Connect))?
                .map_err(|error| StoreError::new(Stage::Connect, error))?;
        }
        let session = Session {
            pg,
            pooler,
            statements,
            entered: false,
            handlers: 0,
            runs_statements: false,
            has_citus: None,
            prepared: Vec::new(),
            kept_at: SystemTime::now(),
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

impl Shared {
    /// A kept connection. Those that are too old, or were opened before we found a pooler, are closed.
    fn take_kept(&self) -> Option<Session> {
        let pooler = self.route.pooler();
        let mut idle = self.idle();
        idle.retain(|session| session.pooler == pooler && session.opened_at.elapsed() < AGE_MAX);
        idle.pop()
    }

    /// Whether the role lacks a setting that it needs behind a pooler.
    pub(crate) fn lacks(&self, name: &str) -> bool {
        self.missing
            .get()
            .is_some_and(|missing| missing.contains(&name))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Session>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes a kept connection if a slot needs its place for a fresh one. So kept and held connections together never
    /// exceed the limit.
    fn make_room(&self) {
        let mut idle = self.idle();
        if idle.len() > self.slots.available_permits() {
            idle.remove(0);
        }
    }
}

/// A connection outside any transaction. Dropping it closes the socket.
pub struct Connection {
    pub(crate) session: Session,
    reused: bool,
    pub(crate) shared: Arc<Shared>,
}

impl Connection {
    /// Whether the connection was kept from an earlier use and has not answered since. It may have died meanwhile.
    pub fn is_reused(&self) -> bool {
        self.reused
    }

    /// The consumer's table, as this connection reaches it.
    pub fn table(&self) -> &Table {
        &self.session.statements.table
    }

    /// The server has answered, so the connection is alive. Use the normal timeouts from now on.
    pub(crate) fn has_answered(&mut self) {
        self.reused = false;
    }

    /// Whether the connection has idled for so long that it may be dead.
    pub(crate) fn has_idled(&self) -> bool {
        // If the clock was set back, we do not know, and check the connection.
        let idle = self.session.kept_at.elapsed();
        self.reused && !idle.is_ok_and(|idle| idle <= IDLE_MAX)
    }

    /// Runs several of our own statements as one simple query. The first must return a column named `mark`.
    ///
    /// A handler can send a statement without waiting for the answer, for example by dropping a COPY. We then get the
    /// answer to that, which has no mark, and cannot use the connection any more.
    pub(crate) async fn finish(&mut self, sql: String, mark: &str) -> Finished {
        let mut count = 0;
        let mut is_ours = false;
        let (mut rows, mut last) = (Vec::new(), Vec::new());
        let mut answers = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_many(&mut self.session.pg);
        let result = loop {
            match answers.try_next().await {
                Ok(Some(Either::Left(_))) => {
                    count += usize::from(is_ours);
                    last = std::mem::take(&mut rows);
                }
                Ok(Some(Either::Right(row))) => {
                    is_ours |= has_mark(&row, mark);
                    rows.push(row);
                }
                Ok(None) if is_ours => break Ok(last),
                Ok(None) => break Err(answer_to_something_else()),
                Err(error) => break Err(error),
            }
        };
        Finished { count, result }
    }

    /// The connection itself, outside of any transaction.
    pub fn session(&mut self) -> &mut PgConnection {
        &mut self.session.pg
    }

    /// Keeps the connection for the next use.
    pub fn keep(mut self) {
        self.session.kept_at = SystemTime::now();
        self.shared.idle().push(self.session);
    }
}

/// The result of several statements that were sent together.
pub(crate) struct Finished {
    /// How many the server has finished, even if a later one failed.
    pub(crate) count: usize,
    /// The rows of the last one, if the server has finished all.
    pub(crate) result: sqlx::Result<Vec<PgRow>>,
}

pub(crate) fn answer_to_something_else() -> sqlx::Error {
    sqlx::Error::Protocol("an answer to something else".into())
}

/// Whether a row is the answer to what we have just asked, which named its column `mark`.
pub(crate) fn has_mark(row: &PgRow, mark: &str) -> bool {
    row.columns().iter().any(|column| column.name() == mark)
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("reused", &self.reused)
            .finish_non_exhaustive()
    }
}
