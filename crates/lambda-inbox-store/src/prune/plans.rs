//! Tests that each statement of the prune finds its rows by an index. The tables are large enough for Postgres to have
//! a choice. A scan of the whole table would find the same rows, but take far too long with a hundred million keys.

use super::sql;
use crate::schema::Schema;
use crate::tables::migrate;
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::postgres::{PgArguments, Postgres};
use sqlx::query::Query;
use sqlx::{AssertSqlSafe, PgConnection, Row};

const ROWS: i32 = 40_000;
const FOURTEEN_DAYS: f64 = 14.5 * 86_400.0;

/// A database with two months of keys of two consumers, and with statistics.
async fn database() -> (TestDatabase, PgConnection) {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let schema = Schema::default();
    migrate(&mut connection, &schema).await.unwrap();
    let fill = format!(
        "INSERT INTO lambda_inbox.inbox \
         (consumer, source, message_id, sent_at, processed_at, fingerprint) \
         SELECT CASE n % 2 WHEN 0 THEN 'payments' ELSE 'refunds' END, 'sqs', n::text, \
           now() - interval '2 minutes' * n, now() - interval '2 minutes' * n, '\\x00' \
         FROM generate_series(1, {ROWS}) AS n; ANALYZE lambda_inbox.inbox"
    );
    sqlx::raw_sql(AssertSqlSafe(fill))
        .execute(&mut connection)
        .await
        .unwrap();
    let fill = format!(
        "INSERT INTO lambda_inbox.inbox_failure (failed_at, consumer, outcome, error, receive_count) \
         SELECT now() - interval '2 minutes' * n, 'payments', 'failed', 'no', 1 \
         FROM generate_series(1, {ROWS}) AS n; ANALYZE lambda_inbox.inbox_failure"
    );
    sqlx::raw_sql(AssertSqlSafe(fill))
        .execute(&mut connection)
        .await
        .unwrap();
    let fill = format!(
        "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, status, done_at) \
         SELECT gen_random_uuid(), 'queue', '', '{{}}', 0, 'sent', now() - interval '2 minutes' * n \
         FROM generate_series(1, {ROWS}) AS n; ANALYZE lambda_inbox.outbox"
    );
    sqlx::raw_sql(AssertSqlSafe(fill))
        .execute(&mut connection)
        .await
        .unwrap();
    (database, connection)
}

type Bound = Query<'static, Postgres, PgArguments>;

async fn plan(
    connection: &mut PgConnection,
    sql: &str,
    bind: impl FnOnce(Bound) -> Bound,
) -> String {
    let explain = AssertSqlSafe(format!("EXPLAIN {sql}"));
    let rows = bind(sqlx::query(explain))
        .fetch_all(connection)
        .await
        .unwrap();
    let lines: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
    lines.join("\n")
}

fn assert_plan(plan: &str, index: &str) {
    let is_by_index = plan.contains(&format!("Index Scan using {index}"))
        || plan.contains(&format!("Index Only Scan using {index}"));
    assert!(is_by_index, "{index}:\n{plan}");
    assert!(!plan.contains("Seq Scan on inbox"), "{plan}");
}

#[tokio::test]
async fn each_statement_of_the_prune_finds_its_rows_by_an_index() {
    let (_database, mut connection) = database().await;
    let schema = Schema::default();
    let keys = |query: Bound| {
        query
            .bind("payments")
            .bind(FOURTEEN_DAYS)
            .bind(0_i64)
            .bind(250_i64)
    };
    let found = plan(&mut connection, &sql::delete_keys(&schema), keys).await;
    assert_plan(&found, "inbox_processed_at");
    assert!(found.contains("Tid Scan on inbox"), "{found}");

    let found = plan(&mut connection, &sql::consumers(&schema), |query| query).await;
    assert_plan(&found, "inbox_processed_at");

    let count = |query: Bound| query.bind("payments").bind(FOURTEEN_DAYS).bind(100_i64);
    let found = plan(&mut connection, &sql::count_keys(&schema), count).await;
    assert_plan(&found, "inbox_processed_at");

    let log = |query: Bound| query.bind(FOURTEEN_DAYS).bind(0_i64).bind(250_i64);
    let found = plan(&mut connection, &sql::FAILURES.delete(&schema), log).await;
    assert_plan(&found, "inbox_failure_pkey");

    let found = plan(&mut connection, &sql::OUTBOX.delete(&schema), log).await;
    assert_plan(&found, "outbox_done");
}
