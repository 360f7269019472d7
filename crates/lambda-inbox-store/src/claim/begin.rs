//! Opens a transaction that does not depend on the role's defaults. Another isolation level would silently break what
//! the inbox promises. Start-up options would not do, because a pooler may drop them.

use crate::connection::Connection;
use crate::connection::depth::release_savepoints;
use crate::error::{Stage, StoreError};
use crate::schema::Profile;
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::statements::Statements;
use crate::sql::template::PreparedStatement;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

pub(crate) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE";

/// How long to wait for the first answer on a kept connection, on top of what its statement may need. A firewall
/// may have dropped the socket while the environment was frozen, and then no answer ever comes.
const REUSED_ANSWER_MAX: Duration = Duration::from_secs(2);

/// Extra time for a claim on a slow server. Giving up earlier would open another connection and slow it further.
pub(super) const SLOW_CLAIM: Duration = Duration::from_secs(2);

/// Cleans the session up in the open transaction, ends it, and begins the message's own. The clean-up has a transaction
/// of its own: otherwise a roll-back of the message's would bring back what it has removed.
pub(super) fn clean_up_and_begin() -> String {
    format!("{CLEAN_UP}; END; {BEGIN}")
}

/// Undoes what an earlier handler has set in the session, and removes what it has created there. A `search_path` that stayed
/// could lead the next message to another tenant's data. LISTEN and prepared statements stay. `DISCARD ALL` cannot run with
/// other statements, and would drop the prepared claim.
pub(crate) const CLEAN_UP: &str = "RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; \
     CLOSE ALL; DISCARD TEMP; DISCARD SEQUENCES";

/// How often the server checks that its client is still there, in milliseconds.
const CLIENT_CHECK_MS: i32 = 100;

/// How long the parts of one transaction may take.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long the claim waits for another delivery of the same message (`lock_timeout`).
    pub claim_wait: Duration,
    /// How long any one statement runs (`statement_timeout`).
    pub statement: Duration,
    /// How long the transaction may sit idle (`idle_in_transaction_session_timeout`).
    pub idle: Duration,
    /// When to stop waiting for the server altogether. The connection is then closed.
    pub until: Instant,
}

/// An open transaction that holds no claim yet. If you drop it, the socket closes and the server rolls back.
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
    /// Opens a transaction and runs a prepared statement in it. One round trip. It takes two if the statement must be
    /// prepared first, or if the connection has idled: it may be dead, so we wait for the answer to BEGIN before we send
    /// the statement.
    ///
    /// `patience` is how long the statement itself may have to wait. On a kept connection we wait only a little longer
    /// than that for the first answer. After the inner error the transaction is aborted.
    pub(crate) async fn begin_with(
        mut self,
        limits: &Limits,
        statement: fn(&Statements) -> &PreparedStatement,
        arguments: &Arguments,
        patience: Duration,
    ) -> Result<(Transaction, Result<Vec<PgRow>, StoreError>), StoreError> {
        let statements = Arc::clone(&self.session.statements);
        let statement = statement(&statements);
        let to_prepare = Some(statement)
            .filter(|statement| !self.session.prepared.contains(&statement.name()))
            .and_then(PreparedStatement::prepare);
        let execute = statement.execute(arguments);
        let at_once = self.session.entered && to_prepare.is_none() && !self.has_idled();
        let (mut transaction, sql) = if at_once {
            // `begin_sql` resets the session, so the settings for SQL-statement handlers are gone.
            self.session.runs_statements = false;
            let transaction = Transaction { connection: self };
            let begin = match statement.sets_timeouts {
                true => format!("{BEGIN}; {}", clean_up_and_begin()),
                false => transaction.connection.begin_sql(limits),
            };
            (transaction, format!("{begin}; {execute}"))
        } else {
            let prepares = to_prepare.is_some();
            let sql = match self.session.entered {
                true => execute,
                false => format!("{}; {execute}", release_savepoints()),
            };
            let mut transaction = self.begin(limits, to_prepare).await?;
            let known = &mut transaction.connection.session.prepared;
            known.extend(prepares.then(|| statement.name()));
            (transaction, sql)
        };
        let until = transaction
            .connection
            .first_answer(limits.until, SLOW_CLAIM + patience);
        let rows = match timeout_at(until, transaction.connection.rows(sql)).await {
            Ok(rows) => rows.map_err(|error| StoreError::new(Stage::Claim, error)),
            Err(_) => Err(StoreError::no_answer(Stage::Claim)),
        };
        transaction.connection.has_answered();
        Ok((transaction, rows))
    }

    /// When to stop waiting for the first answer and treat the connection as dead.
    pub(crate) fn first_answer(&self, until: Instant, patience: Duration) -> Instant {
        if self.is_reused() {
            until.min(Instant::now() + REUSED_ANSWER_MAX + patience)
        } else {
            until
        }
    }

    /// Opens a transaction: READ COMMITTED, read-write, with its own timeouts, and without the settings of an
    /// earlier handler. Behind a pooler it sets only the first two, and what the role lacks. One round trip.
    ///
    /// A connection's first transaction has savepoints. [Release them](release_savepoints) before a handler runs in it.
    ///
    /// Cancel safe: a dropped call closes the connection.
    ///
    /// # Errors
    /// [`StoreError`] of stage [`Stage::Begin`]; the connection is closed.
    pub(super) async fn begin(
        mut self,
        limits: &Limits,
        prepare: Option<String>,
    ) -> Result<Transaction, StoreError> {
        let until = self.first_answer(limits.until, Duration::ZERO);
        match timeout_at(until, self.send_begin(limits, prepare)).await {
            Ok(Ok(())) => {
                self.has_answered();
                Ok(Transaction { connection: self })
            }
            Ok(Err(error)) => Err(self.not_begun(error)),
            Err(_) => Err(StoreError::no_answer(Stage::Begin)),
        }
    }

    async fn send_begin(
        &mut self,
        limits: &Limits,
        prepare: Option<String>,
    ) -> Result<(), sqlx::Error> {
        let mut sql = self.begin_sql(limits);
        if let Some(prepare) = prepare {
            // The prepared statement survives a roll-back.
            let check = self.table().check();
            sql = format!("{sql}; {check}; {prepare}");
        }
        self.session.runs_statements = false;
        match self.session.entered {
            true => self.rows(sql).await.map(drop),
            false => self.session.enter(sql).await,
        }
    }

    /// Runs one simple query of our own making.
    pub(crate) async fn rows(&mut self, sql: String) -> Result<Vec<PgRow>, sqlx::Error> {
        sqlx::raw_sql(AssertSqlSafe(sql))
            .fetch_all(&mut self.session.pg)
            .await
    }
}

impl Connection {
    /// The SQL that opens a transaction with its own limits. Every value is a number of ours, so the text is safe to
    /// build. On a direct connection the claim's own statement sets `lock_timeout`.
    ///
    /// Behind a pooler we set only what the role lacks: see [`Missing`](crate::connection::missing_settings::Missing).
    pub(crate) fn begin_sql(&self, limits: &Limits) -> String {
        let statement = milliseconds(limits.statement);
        let idle = milliseconds(limits.idle);
        match self.table().profile {
            Profile::Direct => format!(
                "{BEGIN}; {}; SET LOCAL statement_timeout = {statement}; \
                 SET LOCAL idle_in_transaction_session_timeout = {idle}",
                clean_up_and_begin()
            ),
            Profile::Pooled => [
                ("lock_timeout", milliseconds(limits.claim_wait)),
                ("statement_timeout", statement),
                ("idle_in_transaction_session_timeout", idle),
                ("client_connection_check_interval", CLIENT_CHECK_MS),
                // The server reads a number as yes or no.
                ("synchronous_commit", 1),
            ]
            .into_iter()
            .filter(|(name, _)| self.shared.lacks(name))
            .fold(BEGIN.to_owned(), |sql, (name, value)| {
                format!("{sql}; SET LOCAL {name} = {value}")
            }),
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
        let claimed = connection
            .claim(&[entry(id)], Hints::default(), &limits())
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
    async fn nothing_but_begin_is_waited_for_on_a_connection_that_has_idled() {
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
        connection.session.kept_at = SystemTime::now() - MINUTE;
        proxy.reset_round_trips();
        connection = commit(connection, "m-3").await;
        assert_eq!(proxy.round_trips(), 3);

        // The firewall has dropped the connection. We notice it in seconds, not at the deadline.
        connection.keep();
        connection = slot.connection(until).await.unwrap();
        connection.session.kept_at = SystemTime::now() - MINUTE;
        proxy.black_hole(true);
        let failure = connection
            .claim(&[entry("m-4")], Hints::default(), &limits())
            .await
            .unwrap_err();
        assert_eq!(
            (failure.error.stage(), failure.error.kind()),
            (Stage::Begin, ErrorKind::Connection)
        );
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
            connection.session.kept_at = SystemTime::now() - MINUTE;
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
        // Reads the answer to the clean-up, so that it does not count below.
        connection.rows("SELECT".to_owned()).await.unwrap();
        connection.keep();

        proxy.reset_round_trips();
        let connection = run(slot.connection(until).await.unwrap(), "m-2").await;
        // One checks the connection, one runs the statement. Nobody waits for the clean-up behind it.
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
