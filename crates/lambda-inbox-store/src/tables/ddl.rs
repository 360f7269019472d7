//! Transactions for DDL and for the prune. They do not use the role's settings: its time zone or date style could move
//! a cut-off, and its timeouts could let DDL hold up the claims.

use crate::schema::Schema;
use crate::sql::{execute, milliseconds};
use lambda_inbox_connect::sqlstate;
use sqlx::PgConnection;
use std::time::Duration;

/// How long a transaction may sit idle beyond the time for its statements, in case its process died.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// The most time that we wait for one lock on a table.
pub(crate) const LOCK_WAIT: Duration = Duration::from_secs(2);

/// The pauses before each retry of DDL that did not get a lock. Claims go on meanwhile.
pub(crate) fn pauses() -> std::array::IntoIter<Duration, 4> {
    [200, 400, 800, 1_600]
        .map(Duration::from_millis)
        .into_iter()
}

/// How long the parts of a maintenance transaction may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// For any one lock.
    pub(crate) lock: Duration,
    /// For any one statement.
    pub(crate) statement: Duration,
}

/// Opens a transaction. After an error none is open; if you drop this in the middle, close the connection.
///
/// Not durable at once (`synchronous_commit = off`), so that claims do not wait for the disk behind it. If a crash
/// undoes it, the next run does it again.
pub(crate) async fn begin(connection: &mut PgConnection, patience: Patience) -> sqlx::Result<()> {
    // A limit holds as soon as it is set. So a short one can end the very statements that open the transaction.
    run_or_roll_back(connection, &begin_sql(patience)).await
}

fn begin_sql(patience: Patience) -> String {
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE; \
         SET LOCAL lock_timeout = {}; SET LOCAL statement_timeout = {}; \
         SET LOCAL idle_in_transaction_session_timeout = {}; \
         SET LOCAL timezone = 'UTC'; SET LOCAL datestyle = 'ISO, YMD'; \
         SET LOCAL synchronous_commit = off",
        milliseconds(patience.lock),
        milliseconds(patience.statement),
        milliseconds(patience.statement + IDLE_MAX),
    )
}

/// How long a transaction that changes tables may wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DdlWaits {
    /// For others who change tables of the same schema.
    pub(crate) others: Duration,
    /// For a lock on a table. Claims queue behind DDL that waits, so this is short.
    pub(crate) table: Duration,
}

impl DdlWaits {
    pub(crate) const USUAL: Self = Self {
        others: Duration::from_secs(60),
        table: LOCK_WAIT,
    };
}

/// The most time that one DDL statement runs. Claims may have to wait for it.
pub(crate) const DDL_STATEMENT: Duration = Duration::from_secs(30);

/// Opens a transaction that changes tables of `schema`, and waits until nobody else does. The lock belongs to the
/// transaction, so it cannot outlive it, and it also works through a pooler in transaction mode.
///
/// After an error no transaction is open. 55P03 then means that others did not finish in time.
pub(crate) async fn begin_ddl(
    connection: &mut PgConnection,
    schema: &Schema,
    waits: DdlWaits,
) -> sqlx::Result<()> {
    run_or_roll_back(connection, &begin_ddl_sql(schema, waits)).await
}

pub(super) fn begin_ddl_sql(schema: &Schema, waits: DdlWaits) -> String {
    // The statement's limit is longer than the lock's. Otherwise it would end the wait, with another SQLSTATE.
    let patience = Patience {
        lock: waits.others,
        statement: waits.others + DDL_STATEMENT,
    };
    // Durable, because nobody runs a migration again that has reported success. The idle timeout frees the lock of a
    // process that died before others give up.
    format!(
        "{}; SELECT pg_advisory_xact_lock({}) IS NOT NULL AS locked; \
         SET LOCAL lock_timeout = {}; SET LOCAL statement_timeout = {}; \
         SET LOCAL idle_in_transaction_session_timeout = {}; SET LOCAL synchronous_commit = on",
        begin_sql(patience),
        lock_key(schema, "ddl"),
        milliseconds(waits.table),
        milliseconds(DDL_STATEMENT),
        milliseconds(IDLE_MAX),
    )
}

/// Who keeps DDL waiting for a lock, as [`fix`] names them.
pub(crate) const OTHERS: &str = "another migration of this schema";
pub(crate) const TABLE_USERS: &str = "a transaction that uses the inbox's tables";
pub(crate) const ANYBODY: &str =
    "another migration of this schema, or a transaction that uses its tables,";

const MAY_NOT: &str = "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on \
     the database if the schema does not exist yet";

/// What to do about DDL that failed, as the end of an error's text. Empty if the server's answer, which
/// is the error's source, says enough.
pub(crate) fn fix(error: &sqlx::Error, holder: &str) -> String {
    match sqlstate(error).as_deref() {
        Some("42501") => MAY_NOT.to_owned(),
        Some("3F000") => "; run the migrations first".to_owned(),
        Some("55P03") => format!(
            "; {holder} holds a lock for too long: let it finish, or end its session (pg_locks and \
             pg_stat_activity show it), then run this again"
        ),
        _ => String::new(),
    }
}

/// Commits if the work succeeded, and rolls back if it did not. No transaction is open afterwards.
pub(crate) async fn finish<T>(
    connection: &mut PgConnection,
    result: sqlx::Result<T>,
) -> sqlx::Result<T> {
    match result {
        // The time may run out in the middle of the COMMIT.
        Ok(value) => run_or_roll_back(connection, "COMMIT").await.map(|()| value),
        Err(error) => {
            roll_back(connection).await;
            Err(error)
        }
    }
}

pub(crate) async fn run_or_roll_back(connection: &mut PgConnection, sql: &str) -> sqlx::Result<()> {
    let result = execute(connection, sql).await;
    if result.is_err() {
        roll_back(connection).await;
    }
    result
}

/// If the connection is gone, the server rolls back by itself.
async fn roll_back(connection: &mut PgConnection) {
    let _ = execute(connection, "ROLLBACK").await;
}

/// An advisory lock's key, as SQL: one for each schema and purpose. The schema's name is checked, so the
/// text is safe.
pub(crate) fn lock_key(schema: &Schema, purpose: &str) -> String {
    format!("hashtextextended('lambda_inbox/{purpose}/{schema}', 0)")
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_testkit::postgres::TestDatabase;

    /// Otherwise every later statement on the connection fails (25P02).
    #[tokio::test]
    async fn no_transaction_is_open_after_one_that_could_not_begin_or_commit() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let patience = Patience {
            lock: IDLE_MAX,
            statement: IDLE_MAX,
        };
        // An isolation level cannot be set after a query, so this fails with the transaction open.
        sqlx::raw_sql("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1")
            .execute(&mut connection)
            .await
            .unwrap();
        let error = begin(&mut connection, patience).await.unwrap_err();
        assert_eq!(sqlstate(&error).as_deref(), Some("25001"));

        begin(&mut connection, patience).await.unwrap();
        sqlx::raw_sql(
            "CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); \
             INSERT INTO once VALUES (1), (1)",
        )
        .execute(&mut connection)
        .await
        .unwrap();
        let error = finish(&mut connection, Ok(())).await.unwrap_err();
        assert_eq!(sqlstate(&error).as_deref(), Some("23505"));
        begin(&mut connection, patience).await.unwrap();
        finish(&mut connection, Ok(())).await.unwrap();
    }
}
