//! Each recipe, with a real Postgres.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod adopting;
mod guide;
mod orders;
mod other_client;
mod setup;
mod simulated_call;
mod snippets;
mod telemetry;
mod tenants;

use lambda_inbox::sqlx;
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{Connector, Inbox, InboxEvent, InboxService, Message, handler_fn};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, TestDatabase, is_left_out};
use std::time::Duration;
use wiremock::matchers::header_exists;
use wiremock::{Mock, MockServer, ResponseTemplate};

async fn create_database() -> TestDatabase {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    migrate(&mut connection, &Schema::default()).await.unwrap();
    let tables = include_str!("../../snippets/recipes.sql");
    let tables = sqlx::raw_sql(tables).execute(&mut connection).await;
    tables.unwrap();
    database
}

/// Delivers two messages, twice, and returns how many rows the tables have.
async fn deliver(service: impl FnOnce(Inbox) -> InboxService, bodies: [&str; 2]) -> (i64, i64) {
    let database = create_database().await;
    let inbox = Inbox::builder("sales", database.options()).build().unwrap();
    let mut consumer = InProcess::<_, InboxEvent>::new(service(inbox));
    let event = event(bodies.map(Record::new));
    for _ in 0..2 {
        let answer = consumer
            .invoke(event.clone(), Duration::from_secs(60))
            .await;
        assert_eq!(answer, Invocation::success());
    }
    rows(&database).await
}

async fn rows(database: &TestDatabase) -> (i64, i64) {
    let mut connection = database.connect().await.unwrap();
    let rows = "SELECT (SELECT count(*) FROM sale), (SELECT count(*) FROM point)";
    sqlx::query_as(rows)
        .fetch_one(&mut connection)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_nested_transaction_that_fails_leaves_the_rest_of_the_message() {
    let sales = [r#"{"item":1,"customer":7}"#, r#"{"item":2,"customer":0}"#];
    let rows = deliver(|inbox| inbox.handler(recipes::nested::book), sales);
    assert_eq!(rows.await, (2, 1));
}

#[tokio::test]
async fn one_function_is_atomic_for_a_handler_and_for_a_route() {
    let sell = handler_fn(async |item: &Message<i64>, tx| {
        Ok(recipes::nested::sell(tx, item.body, 7).await?)
    });
    let rows_of_handler = deliver(|inbox| inbox.handler(sell), ["1", "2"]);
    assert_eq!(rows_of_handler.await, (2, 2));

    let database = create_database().await;
    let pool = sqlx::PgPool::connect_with(database.options())
        .await
        .unwrap();
    // A check constraint rejects customer 0.
    for (item, customer, is_stored) in [(1, 0, false), (2, 7, true)] {
        let mut connection = pool.acquire().await.unwrap();
        let result = recipes::nested::sell(&mut connection, item, customer).await;
        assert_eq!(result.is_ok(), is_stored, "{result:?}");
    }
    assert_eq!(rows(&database).await, (1, 1));
}

#[tokio::test]
async fn sqlxs_macros_write_in_the_messages_transaction() {
    let sales = [r#"{"item":1,"customer":7}"#, r#"{"item":2,"customer":7}"#];
    let rows = deliver(|inbox| inbox.handler(recipes::macros::book), sales);
    assert_eq!(rows.await, (0, 2));
}

#[tokio::test]
async fn a_function_for_records_becomes_a_handler() {
    let rows = deliver(
        |inbox| inbox.record_handler(recipes::record::handle),
        ["1", "2"],
    );
    assert_eq!(rows.await, (2, 0));
}

#[tokio::test]
async fn sea_orm_writes_in_the_messages_transaction() {
    let rows = deliver(|inbox| inbox.handler(recipes::sea::book), ["1", "2"]);
    assert_eq!(rows.await, (2, 0));
}

#[tokio::test]
async fn a_closure_calls_a_service_with_what_it_has_captured() {
    let carrier = MockServer::start().await;
    let accepts =
        Mock::given(header_exists("Idempotency-Key")).respond_with(ResponseTemplate::new(200));
    accepts.expect(2).mount(&carrier).await;
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let ship = recipes::closure::ship(http, carrier.uri());
    let rows = deliver(
        |inbox| inbox.handler(ship),
        [r#"{"item":1}"#, r#"{"item":2}"#],
    );
    assert_eq!(rows.await, (2, 0));
}

/// sqlx's macros have no `persistent(false)`.
#[tokio::test]
async fn sqlxs_macros_work_behind_a_pooler() {
    if is_left_out("pgbouncer") {
        return;
    }
    let database = create_database().await;
    let pooler = PgBouncer::start(&database, 1).await.unwrap();
    // Both get the same session.
    for item in [1, 2] {
        let inbox = Inbox::builder("sales", Connector::from(pooler.options()).pooled());
        let service = inbox.build().unwrap().handler(recipes::macros::book);
        let sale = Record::new(format!(r#"{{"item":{item},"customer":7}}"#));
        let mut consumer = InProcess::<_, InboxEvent>::new(service);
        let answer = consumer.invoke(event([sale]), Duration::from_secs(60));
        assert_eq!(answer.await, Invocation::success());
    }
    assert_eq!(rows(&database).await, (0, 2));
}
