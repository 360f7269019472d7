//! A database with large tables. Half of the rows are from the consumer `mails`, and half from `payments`.

use lambda_inbox::tables::{Schema, create_time_ordered, migrate};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::AssertSqlSafe;
use std::collections::BTreeMap;

/// Half of this is still well above the 10,000 rows at which a count stops.
const ROWS_MIN: i64 = 30_000;

/// For each table, with its partitions: rows, and pages of its indexes. The pages show a scan that passes entries by.
pub(crate) type Reads = BTreeMap<String, (i64, i64)>;

/// What waits in the outbox.
pub(crate) enum Backlog {
    OneGroup,
    ManyGroups,
}

pub(crate) struct Tables {
    pub(crate) database: TestDatabase,
    /// Of each table.
    pub(crate) rows: i64,
    /// What had been read at the end of the last measurement.
    pub(crate) reads: Option<Reads>,
    pub(crate) too_much: Vec<String>,
}

/// The id of a consumer's key; the newest has the number 1.
pub(crate) fn id(number: i64) -> String {
    format!("{number:036}")
}

impl Tables {
    pub(crate) async fn new() -> Self {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let schema = Schema::default();
        migrate(&mut connection, &schema).await.unwrap();
        create_time_ordered(&mut connection, &schema).await.unwrap();
        let rows = std::env::var("LARGE_TABLE_ROWS").map_or(0, |rows| rows.parse().unwrap());
        let tables = Self {
            database,
            rows: ROWS_MIN.max(rows),
            reads: None,
            too_much: Vec::new(),
        };
        // Each test decides what the statistics know.
        let sql = "CREATE TABLE public.effect (message_id text); \
             DO $$ DECLARE name regclass; BEGIN \
               FOR name IN SELECT oid FROM pg_class WHERE relnamespace = 'lambda_inbox'::regnamespace AND relkind = 'r' LOOP \
                 EXECUTE format('ALTER TABLE %s SET (autovacuum_enabled = off)', name); \
               END LOOP; END $$";
        tables.run(sql).await;
        tables
    }

    pub(crate) async fn run(&self, sql: &str) {
        let mut connection = self.database.connect().await.unwrap();
        let sql = AssertSqlSafe(format!("SET search_path = lambda_inbox; {sql}"));
        sqlx::raw_sql(sql).execute(&mut connection).await.unwrap();
    }

    /// Rows of `mails` that are four to eight days old, and messages that were sent.
    pub(crate) async fn fill_with_what_was_done(&self) {
        self.fill("mails", 4, "n::text, 'sent', at").await;
    }

    /// Rows of `payments` from the last four days, and messages that wait. The oldest of them is parked.
    pub(crate) async fn fill_with_what_is_new(&self, backlog: Backlog) {
        let group = match backlog {
            Backlog::OneGroup => "'all'",
            Backlog::ManyGroups => "n::text",
        };
        let oldest = self.rows / 2;
        let outbox =
            format!("{group}, CASE n WHEN {oldest} THEN 'parked' ELSE 'waiting' END, NULL");
        self.fill("payments", 0, &outbox).await;
    }

    async fn fill(&self, consumer: &str, days_ago: u32, outbox: &str) {
        let half = self.rows / 2;
        self.run(&format!(
            "CREATE TEMP VIEW made AS SELECT n, lpad(n::text, 36, '0') AS id, \
               now() - interval '24 hours' * ({days_ago} + 4 * n::float8 / {half}) AS at FROM generate_series({half}, 1, -1) AS n; \
             INSERT INTO inbox (consumer, source, message_id, transport_message_id, processed_at, fingerprint) \
               SELECT '{consumer}', 'sqs', id, 'delivery-' || n, at, decode('00', 'hex') FROM made; \
             INSERT INTO inbox_by_time (consumer, source, message_id, sent_at, processed_at, fingerprint) \
               SELECT 'timed-{consumer}', 'sqs', id, at, at, decode('00', 'hex') FROM made; \
             INSERT INTO inbox_failure (failed_at, consumer, source, message_id, transport_message_id, outcome, error, receive_count) \
               SELECT at, '{consumer}', 'sqs', id, '{consumer}-' || n, 'failed', 'no stock', 1 FROM made; \
             INSERT INTO outbox (id, destination, body, attributes, delay_seconds, published_at, due_at, group_id, status, done_at) \
               SELECT md5('{consumer}' || n)::uuid, 'orders.fifo', '', '{{}}', 0, at, at, {outbox} FROM made"
        ))
        .await;
    }
}
