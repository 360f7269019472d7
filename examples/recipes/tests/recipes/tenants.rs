//! A service with tenants: row-level security, and migrations that refer to the inbox's schema.

use lambda_inbox::tables::{self, Schema};
use lambda_inbox::{BoxError, Inbox, InboxEvent};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::{AssertSqlSafe, ConnectOptions, PgPool};
use std::time::Duration;

#[tokio::test]
async fn row_level_security_keeps_the_tenants_apart() {
    let database = super::create_database().await;
    let options = database.create_role(&[]).await.unwrap();
    let role = options.get_username();
    let setup = format!(
        "CREATE TABLE account (tenant text, balance bigint); INSERT INTO account VALUES ('a', 0), ('b', 0); \
         {} GRANT USAGE ON SCHEMA lambda_inbox TO \"{role}\"; GRANT SELECT, INSERT, UPDATE ON account, lambda_inbox.inbox TO \"{role}\"",
        include_str!("../../../../packages/tests/recipes/tenants.sql")
    );
    let mut owner = database.connect().await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(setup))
        .execute(&mut owner)
        .await
        .unwrap();

    let inbox = Inbox::builder("bonus", options.clone()).build().unwrap();
    let mut consumer = InProcess::<_, InboxEvent>::new(inbox.handler(recipes::tenants::pay_bonus));
    let bodies = [
        r#"{"tenant":"a","amount":1}"#,
        r#"{"tenant":"b","amount":20}"#,
    ];
    let answer = consumer.invoke(event(bodies.map(Record::new)), Duration::from_secs(60));
    assert_eq!(answer.await, Invocation::success());
    let balances = sqlx::query_scalar::<_, i64>("SELECT balance FROM account ORDER BY tenant");
    assert_eq!(balances.fetch_all(&mut owner).await.unwrap(), [1, 20]);
}

#[ignore = "sqlx needs DATABASE_URL, so the test below runs this one"]
#[sqlx::test(migrations = false)]
async fn the_tables_exist(pool: PgPool) -> Result<(), BoxError> {
    tables::migrate(&mut pool.acquire().await?.detach(), &Schema::default()).await?;
    sqlx::migrate!().run(&pool).await?;
    sqlx::query("SELECT FROM refund, lambda_inbox.outbox")
        .execute(&pool)
        .await?;
    Ok(())
}

#[tokio::test]
async fn both_sets_of_migrations_run_under_sqlxs_test_attribute() {
    let database = TestDatabase::create().await.unwrap();
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "the_tables_exist"])
        .env("DATABASE_URL", database.options().to_url_lossy().as_str())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("1 passed"), "{text}");
}
