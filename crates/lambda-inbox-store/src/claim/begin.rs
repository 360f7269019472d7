//! Opens a message's transaction. On a direct connection (one without a pooler), it first resets
//! whatever an earlier handler has changed in the session.

use crate::connection::depth::release_savepoints_sql;
use crate::connection::{Connection, IsolationLevel};
use crate::error::{Stage, StoreError};
use crate::schema::Profile;
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::statements::{Statements, cap_statement_timeout_sql};
use crate::sql::template::PreparedStatement;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Opens the transaction that resets the session. The level is stated so that it never waits for a
/// serializable snapshot, and READ WRITE makes a standby reject it.
const BEGIN_CLEAN_UP: &str = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE";

/// How long to wait for the first response on a reused connection. A firewall may have dropped the
/// connection while the execution environment was frozen, and then no response ever arrives. A
/// claim gets extra time only if the connection was used recently.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A statement counts as quick if it is expected to take at most this long. After a connection has
/// been idle, only a quick statement is sent together with BEGIN, because a slow response could be
/// mistaken for a dead connection.
const QUICK_STATEMENT_THRESHOLD: Duration = Duration::from_secs(1);

/// The extra time to wait for a claim's response on a recently used connection, where a delay
/// probably means that the server is slow. Giving up earlier would open another connection, which
/// would slow the server further.
pub(super) const SLOW_SERVER_ALLOWANCE: Duration = Duration::from_secs(2);

/// Returns SQL that commits the open transaction, which has reset the session with
/// [`CLEAN_UP_SQL`], and begins the message's. The reset is committed separately, because rolling
/// back the message would otherwise undo it.
///
/// BEGIN reads the user's defaults. The SET [makes the session read-only](crate::connection). It is
/// committed so that a handler's ROLLBACK cannot undo it, and AND CHAIN keeps the modes.
pub(super) fn begin_after_clean_up_sql(level: Option<IsolationLevel>) -> String {
    format!(
        "END; {}; SET default_transaction_read_only = on; END AND CHAIN",
        begin_at_sql(level)
    )
}

/// Returns a BEGIN for `level`, or for the session's default level.
fn begin_at_sql(level: Option<IsolationLevel>) -> String {
    format!("BEGIN {}", level.map_or("", IsolationLevel::mode_sql))
}

/// Removes the settings and objects that an earlier handler left in the session. For example, a
/// leftover `search_path` could direct the next message to another tenant's data.
///
/// LISTEN registrations and prepared statements remain. `DISCARD ALL` is not an option, because it
/// cannot share a query with other statements and would drop the prepared claim.
pub(crate) const CLEAN_UP_SQL: &str = "RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; \
     CLOSE ALL; DISCARD TEMP; DISCARD SEQUENCES";

/// How often the server checks that its client is still connected, in milliseconds.
const CLIENT_CHECK_INTERVAL_MS: i32 = 100;

/// The time limits of one transaction.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long the claim waits for another delivery of the same message (`lock_timeout`).
    pub claim_wait: Duration,
    /// How long a single statement may run, unless the session's `statement_timeout` is shorter.
    pub statement: Duration,
    /// How long the transaction may be idle (`idle_in_transaction_session_timeout`).
    pub idle: Duration,
    /// When the client stops waiting for the server and closes the connection.
    pub until: Instant,
}

/// An open transaction that is not a [`Claim`](super::Claim) yet. Dropping it closes the socket,
/// and the server rolls back.
#[must_use = "dropping a transaction closes its connection"]
pub(crate) struct Transaction {
    pub(crate) connection: Connection,
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").finish_non_exhaustive()
    }
}

impl Connection {
    /// Opens a message's transaction and runs a prepared statement in it, normally in one round
    /// trip.
    ///
    /// BEGIN gets a round trip of its own if this is the connection's first transaction, if the
    /// statement must be prepared, or if the connection has been idle and the statement may be
    /// slow.
    ///
    /// `expected_wait` is how long the statement itself may have to wait. A reused connection
    /// counts as dead if its first response takes much longer than that.
    ///
    /// # Errors
    /// The outer `Err` means that BEGIN failed in its own round trip, and the connection is closed.
    /// After an inner `Err`, the caller must end the transaction.
    pub(crate) async fn begin_with(
        mut self,
        limits: &Limits,
        select_statement: fn(&Statements) -> &PreparedStatement,
        arguments: &Arguments,
        expected_wait: Duration,
    ) -> Result<(Transaction, Result<Vec<PgRow>, StoreError>), StoreError> {
        let level = self.shared.isolation.level;
        let statements = Arc::clone(&self.session.statements);
        let statement = select_statement(&statements);
        let is_prepared = self.session.prepared_names.contains(&statement.name());
        let prepare_sql = if is_prepared {
            None
        } else {
            statement.prepare_sql()
        };
        let execute_sql = statement.execute_sql(arguments);
        // If an idle connection does not respond, it is more likely dead than slow. So give up on
        // it early, while there is still time to retry the claim on a new connection.
        let (may_share_round_trip, extra_time) = if self.may_be_stale() {
            (expected_wait <= QUICK_STATEMENT_THRESHOLD, Duration::ZERO)
        } else {
            (true, SLOW_SERVER_ALLOWANCE + expected_wait)
        };
        // A connection's first BEGIN needs its own round trip, because it also raises sqlx's
        // transaction depth: see `begin`.
        let fits_one_round_trip =
            self.session.has_raised_depth && prepare_sql.is_none() && may_share_round_trip;
        let (mut transaction, sql) = if fits_one_round_trip {
            // On a direct connection, the SQL below resets the session, which removes any settings
            // that were made for an SQL-statement handler.
            self.session.has_statement_settings = false;
            let transaction = Transaction { connection: self };
            let begin = if statement.sets_timeouts {
                format!(
                    "{BEGIN_CLEAN_UP}; {CLEAN_UP_SQL}; {}",
                    begin_after_clean_up_sql(level)
                )
            } else {
                transaction.connection.begin_sql(level, limits)
            };
            (transaction, format!("{begin}; {execute_sql}"))
        } else {
            let needs_prepare = prepare_sql.is_some();
            let sql = if self.session.has_raised_depth {
                execute_sql
            } else {
                format!("{}; {execute_sql}", release_savepoints_sql())
            };
            let mut transaction = self.begin(level, limits, prepare_sql).await?;
            if needs_prepare {
                let session = &mut transaction.connection.session;
                session.prepared_names.push(statement.name());
            }
            (transaction, sql)
        };
        let until = transaction
            .connection
            .first_response_deadline(limits.until, extra_time);
        let query = transaction.connection.simple_query(sql);
        let rows = match timeout_at(until, query).await {
            Ok(rows) => rows.map_err(|error| StoreError::new(Stage::Claim, error)),
            Err(_) => Err(StoreError::no_response(Stage::Claim)),
        };
        transaction.connection.record_response();
        Ok((transaction, rows))
    }

    /// Returns the deadline for the next response, after which the connection counts as dead. This
    /// is earlier than `until` only for a connection that is being reused and has not responded
    /// since it was idle.
    pub(crate) fn first_response_deadline(&self, until: Instant, extra_time: Duration) -> Instant {
        if self.is_reused() {
            until.min(Instant::now() + FIRST_RESPONSE_TIMEOUT + extra_time)
        } else {
            until
        }
    }

    /// Opens a transaction with [`begin_sql`](Self::begin_sql), and runs `prepare_sql` in the same
    /// round trip.
    ///
    /// In a connection's first transaction, this also raises sqlx's count of nested transactions,
    /// to work around a double rollback in sqlx (see [`crate::connection::depth`]). That creates
    /// savepoints, which the caller must [release](release_savepoints_sql) before a handler runs.
    ///
    /// Cancel safe: dropping the future closes the connection.
    ///
    /// # Errors
    /// [`StoreError`] at [`Stage::Begin`]. The connection is then closed.
    pub(super) async fn begin(
        mut self,
        level: Option<IsolationLevel>,
        limits: &Limits,
        prepare_sql: Option<String>,
    ) -> Result<Transaction, StoreError> {
        let until = self.first_response_deadline(limits.until, Duration::ZERO);
        match timeout_at(until, self.send_begin(level, limits, prepare_sql)).await {
            Ok(Ok(())) => {
                self.record_response();
                Ok(Transaction { connection: self })
            }
            Ok(Err(error)) => Err(self.convert_begin_error(error)),
            Err(_) => Err(StoreError::no_response(Stage::Begin)),
        }
    }

    async fn send_begin(
        &mut self,
        level: Option<IsolationLevel>,
        limits: &Limits,
        prepare_sql: Option<String>,
    ) -> Result<(), sqlx::Error> {
        // Before the session's first claim, check the schema and look for a pooler. The prepared
        // statement survives a rollback.
        let needs_check = prepare_sql.is_some() || !self.session.has_raised_depth;
        let sql = format!(
            "{}; {}",
            self.checked_begin_sql(level, limits, needs_check),
            prepare_sql.unwrap_or_default()
        );
        self.session.has_statement_settings = false;
        if self.session.has_raised_depth {
            self.simple_query(sql).await.map(drop)
        } else {
            self.session.begin_and_raise_depth(sql).await
        }
    }

    /// Runs SQL that this crate has built, using the simple query protocol, and returns the rows of
    /// all its statements.
    pub(crate) async fn simple_query(&mut self, sql: String) -> Result<Vec<PgRow>, sqlx::Error> {
        sqlx::raw_sql(AssertSqlSafe(sql))
            .fetch_all(&mut self.session.pg)
            .await
    }

    /// Returns the SQL that opens a transaction with its own limits. The limits are numbers, so they
    /// need no escaping. A shorter `statement_timeout` of the session stays.
    ///
    /// On a direct connection, the SQL first resets the session, and omits `lock_timeout`, which
    /// the claim statement sets itself. Behind a pooler, it uses SET only for [the settings that the
    /// role lacks](crate::connection::missing_settings::MissingSettings).
    pub(crate) fn begin_sql(&self, level: Option<IsolationLevel>, limits: &Limits) -> String {
        self.checked_begin_sql(level, limits, false)
    }

    /// Like [`begin_sql`](Self::begin_sql). If `needs_check` is true, a direct connection also runs
    /// [`Table::check_sql`](crate::Table), before it changes a session that may belong to a pooler.
    fn checked_begin_sql(
        &self,
        level: Option<IsolationLevel>,
        limits: &Limits,
        needs_check: bool,
    ) -> String {
        let table = self.table();
        let idle_ms = milliseconds(limits.idle);
        let cap_timeout = cap_statement_timeout_sql(&table.schema, limits.statement, true);
        match table.profile {
            Profile::Direct => format!(
                "{BEGIN_CLEAN_UP}; {CLEAN_UP_SQL}; {}; {}; {cap_timeout}; \
                 SET LOCAL idle_in_transaction_session_timeout = {idle_ms}",
                if needs_check {
                    table.check_sql()
                } else {
                    String::new()
                },
                begin_after_clean_up_sql(level)
            ),
            Profile::Pooled => {
                let mut sql = format!("{}; {cap_timeout}", begin_at_sql(level));
                if !self.shared.isolation.allows_late_locks {
                    // Nothing releases the advisory locks that others have left in this session.
                    // This extends the timeout's SELECT, because another statement would cost more.
                    let schema = table.schema.quoted();
                    sql += &format!(" OR NOT {schema}.watch_locks(false)");
                }
                for (name, value) in [
                    ("lock_timeout", milliseconds(limits.claim_wait)),
                    ("idle_in_transaction_session_timeout", idle_ms),
                    ("client_connection_check_interval", CLIENT_CHECK_INTERVAL_MS),
                    // Postgres accepts 1 for `on`.
                    ("synchronous_commit", 1),
                ] {
                    if self.shared.role_lacks(name) {
                        sql += &format!("; SET LOCAL {name} = {value}");
                    }
                }
                sql
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        CarriedOver, ClaimOrConnection, Consumer, Entry, ErrorKind, Fingerprint, Hints, Key,
        Schema, Settled, Status, Store,
    };
    use lambda_inbox_testkit::postgres::TestDatabase;
    use lambda_inbox_testkit::proxy::Proxy;
    use std::num::NonZeroUsize;
    use std::time::SystemTime;

    const MINUTE: Duration = Duration::from_secs(60);

    fn limits() -> Limits {
        Limits {
            claim_wait: Duration::from_millis(250),
            statement: MINUTE,
            idle: MINUTE,
            until: Instant::now() + MINUTE,
        }
    }

    fn entry(id: &str) -> Arc<Entry> {
        Arc::new(Entry {
            consumer: Consumer::new("payments").unwrap(),
            key: Key::new("sqs", id).unwrap(),
            sent_at: None,
            status: Status::Processed,
            fingerprint: Fingerprint::of_body("x"),
            legacy: None,
            transport_message_id: id.into(),
        })
    }

    async fn commit(connection: Connection, id: &str) -> Connection {
        commit_within(connection, id, &limits()).await
    }

    async fn commit_within(connection: Connection, id: &str, limits: &Limits) -> Connection {
        let claimed = connection
            .claim(&[entry(id)], Hints::default(), limits)
            .await
            .unwrap();
        let ClaimOrConnection::Claim(claim) = claimed.claim_or_connection else {
            panic!("{claimed:?}");
        };
        let settled = claim.settle(Instant::now() + MINUTE, None).await;
        let Settled::Committed(CarriedOver::Connection(Some(connection))) = settled else {
            panic!("{settled:?}");
        };
        connection
    }

    #[tokio::test]
    async fn after_a_pause_only_a_claim_that_may_be_slow_sends_begin_separately() {
        let database = TestDatabase::create().await.unwrap();
        let schema = Schema::default();
        crate::migrate(&mut database.connect().await.unwrap(), &schema)
            .await
            .unwrap();
        let proxy = Proxy::start(database.options().get_host(), database.options().get_port())
            .await
            .unwrap();
        let options = proxy.options(&database.options());
        let store = Store::new(options, schema, NonZeroUsize::MIN);
        let slot = store.slot().await;
        let until = Instant::now() + MINUTE;
        commit(slot.connection(until).await.unwrap(), "m-1")
            .await
            .keep();

        // One for begin and claim, one for settle.
        proxy.reset_round_trips();
        let mut connection = commit(slot.connection(until).await.unwrap(), "m-2").await;
        assert_eq!(proxy.round_trips(), 2);

        connection.keep();
        connection = slot.connection(until).await.unwrap();
        connection.session.idle_since = SystemTime::now() - MINUTE;
        proxy.reset_round_trips();
        connection = commit(connection, "m-3").await;
        assert_eq!(proxy.round_trips(), 2);

        connection.keep();
        connection = slot.connection(until).await.unwrap();
        connection.session.idle_since = SystemTime::now() - MINUTE;
        let patient = Limits {
            claim_wait: MINUTE,
            ..limits()
        };
        proxy.reset_round_trips();
        connection = commit_within(connection, "m-4", &patient).await;
        assert_eq!(proxy.round_trips(), 3);

        // A firewall has dropped the connection, which is noticed long before the deadline.
        connection.keep();
        connection = slot.connection(until).await.unwrap();
        connection.session.idle_since = SystemTime::now() - MINUTE;
        proxy.black_hole(true);
        tokio::time::pause();
        let started = Instant::now();
        let failure = connection
            .claim(&[entry("m-5")], Hints::default(), &limits())
            .await
            .unwrap_err();
        assert_eq!(
            started.elapsed().as_secs(),
            FIRST_RESPONSE_TIMEOUT.as_secs()
        );
        assert_eq!(failure.error.stage(), Stage::Claim);
        assert_eq!(failure.error.kind(), ErrorKind::Connection);
        assert!(failure.connection.is_none());
    }

    #[tokio::test]
    async fn a_statement_is_not_risked_on_a_connection_that_may_be_dead() {
        let database = TestDatabase::create().await.unwrap();
        let table = crate::Table::default();
        let mut admin = database.connect().await.unwrap();
        crate::migrate(&mut admin, &table.schema).await.unwrap();
        let effect = "CREATE TABLE effect (message_id text)";
        sqlx::raw_sql(effect).execute(&mut admin).await.unwrap();
        let proxy = Proxy::start(database.options().get_host(), database.options().get_port())
            .await
            .unwrap();
        let options = proxy.options(&database.options());
        let sql = "INSERT INTO effect SELECT message_id FROM fresh";
        let statement = crate::Statement::new(sql, &table).unwrap();
        let store = Store::new(options, table, NonZeroUsize::MIN);
        let slot = store.slot().await;
        let until = Instant::now() + MINUTE;
        let run = async |mut connection: Connection, id: &str| {
            connection.session.idle_since = SystemTime::now() - MINUTE;
            let entry = entry(id);
            let rows = [crate::FreshRow {
                entry: &entry,
                body: "1",
                receive_count: 1,
                group_id: None,
            }];
            let limits = limits();
            let done = connection.run_statement(&statement, &rows, &limits);
            done.await.map(|(_, connection)| connection.unwrap())
        };
        let connection = run(slot.connection(until).await.unwrap(), "m-1").await;
        let mut connection = connection.unwrap();
        // Read the response to the clean-up, so that it is not counted below.
        connection.simple_query("SELECT".to_owned()).await.unwrap();
        connection.keep();

        proxy.reset_round_trips();
        let connection = run(slot.connection(until).await.unwrap(), "m-2").await;
        // One round trip checks the connection, and one runs the statement. The clean-up that
        // follows is not awaited.
        assert!(
            (2..=3).contains(&proxy.round_trips()),
            "{}",
            proxy.round_trips()
        );

        connection.unwrap().keep();
        let connection = slot.connection(until).await.unwrap();
        proxy.black_hole(true);
        let failure = run(connection, "m-3").await.unwrap_err();
        assert_eq!(failure.error.stage(), Stage::Begin);
    }
}
