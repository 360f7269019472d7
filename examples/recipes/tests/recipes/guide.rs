//! The handlers and keys that the guide describes.

use lambda_inbox::Outcome::{Duplicate, Failed, Mismatch, Processed};
use lambda_inbox::envelope::Envelope;
use lambda_inbox::key::{Custom, JsonPointer};
use lambda_inbox::redis::RedisInbox;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{
    BoxError, HandlerError, Inbox, InboxBuilder, InboxEvent, InboxService, Message, Outcome,
    handler_fn,
};
use lambda_inbox_testkit::consumer::{Consumer, InProcess};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{TestDatabase, is_left_out};
use lambda_inbox_testkit::redis::Redis;
use lambda_inbox_testkit::source::{Item, Source};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A database, and the outcomes of the messages that its inbox has got.
struct Shop {
    database: TestDatabase,
    outcomes: Arc<Mutex<Vec<Outcome>>>,
}

impl Shop {
    async fn open() -> (Self, InboxBuilder) {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        migrate(&mut connection, &Schema::default()).await.unwrap();
        let tables = "CREATE TABLE product (id bigint, name text);
                      CREATE TABLE picking (warehouse bigint, item text)";
        sqlx::raw_sql(tables)
            .execute(&mut connection)
            .await
            .unwrap();
        let outcomes = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&outcomes);
        let builder = Inbox::builder("shop", database.options())
            .on_outcome(move |report| noted.lock().unwrap().push(report.outcome));
        (Self { database, outcomes }, builder)
    }

    async fn outcomes(&self, service: InboxService, events: &[Value]) -> Vec<Outcome> {
        deliver(service, events).await;
        self.outcomes.lock().unwrap().clone()
    }

    async fn numbers(&self, sql: &'static str) -> Vec<i64> {
        let mut connection = self.database.connect().await.unwrap();
        sqlx::query_scalar(sql)
            .fetch_all(&mut connection)
            .await
            .unwrap()
    }
}

async fn deliver(service: InboxService, events: &[Value]) {
    let mut function = InProcess::<_, InboxEvent>::new(service);
    for event in events {
        let _response = function
            .invoke(event.clone(), Duration::from_secs(60))
            .await;
    }
}

fn sqs(body: &(impl ToString + ?Sized)) -> Value {
    event([Record::new(body.to_string())])
}

fn picks(inbox: Inbox) -> InboxService {
    let warehouse: i64 = 3;
    let pick = handler_fn(async move |item: &Message<String>, tx| {
        sqlx::query("INSERT INTO picking (warehouse, item) VALUES ($1, $2)")
            .bind(warehouse)
            .bind(&item.body)
            .execute(tx)
            .await?;
        Ok(())
    });
    inbox.text_handler(pick)
}

#[tokio::test]
async fn the_key_comes_from_the_body_of_an_sns_message() -> Result<(), BoxError> {
    let (shop, builder) = Shop::open().await;
    let key = JsonPointer::new("/order/id");
    let inbox = builder.unwrap([Envelope::Sns]).key(key).build()?;

    let events = ["o-1", "o-1", "o-2"].map(|id| {
        let body = json!({ "order": { "id": id } }).to_string();
        let topic = "arn:aws:sns:us-east-1:123456789012:orders";
        sqs(&json!({ "Type": "Notification", "MessageId": "n-1", "TopicArn": topic, "Message": body }))
    });
    let outcomes = shop.outcomes(picks(inbox), &events).await;
    assert_eq!(outcomes, [Processed, Duplicate, Processed]);
    assert_eq!(shop.numbers("SELECT warehouse FROM picking").await, [3, 3]);
    Ok(())
}

#[tokio::test]
async fn the_scope_comes_from_the_body() -> Result<(), BoxError> {
    let (shop, builder) = Shop::open().await;
    let key = JsonPointer::new("/order/id").scope_at("/type");
    let inbox = builder.key(key).build()?;

    let events = ["confirmed", "confirmed", "cancelled"]
        .map(|kind| sqs(&json!({ "type": kind, "order": { "id": "o-1" } })));
    let outcomes = shop.outcomes(picks(inbox), &events).await;
    assert_eq!(outcomes, [Processed, Duplicate, Processed]);
    Ok(())
}

#[tokio::test]
async fn a_function_makes_the_key() -> Result<(), BoxError> {
    let (shop, builder) = Shop::open().await;
    let key = Custom::new(|message| {
        let text = message.body.ok_or("it has no body")?;
        let (number, _) = text.split_once(';').ok_or("it has no number")?;
        Ok(("orders".to_owned(), number.to_owned()))
    });
    let inbox = builder.key(key).build()?;

    let events = ["17;ann", "17;bob", "18;ann"].map(sqs);
    let outcomes = shop.outcomes(picks(inbox), &events).await;
    assert_eq!(outcomes, [Processed, Mismatch, Processed]);
    Ok(())
}

async fn transfer(message: &Message<bool>, _: &mut PgConnection) -> Result<(), HandlerError> {
    let bank_is_closed = message.body;
    if bank_is_closed {
        let pause = Duration::from_secs(600);
        return Err(HandlerError::retry_after(pause, "the bank is closed"));
    }
    Ok(())
}

#[tokio::test]
async fn a_handler_asks_for_a_pause() -> Result<(), BoxError> {
    let (shop, builder) = Shop::open().await;
    let events = ["true", "false"].map(sqs);
    let outcomes = shop.outcomes(builder.build()?.handler(transfer), &events);
    assert_eq!(outcomes.await, [Failed, Processed]);
    Ok(())
}

#[derive(serde::Deserialize)]
struct Product {
    name: String,
}

async fn follow(
    message: &Message<Option<Product>>,
    tx: &mut PgConnection,
) -> Result<(), HandlerError> {
    let Ok(key) = message.kafka_key().unwrap_or_default().try_into() else {
        return Err(HandlerError::permanent("the key is no 64-bit number"));
    };
    let id = i64::from_be_bytes(key);
    let delete = sqlx::query("DELETE FROM product WHERE id = $1");
    delete.bind(id).execute(&mut *tx).await?;
    if let Some(product) = &message.body {
        let insert = sqlx::query("INSERT INTO product VALUES ($1, $2)");
        insert.bind(id).bind(&product.name).execute(tx).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_table_follows_a_topic() -> Result<(), BoxError> {
    let (shop, builder) = Shop::open().await;
    let (one, two) = ("\0\0\0\0\0\0\0\x01", "\0\0\0\0\0\0\0\x02");
    let records = Source::Kafka.event(&[
        Item::new(0, r#"{"name":"tea"}"#).key(one),
        Item::new(1, r#"{"name":"jam"}"#).key(two),
        Item::new(2, "null").key(one),
        Item::new(3, r#"{"name":"oil"}"#).key("short"),
    ]);
    deliver(builder.build()?.handler(follow), &[records]).await;
    assert_eq!(shop.numbers("SELECT id FROM product").await, [2]);
    Ok(())
}

static SENT: Mutex<Vec<String>> = Mutex::new(Vec::new());

async fn call_webhook(text: &str, _idempotency_key: &str) -> Result<(), HandlerError> {
    tokio::task::yield_now().await;
    SENT.lock().unwrap().push(text.to_owned());
    Ok(())
}

async fn notify(event: &Message<String>) -> Result<(), HandlerError> {
    call_webhook(&event.body, &event.idempotency_key()).await
}

#[tokio::test]
async fn a_webhook_is_called_once_on_redis() -> Result<(), BoxError> {
    if is_left_out("redis-server") {
        return Ok(());
    }
    let server = Redis::start().await?;
    let inbox = RedisInbox::builder("webhooks", server.url()).build()?;
    let event = sqs("hello");
    deliver(inbox.text_handler(notify), &[event.clone(), event]).await;
    assert_eq!(*SENT.lock().unwrap(), ["hello"]);
    Ok(())
}
