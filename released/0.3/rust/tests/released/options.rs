//! The new options of the inbox on Postgres, and the new metrics.

use crate::json::{ANY, assert_has};
use crate::shop::{MINUTE, Shop, booking, deliver, record};
use lambda_inbox::key::MessageId;
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Inbox, InboxEvent, Message, OutboxIds};
use lambda_inbox_testkit::consumer::{Consumer, InProcess};
use serde_json::{Value, json};

async fn column(shop: &Shop, sql: &'static str) -> Vec<String> {
    let mut connection = shop.database.connect().await.unwrap();
    sqlx::query_scalar(sql)
        .fetch_all(&mut connection)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_lasting_id_is_that_of_the_packages() {
    async fn invoice(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        assert_eq!(message.kafka_key(), None::<Vec<u8>>);
        let queue = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo";
        publish(tx, Outgoing::text(queue, "lasting").group("shop")).await?;
        publish(tx, Outgoing::text(queue, "new").group("shop").fresh_id()).await?;
        Ok(())
    }
    let shop = Shop::open().await;
    column(
        &shop,
        "UPDATE lambda_inbox.outbox_salt SET salt = 'released'",
    )
    .await;
    let inbox = Inbox::builder("payments", shop.database.options()).outbox_ids(OutboxIds::Lasting);
    deliver(
        &inbox.build().unwrap().text_handler(invoice),
        [record("tea", r#"{"id": "tea"}"#)],
    )
    .await;
    let ids = "SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox ORDER BY body";
    let ids = column(&shop, ids).await;
    assert_eq!(ids[0], "fffff647-50f9-7a31-8624-4a1d2891116b");
    assert!(!ids[1].starts_with("ffff"));
}

#[tokio::test]
async fn a_group_waits_behind_a_stored_record_until_that_is_skipped() {
    let record = |offset: u8, key: &str, value: &str| -> Value {
        json!({"topic": "orders", "partition": 0, "offset": offset, "timestamp": 1_710_500_000_250_u64, "key": key, "value": value})
    };
    // In base64: "tea" for bob, and then "poison" and "cake" for ann.
    let records = [
        record(1, "Ym9i", "dGVh"),
        record(2, "YW5u", "cG9pc29u"),
        record(3, "YW5u", "Y2FrZQ=="),
    ];
    let event = json!({"eventSource": "SelfManagedKafka", "records": {"orders-0": records}});
    let shop = Shop::open().await;
    let inbox = shop
        .inbox()
        .connections(1)
        .overtake(false)
        .partition_order(false)
        .key(MessageId::new().with_content());
    let mut function = InProcess::<_, InboxEvent>::new(booking(inbox));
    function.invoke(event, MINUTE).await;
    assert_eq!(shop.bookings().await, ["tea"]);
    assert_eq!(
        column(&shop, "SELECT message_id FROM lambda_inbox.inbox").await,
        ["bdfed45cd803f319c06b4a394b368d200bcef0d8667045127cedd0a41b6df17d"]
    );
    assert_has(
        &shop.inboxctl("parked list").await,
        json!({"records": [{"message_id": "0:3:1710500000250", "status": "stored"}], "last_commits": {"shop": ANY}}),
    );
    assert_has(
        &shop.inboxctl("parked skip 0:2:1710500000250 --yes").await,
        json!({"changed": 1, "stored": ANY, "overtaken": ANY}),
    );
    function
        .invoke(json!({"lambdaInbox": "parked"}), MINUTE)
        .await;
    assert_eq!(shop.bookings().await, ["cake", "tea"]);
}

#[test]
fn the_metrics_keep_their_names() {
    use lambda_inbox_functions::metrics::{OLDEST_WAITING_RECORD, PARKED_RECORDS};
    assert_eq!(
        lambda_inbox::metrics::SHARED_NAMES,
        "lambda_inbox.inbox.shared_names"
    );
    assert_eq!(PARKED_RECORDS, "lambda_inbox.prune.parked_records");
    assert_eq!(
        OLDEST_WAITING_RECORD,
        "lambda_inbox.prune.oldest_waiting_record"
    );
}
