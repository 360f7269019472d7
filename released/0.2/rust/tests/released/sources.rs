//! Kinesis, DynamoDB streams, Kafka, RabbitMQ and ActiveMQ: their events, keys and responses.

use crate::json::assert_has;
use crate::shop::{MINUTE, Shop, booking, insert};
use lambda_inbox::key::KeyStrategy;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{HandlerError, InboxEvent, InboxService, Message};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::source::{Item, Source, pack};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;

pub async fn invoke(service: &InboxService, event: Value) -> Invocation {
    InProcess::<_, InboxEvent>::new(service.clone())
        .invoke(event, MINUTE)
        .await
}

/// Delivers an event that the source may forget afterwards.
pub async fn finish(service: &InboxService, event: Value) {
    let ended = invoke(service, event).await;
    let Invocation::Response(bytes) = &ended else {
        panic!("{ended:?}")
    };
    let response: Value = serde_json::from_slice(bytes).unwrap();
    assert_eq!(response["batchItemFailures"], json!([]));
}

/// Books what the handler knows of a record, as JSON.
async fn describe(
    message: &Message<Vec<u8>>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    let sent_at = message
        .sent_at()
        .map(|it| it.duration_since(UNIX_EPOCH).unwrap().as_secs());
    let seen = json!({
        "source": message.key().source(), "id": message.key().id(), "message_id": message.message_id(),
        "group": message.group_id(), "ref": message.attribute_text("ref"), "sent_at": sent_at,
        "body": String::from_utf8_lossy(&message.body), "bytes": message.bytes(),
    });
    Ok(insert(connection, &seen.to_string()).await?)
}

async fn described(shop: &Shop) -> Vec<Value> {
    shop.bookings()
        .await
        .iter()
        .map(|it| serde_json::from_str(it).unwrap())
        .collect()
}

#[tokio::test]
async fn each_source_keeps_its_key_and_is_booked_once() {
    let shop = Shop::open().await;
    let service = shop.inbox().build().unwrap().bytes_handler(describe);
    let cases: Vec<Value> = serde_json::from_str(include_str!("../../../sources.json")).unwrap();
    for case in cases.iter().chain(&cases) {
        finish(&service, case["event"].clone()).await;
    }
    let booked = described(&shop).await;
    assert_eq!(booked.len(), 5);
    for case in cases {
        let seen = booked
            .iter()
            .find(|it| it["source"] == case["source"])
            .unwrap();
        assert_has(
            seen,
            json!({ "id": case["id"], "message_id": case["id"], "group": case["group"], "ref": case["ref"] }),
        );
        if case["source"] != "rabbitmq" {
            assert_eq!(seen["sent_at"], 1_710_500_000);
        }
        if case["source"] == "dynamodb:orders" {
            let body = serde_json::from_str(seen["body"].as_str().unwrap()).unwrap();
            assert_has(&body, case["event"]["Records"][0].clone());
        } else {
            assert_eq!(seen["body"], "thé");
            assert_eq!(seen["bytes"], json!("thé".as_bytes()));
        }
    }
}

#[tokio::test]
async fn the_parts_of_a_packed_record_keep_their_keys() {
    let shop = Shop::open().await;
    let service = shop.inbox().build().unwrap().bytes_handler(describe);
    let event = Source::Kinesis.event(&[Item::new(1, pack([("a", &b"tea"[..]), ("b", b"jam")]))]);
    let id = event["Records"][0]["eventID"].as_str().unwrap().to_owned();
    finish(&service, event).await;
    assert_has(
        &json!(described(&shop).await),
        json!([{ "id": id, "group": "a", "body": "tea" }, { "id": format!("{id}/1"), "group": "b", "body": "jam" }]),
    );
}

#[tokio::test]
async fn a_header_or_the_body_is_the_key_across_sources() {
    let shop = Shop::open().await;
    for key in [
        KeyStrategy::attribute("ref"),
        KeyStrategy::json_pointer("/id"),
    ] {
        let service = booking(shop.inbox().key(key));
        for (offset, source) in (0..).zip([Source::Kafka, Source::RabbitMq, Source::ActiveMq]) {
            let item = Item::new(offset, r#"{"id":"o-1"}"#).header("ref", "r-1");
            finish(&service, source.event(&[item])).await;
        }
    }
    assert_eq!(shop.bookings().await.len(), 2);
}

#[tokio::test]
async fn a_tombstone_is_none() {
    async fn book(
        message: &Message<Option<u8>>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let seen = format!("{:?} {:?}", message.body, message.bytes());
        Ok(insert(connection, &seen).await?)
    }
    let shop = Shop::open().await;
    let mut tombstone = Item::new(2, "").key("a");
    tombstone.body = None;
    let event = Source::Kafka.event(&[Item::new(1, "7").key("a"), tombstone]);
    finish(&shop.inbox().build().unwrap().handler(book), event).await;
    assert_eq!(shop.bookings().await, ["None None", "Some(7) Some([55])"]);
}

#[tokio::test]
async fn a_failure_fails_the_invocation_and_holds_up_its_group() {
    let shop = Shop::open().await;
    let items = [
        Item::new(1, "tea").key("a"),
        Item::new(2, "fail").key("a"),
        Item::new(3, "behind").key("a"),
    ];
    for source in [Source::Kinesis, Source::Kafka] {
        let ended = invoke(&booking(shop.inbox()), source.event(&items)).await;
        assert!(matches!(ended, Invocation::FunctionError(_)), "{ended:?}");
    }
    assert_eq!(shop.bookings().await, ["tea", "tea"]);
}
