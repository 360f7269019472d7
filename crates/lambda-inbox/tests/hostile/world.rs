//! The database of one case: the handlers' tables, and somebody who keeps a row locked.

use crate::finding::{Finding, Rule};
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox::tables::Schema;
use lambda_inbox_store::inspect::forget;
use lambda_inbox_store::migration_script;
use lambda_inbox_testkit::postgres::TestDatabase;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a transaction or a lock may stay after a response.
const QUIET_WITHIN: Duration = Duration::from_millis(500);

/// The trigger runs the steps of messages whose handler is one SQL statement.
const TABLES: &str = "
    CREATE TABLE effect (position bigserial, message int, steps text[] NOT NULL DEFAULT '{}');
    CREATE TABLE published (id text);
    CREATE TABLE changing (id int);
    CREATE TABLE locked AS SELECT 1 AS id;
    CREATE TABLE deferred (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);
    CREATE FUNCTION perform() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE step text;
    BEGIN
        FOREACH step IN ARRAY new.steps LOOP EXECUTE step; END LOOP;
        RETURN new;
    END $$;
    CREATE TRIGGER perform BEFORE INSERT ON effect FOR EACH ROW EXECUTE FUNCTION perform();";

pub(crate) const MEND: &str = "CREATE OR REPLACE FUNCTION perform() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END'";

/// If nothing commits, a stream waits for an hour. So each invocation counts as a quarter of one.
const AGE: &str = "
    UPDATE lambda_inbox.inbox_parked
    SET first_failed_at = first_failed_at - interval '15 min', running_until = running_until - interval '15 min'";

/// Everything that a message could have left behind. `$1` are the backends of the test's own.
const LEFT: &str = "
    SELECT 'a transaction (' || state || '): ' || query FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> ALL ($1)
    AND (xact_start IS NOT NULL OR state LIKE 'idle in transaction%')
    UNION ALL
    SELECT 'a lock (' || locktype || ', ' || mode || ')' FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> ALL ($1)";

pub(crate) struct World {
    pub(crate) database: TestDatabase,
    pub(crate) admin: PgConnection,
    /// Holds the lock on the row of `locked`.
    _holder: PgConnection,
    own: Vec<i32>,
    columns: usize,
}

impl World {
    pub(crate) async fn new() -> Self {
        let script = migration_script(&Schema::default()) + TABLES;
        let database = TestDatabase::from_template(&script).await.unwrap();
        let mut admin = database.connect().await.unwrap();
        let mut holder = database.connect().await.unwrap();
        run(&mut holder, "BEGIN; SELECT 1 FROM locked FOR UPDATE").await;
        let mut own = Vec::new();
        for connection in [&mut admin, &mut holder] {
            let pid = sqlx::query_scalar("SELECT pg_backend_pid()");
            own.push(pid.fetch_one(connection).await.unwrap());
        }
        Self {
            database,
            admin,
            _holder: holder,
            own,
            columns: 0,
        }
    }

    /// A migration that runs between two invocations.
    pub(crate) async fn add_column(&mut self) {
        self.columns += 1;
        let sql = format!("ALTER TABLE changing ADD COLUMN more_{} int", self.columns);
        run(&mut self.admin, &sql).await;
    }

    pub(crate) async fn assert_quiet(&mut self, patience: u32) -> Result<(), Finding> {
        let deadline = Instant::now() + QUIET_WITHIN * patience;
        loop {
            // Read before the query, which may be slow.
            let is_last = Instant::now() > deadline;
            let left: Vec<String> = sqlx::query_scalar(LEFT)
                .bind(&self.own)
                .fetch_all(&mut self.admin)
                .await
                .unwrap();
            if left.is_empty() {
                return Ok(());
            }
            if is_last {
                let text = format!("after the response there still is {}", left.join(", "));
                return Err(Finding::new(Rule::LeftBehind, text));
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// The messages' numbers, in the order of their effects.
    pub(crate) async fn effects(&mut self) -> Vec<usize> {
        let sql = "SELECT message FROM effect ORDER BY position";
        let numbers: Vec<i32> = sqlx::query_scalar(sql)
            .fetch_all(&mut self.admin)
            .await
            .unwrap();
        let numbers = numbers.into_iter().map(usize::try_from);
        numbers.collect::<Result<_, _>>().unwrap()
    }

    /// Takes a message's effect back and forgets its key, as a person would.
    pub(crate) async fn forget(&mut self, number: usize, key: &str) {
        run(
            &mut self.admin,
            &format!("DELETE FROM effect WHERE message = {number}"),
        )
        .await;
        let (schema, limit) = (Schema::default(), Duration::from_secs(30));
        let forgotten = forget(&mut self.admin, &schema, "hostile", key, None, false, limit);
        assert_eq!(forgotten.await.unwrap().deleted, 1);
    }

    /// The ids of the records that have one of these statuses in the table of parked records.
    pub(crate) async fn parked(&mut self, statuses: &[&str]) -> Vec<String> {
        let sql = "SELECT message_id FROM lambda_inbox.inbox_parked WHERE status = ANY ($1)";
        let ids = sqlx::query_scalar(sql).bind(statuses);
        ids.fetch_all(&mut self.admin).await.unwrap()
    }

    pub(crate) async fn let_time_pass(&mut self) {
        run(&mut self.admin, AGE).await;
    }

    pub(crate) async fn make_due(&mut self) {
        let sql = "UPDATE lambda_inbox.inbox_parked SET status = 'due' WHERE status = 'parked'";
        run(&mut self.admin, sql).await;
    }

    /// The effect of one of `every` messages runs this statement of PL/pgSQL.
    pub(crate) async fn break_trigger(&mut self, every: usize, statement: &str) {
        let sql = format!(
            "CREATE OR REPLACE FUNCTION perform() RETURNS trigger LANGUAGE plpgsql AS $$
             BEGIN IF new.message % {every} = 0 THEN {statement}; END IF; RETURN new; END $$"
        );
        run(&mut self.admin, &sql).await;
    }

    /// The steps of a statement's messages no longer run.
    pub(crate) async fn mend_trigger(&mut self) {
        run(&mut self.admin, MEND).await;
    }

    /// The MessageIds in the inbox.
    pub(crate) async fn keys(&mut self) -> Vec<String> {
        let sql = "SELECT message_id FROM lambda_inbox.inbox";
        let keys = sqlx::query_scalar(sql).fetch_all(&mut self.admin);
        keys.await.unwrap()
    }
}

async fn run(connection: &mut PgConnection, sql: &str) {
    let sql = AssertSqlSafe(sql.to_owned());
    sqlx::raw_sql(sql).execute(connection).await.unwrap();
}
