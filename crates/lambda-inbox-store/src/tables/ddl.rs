//! Opens and ends *maintenance transactions*, which are used for DDL and for pruning.
//!
//! These transactions override the role's settings, because its time zone or date style could shift
//! a retention cut-off, and its timeouts could let DDL block claims for too long.

use crate::schema::Schema;
use crate::sql::{execute, milliseconds};
use lambda_inbox_connect::sqlstate;
use sqlx::PgConnection;
use std::time::Duration;

/// If a transaction is idle for this long, the server assumes that the client has crashed, and ends
/// the session. [`begin`] adds the statement timeout to this value.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The `lock_timeout` for table locks.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the backoff delays for retrying DDL that could not get a lock. Claims are not blocked
/// during these delays.
pub(crate) fn retry_delays() -> std::array::IntoIter<Duration, 4> {
    [200, 400, 800, 1_600]
        .map(Duration::from_millis)
        .into_iter()
}

/// The timeouts of a maintenance transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    /// The `lock_timeout`.
    pub(crate) lock: Duration,
    /// The `statement_timeout`.
    pub(crate) statement: Duration,
}

/// Opens a maintenance transaction. No transaction is open after an error, but the connection must
/// be closed if this future is cancelled.
///
/// The transaction commits asynchronously (`synchronous_commit = off`), so that claims do not queue
/// behind its flush. If a crash undoes the transaction, the next run repeats the work.
pub(crate) async fn begin(connection: &mut PgConnection, timeouts: Timeouts) -> sqlx::Result<()> {
    // Roll back on error, because a timeout applies as soon as it is set. A short one can cancel
    // the rest of this query and leave an aborted transaction open.
    run_or_roll_back(connection, &begin_sql(timeouts)).await
}

fn begin_sql(timeouts: Timeouts) -> String {
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE; \
         SET LOCAL lock_timeout = {}; SET LOCAL statement_timeout = {}; \
         SET LOCAL idle_in_transaction_session_timeout = {}; \
         SET LOCAL timezone = 'UTC'; SET LOCAL datestyle = 'ISO, YMD'; \
         SET LOCAL synchronous_commit = off",
        milliseconds(timeouts.lock),
        milliseconds(timeouts.statement),
        milliseconds(timeouts.statement + IDLE_TIMEOUT),
    )
}

/// The lock timeouts of a transaction that runs DDL.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DdlLockTimeouts {
    /// The timeout for the advisory lock that serializes DDL in the schema.
    pub(crate) advisory: Duration,
    /// The timeout for table locks. It is short because claims queue behind waiting DDL.
    pub(crate) table: Duration,
}

impl DdlLockTimeouts {
    pub(crate) const DEFAULT: Self = Self {
        advisory: Duration::from_secs(60),
        table: LOCK_TIMEOUT,
    };
}

/// The `statement_timeout` for DDL. It limits how long one DDL statement can block claims.
pub(crate) const DDL_STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens a transaction for DDL in `schema`, and waits for the advisory lock that serializes such
/// transactions. The lock is transaction-level, so it cannot be left behind, and it works through a
/// pooler in transaction mode.
///
/// No transaction is open after an error. SQLSTATE 55P03 means that another DDL transaction did not
/// finish in time.
pub(crate) async fn begin_ddl(
    connection: &mut PgConnection,
    schema: &Schema,
    lock_timeouts: DdlLockTimeouts,
) -> sqlx::Result<()> {
    run_or_roll_back(connection, &begin_ddl_sql(schema, lock_timeouts)).await
}

pub(super) fn begin_ddl_sql(schema: &Schema, lock_timeouts: DdlLockTimeouts) -> String {
    // The statement timeout must be longer than the lock timeout, or it would end the wait first,
    // with a different SQLSTATE.
    let timeouts = Timeouts {
        lock: lock_timeouts.advisory,
        statement: lock_timeouts.advisory + DDL_STATEMENT_TIMEOUT,
    };
    // The commit is synchronous, because a migration that has reported success must survive a
    // crash. The idle timeout is shortened, so that a crashed client's lock is released before the
    // waiting clients give up.
    format!(
        "{}; SELECT pg_advisory_xact_lock({}) IS NOT NULL AS locked; \
         SET LOCAL lock_timeout = {}; SET LOCAL statement_timeout = {}; \
         SET LOCAL idle_in_transaction_session_timeout = {}; SET LOCAL synchronous_commit = on",
        begin_sql(timeouts),
        lock_key_sql(schema, "ddl"),
        milliseconds(lock_timeouts.table),
        milliseconds(DDL_STATEMENT_TIMEOUT),
        milliseconds(IDLE_TIMEOUT),
    )
}

/// These three constants describe who might be holding the lock when DDL times out. They are the
/// values for the `holder` argument of [`fix_hint`].
pub(crate) const HELD_BY_MIGRATION: &str = "another migration of this schema";
pub(crate) const HELD_BY_TRANSACTION: &str = "a transaction that uses the inbox's tables";
pub(crate) const HELD_BY_MIGRATION_OR_TRANSACTION: &str =
    "another migration of this schema, or a transaction that uses its tables,";

const PRIVILEGE_HINT: &str = "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on \
     the database if the schema does not exist yet";

/// Returns advice on how to fix failed DDL, to be appended to an error message. Returns an empty
/// string if the database error needs no explanation.
pub(crate) fn fix_hint(error: &sqlx::Error, holder: &str) -> String {
    match sqlstate(error).as_deref() {
        Some("42501") => PRIVILEGE_HINT.to_owned(),
        Some("3F000") => "; run the migrations first".to_owned(),
        Some("55P03") => format!(
            "; {holder} has held a lock for too long: let it finish, or terminate its session \
             (pg_locks and pg_stat_activity show it), then run this again"
        ),
        _ => String::new(),
    }
}

/// Commits if `result` is `Ok`, and rolls back otherwise. No transaction is open afterwards.
pub(crate) async fn commit_or_roll_back<T>(
    connection: &mut PgConnection,
    result: sqlx::Result<T>,
) -> sqlx::Result<T> {
    match result {
        // The COMMIT itself can time out.
        Ok(value) => run_or_roll_back(connection, "COMMIT").await.map(|()| value),
        Err(error) => {
            roll_back(connection).await;
            Err(error)
        }
    }
}

/// Runs `sql`, and rolls back the transaction if it fails.
pub(crate) async fn run_or_roll_back(connection: &mut PgConnection, sql: &str) -> sqlx::Result<()> {
    let result = execute(connection, sql).await;
    if result.is_err() {
        roll_back(connection).await;
    }
    result
}

/// Rolls back and ignores any error, because the server rolls back by itself if the connection is
/// lost.
async fn roll_back(connection: &mut PgConnection) {
    let _ = execute(connection, "ROLLBACK").await;
}

/// Like [`Schema::is_supported_sql`], but the condition raises Postgres's own error if there is no
/// inbox table, so that a misspelt schema name is not mistaken for an old schema.
pub(crate) fn exists_and_is_supported_sql(schema: &Schema) -> String {
    let inbox = schema.table("inbox");
    let is_supported = schema.is_supported_sql();
    format!("'{inbox}'::regclass IS NOT NULL AND {is_supported}")
}

/// Returns an SQL expression for the advisory lock key of a schema and a purpose. The schema name
/// is validated, so it is safe to interpolate.
pub(crate) fn lock_key_sql(schema: &Schema, purpose: &str) -> String {
    format!("hashtextextended('lambda_inbox/{purpose}/{schema}', 0)")
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_testkit::postgres::TestDatabase;

    /// An open transaction would make every later statement on the connection fail (25P02).
    #[tokio::test]
    async fn no_transaction_is_open_after_one_that_could_not_begin_or_commit() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let timeouts = Timeouts {
            lock: IDLE_TIMEOUT,
            statement: IDLE_TIMEOUT,
        };
        // An isolation level cannot be set after a query, so this fails with the transaction open.
        sqlx::raw_sql("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1")
            .execute(&mut connection)
            .await
            .unwrap();
        let error = begin(&mut connection, timeouts).await.unwrap_err();
        assert_eq!(sqlstate(&error).as_deref(), Some("25001"));

        begin(&mut connection, timeouts).await.unwrap();
        sqlx::raw_sql(
            "CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); \
             INSERT INTO once VALUES (1), (1)",
        )
        .execute(&mut connection)
        .await
        .unwrap();
        let error = commit_or_roll_back(&mut connection, Ok(()))
            .await
            .unwrap_err();
        assert_eq!(sqlstate(&error).as_deref(), Some("23505"));
        begin(&mut connection, timeouts).await.unwrap();
        commit_or_roll_back(&mut connection, Ok(())).await.unwrap();
    }
}
