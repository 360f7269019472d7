//! Tests the outbox's sample with a duplicate and a failure, as `docs/guide/testing.md` describes.

include!("../../snippets/orders.rs");

use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{BoxError, Inbox, InboxEvent};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn create_database() -> Result<TestDatabase, BoxError> {
    let database = TestDatabase::create().await?;
    let mut connection = database.connect().await?;
    migrate(&mut connection, &Schema::default()).await?;
    sqlx::raw_sql("CREATE TABLE orders (id text, amount integer)")
        .execute(&mut connection)
        .await?;
    Ok(database)
}

async fn saved_and_published(database: &TestDatabase) -> Result<(i64, i64), BoxError> {
    let counts = "SELECT (SELECT count(*) FROM orders), (SELECT count(*) FROM lambda_inbox.outbox)";
    let mut connection = database.connect().await?;
    Ok(sqlx::query_as(counts).fetch_one(&mut connection).await?)
}

fn placed(id: &str, amount: i32) -> Record {
    let envelope = json!({
        "Type": "Notification",
        "MessageId": "n-1",
        "TopicArn": "arn:aws:sns:us-east-1:123456789012:orders",
        "Message": json!({ "order": { "id": id, "amount": amount } }).to_string(),
    });
    Record::new(envelope.to_string())
}

#[tokio::test]
async fn an_order_that_arrives_twice_is_processed_once() -> Result<(), BoxError> {
    let database = create_database().await?;
    let builder = Inbox::builder("orders", database.options());
    let mut function = InProcess::<_, InboxEvent>::new(service(builder)?);

    for _ in 0..2 {
        let response = function.invoke(event([placed("o-1", 30)]), TIMEOUT).await;
        assert_eq!(response, Invocation::success());
    }
    assert_eq!(saved_and_published(&database).await?, (1, 1));
    Ok(())
}

async fn save_and_fail(
    order: &Message<OrderPlaced>,
    tx: &mut PgConnection,
) -> Result<(), HandlerError> {
    save(order, tx).await?;
    Err("the test fails it".into())
}

#[tokio::test]
async fn a_failure_leaves_nothing_behind() -> Result<(), BoxError> {
    let database = create_database().await?;
    let inbox = Inbox::builder("orders", database.options())
        .unwrap([Envelope::Sns])
        .key(JsonPointer::new("/order/id"))
        .build()?;
    let mut function = InProcess::<_, InboxEvent>::new(inbox.handler(save_and_fail));

    let order = placed("o-2", 30).message_id("m-1");
    let response = function.invoke(event([order]), TIMEOUT).await;
    assert_eq!(response, Invocation::failures(["m-1"]));
    assert_eq!(saved_and_published(&database).await?, (0, 0));
    Ok(())
}
