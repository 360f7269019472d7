//! Keys and IDs that databases and other services have stored. If one of them changed, its message would be processed again, so
//! never edit an expected value.

use super::strategies::{keys, outcomes, reports};
use crate::support::{MINUTE, World, ask};
use lambda_inbox::Outcome::{Duplicate, Processed};
use lambda_inbox::key::{
    Attribute, Content, Custom, DeduplicationId, EventBridge, JsonPointer, KeyStrategy, MessageId,
    Sns,
};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{HandlerError, Inbox, Message, OutboxIds};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::source::{Item, Source, pack};
use serde_json::{Value, json};

const TOPIC: &str = "arn:aws:sns:eu-central-1:111122223333:orders";
const UUID: &str = "0199c0de-71aa-7b31-8c55-3f2a9d41e6b0";
const SOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../tests/conformance/stored/sources.json"
);

fn record(body: impl ToString) -> Record {
    Record::new(body.to_string()).message_id("m-1")
}

/// Delivers an event of one record twice. `key` is the source and the ID, separated by a space.
async fn assert_key(world: &World, strategy: impl Into<KeyStrategy>, event: Value, key: &str) {
    let reports = reports(world, |inbox| inbox.key(strategy), [event.clone(), event]).await;
    assert_eq!(outcomes(&reports), [Processed, Duplicate], "{reports:?}");
    assert_eq!(keys(&reports), [key, key]);
}

#[tokio::test]
async fn each_strategy_gives_the_key_that_it_gave() {
    let order = || record(json!({"id": 17, "type": "placed"}));
    let with = |name, value: &str| order().attribute(name, "String", value);
    let fifo = |id| order().queue("orders.fifo").group("g").deduplication_id(id);
    let redriven = with("inbox-redrive", "v1;m-0;1772439300000");
    let uuid_bytes = 0x0199c0de_71aa_7b31_8c55_3f2a9d41e6b0_u128.to_be_bytes();
    let notification = record(json!({
        "Type": "Notification", "MessageId": "n-1", "TopicArn": TOPIC, "Timestamp": "2026-03-02T08:15:00Z", "Message": "tea",
    }));
    let replay = record(json!({
        "version": "0", "id": "e-1", "source": "shop.orders", "detail-type": "Placed", "time": "2026-03-02T08:15:00Z",
        "account": "111122223333", "replay-name": "march", "detail": {"id": "o-1"},
    }));
    let custom = Custom::new(|content: &Content<'_>| {
        let body = content.body.ok_or("no body")?.to_owned();
        Ok((body, content.record.message_id.clone().unwrap()))
    });

    #[rustfmt::skip]
    let cases: [(KeyStrategy, Record, &str); 16] = [
        (KeyStrategy::default(), order(), "sqs m-1"),
        (MessageId::new().into(), with("inbox-id", UUID), &format!("outbox {UUID}")),
        (MessageId::new().into(), redriven.clone(), "sqs m-0"),
        (MessageId::new().ignoring_attributes().into(), redriven, "sqs m-1"),
        (KeyStrategy::attribute("ref"), with("ref", "Ab 1"), "ref Ab 1"),
        (Attribute::new("ref").scope("web").into(), with("ref", &UUID.to_uppercase()), &format!("web {UUID}")),
        (Attribute::new("ref").into(), order().binary_attribute("ref", uuid_bytes), &format!("ref {UUID}")),
        (KeyStrategy::json_pointer("/id"), order(), "/id 17"),
        (JsonPointer::new("/id").scope("web").into(), order(), "web 17"),
        (JsonPointer::new("/id").scope_at("/type").into(), order(), "placed 17"),
        (Sns::new().into(), notification, &format!("{TOPIC} n-1")),
        (EventBridge::new().into(), replay.clone(), "shop.orders e-1"),
        (EventBridge::new().replays_run_again().into(), replay, "shop.orders e-1;replay=march"),
        (DeduplicationId::new().into(), fifo("d-1"), "orders.fifo/g d-1"),
        (DeduplicationId::new().asserted_unique().into(), fifo("d-2"), "orders.fifo/g d-2"),
        (custom.into(), record("tea"), "tea m-1"),
    ];
    let world = World::new().await;
    for (strategy, record, key) in cases {
        assert_key(&world, strategy, event([record]), key).await;
    }
}

#[cfg(feature = "edi")]
#[tokio::test]
async fn each_edi_option_gives_the_key_that_it_gave() {
    use base64::prelude::{BASE64_STANDARD, Engine};
    use lambda_inbox::key::Edi;

    const X12: &str = "ISA*00*          *00*          *ZZ*TEAHOUSE       *01*CORNERSHOP     *260302*0815*U*00401*000000052*0*P*>~IEA*0*000000052~";
    const EDIFACT: &str =
        "UNB+UNOC:4+TEAHOUSE:ZZ:DESK:TWO+CORNERSHOP:14+20260302:0815+52'UNZ+0+52'";
    let wrapped = json!({"file": BASE64_STANDARD.encode(EDIFACT)}).to_string();
    let within = Edi::new().within("/file").base64();

    #[rustfmt::skip]
    let cases = [
        (Edi::new(), X12, "x12:P:ZZ:TEAHOUSE:01:CORNERSHOP 000000052"),
        (Edi::new().with_date_time(), X12, "x12:P:ZZ:TEAHOUSE:01:CORNERSHOP 000000052:260302 0815"),
        (Edi::new(), EDIFACT, "edifact:P:ZZ:TEAHOUSE/DESK/TWO:14:CORNERSHOP 52"),
        (within.ignoring_internal_routing(), &wrapped, "edifact:P:ZZ:TEAHOUSE:14:CORNERSHOP 52"),
    ];
    let world = World::new().await;
    for (strategy, body, key) in cases {
        assert_key(&world, strategy, event([record(body)]), key).await;
    }
}

#[tokio::test]
async fn each_source_gives_the_key_that_it_gave() {
    let world = World::new().await;
    let cases: Vec<Value> = serde_json::from_slice(&std::fs::read(SOURCES).unwrap()).unwrap();
    assert_eq!(cases.len(), Source::ALL.len());
    for mut case in cases {
        let key = ["source", "id"].map(|field| case[field].as_str().unwrap());
        let key = key.join(" ");
        assert_key(&world, KeyStrategy::default(), case["event"].take(), &key).await;
    }
}

#[tokio::test]
async fn the_parts_of_a_packed_record_keep_their_keys() {
    let world = World::new().await;
    let packed = pack([("a", &b"tea"[..]), ("b", b"jam")]);
    let event = Source::Kinesis.event(&[Item::new(1, packed)]);
    let id = event["Records"][0]["eventID"].as_str().unwrap();
    let first = format!("kinesis:orders {id}");
    let reports = reports(&world, |inbox| inbox, [event]).await;
    assert_eq!(keys(&reports), [first.clone(), format!("{first}/1")]);
}

#[tokio::test]
async fn a_key_from_the_content_is_the_one_that_it_was() {
    let record = json!({
        "topic": "orders", "partition": 0, "offset": 1, "timestamp": 1_710_500_000_250_u64, "key": "Ym9i", "value": "dGVh",
    });
    let event = json!({"eventSource": "SelfManagedKafka", "records": {"orders-0": [record]}});
    let key = "kafka:orders bdfed45cd803f319c06b4a394b368d200bcef0d8667045127cedd0a41b6df17d";
    let world = World::new().await;
    assert_key(&world, MessageId::new().with_content(), event, key).await;
}

#[tokio::test]
async fn an_idempotency_key_is_the_one_that_it_was() {
    async fn check(message: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
        assert_eq!(
            message.idempotency_key(),
            "4c90e98e-a213-5585-b60e-50ea2657a92f"
        );
        Ok(())
    }
    let world = World::new().await;
    let inbox = Inbox::builder("shop", world.database.options());
    let service = inbox.build().unwrap().text_handler(check);
    let answer = world.deliver(&service, MINUTE, event([record("tea")]));
    assert_eq!(answer.await, Ok(vec![]));
}

/// The packages derive the same ID.
#[tokio::test]
async fn a_lasting_id_is_the_one_that_it_was() {
    async fn invoice(_: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let queue = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo";
        publish(tx, Outgoing::text(queue, "lasting").group("shop")).await?;
        Ok(())
    }
    let world = World::new().await;
    let mut admin = world.admin().await;
    let salt = "UPDATE lambda_inbox.outbox_salt SET salt = 'released'";
    ask(&mut admin, salt).await.unwrap();

    let inbox = world.inbox().outbox_ids(OutboxIds::Lasting);
    let service = inbox.build().unwrap().text_handler(invoice);
    let order = record(r#"{"id": "tea"}"#).message_id("tea");
    let answer = world.deliver(&service, MINUTE, event([order])).await;
    assert_eq!(answer, Ok(vec![]));

    let id = "SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox";
    assert_eq!(
        ask(&mut admin, id).await.unwrap(),
        "fffff647-50f9-7a31-8624-4a1d2891116b"
    );
}
