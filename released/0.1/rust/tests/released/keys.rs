//! Key strategies and envelopes. Keys are stored, so another key for the same message would book it again.

use crate::edi::{EDIFACT, X12};
use crate::shop::{Shop, deliver, insert, record};
use base64::prelude::{BASE64_STANDARD, Engine};
use lambda_inbox::envelope::{BoxFuture, Envelope, PayloadResolver, S3Pointer};
use lambda_inbox::key::{
    Attribute, Content, Custom, DeduplicationId, Edi, EventBridge, JsonPointer, Key, KeyFailure,
    KeyProblem, KeyStrategy, MessageId, Sns,
};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{BoxError, Message, Outcome};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::Record;
use serde_json::{Value, json};

pub const TOPIC: &str = "arn:aws:sns:eu-central-1:111122223333:orders";
const UUID: &str = "0199c0de-71aa-7b31-8c55-3f2a9d41e6b0";
const TIME: &str = "2026-03-02T08:15:00Z";

pub fn sns(message: impl ToString) -> Value {
    json!({
        "Type": "Notification", "MessageId": "n-1", "TopicArn": TOPIC, "Subject": "order", "Timestamp": TIME,
        "Message": message.to_string(), "MessageAttributes": { "tenant": { "Type": "String", "Value": "north" } },
    })
}

pub fn event_bridge() -> Value {
    json!({
        "version": "0", "id": "e-1", "source": "shop.orders", "detail-type": "Placed", "time": TIME,
        "account": "111122223333", "replay-name": "march", "detail": { "id": "o-1" },
    })
}

#[tokio::test]
async fn each_strategy_gives_the_key_that_it_gave() {
    let shop = Shop::open().await;
    let check = async |strategy: KeyStrategy, record: Record, source: &str, id: &str| {
        for outcome in [Outcome::Processed, Outcome::Duplicate] {
            let report = shop
                .report(shop.inbox().key(strategy.clone()), record.clone())
                .await;
            assert_eq!(report.outcome, outcome, "{report:?}");
            let key = report.key.unwrap();
            assert_eq!((key.source(), key.id()), (source, id));
        }
    };
    let order = || record("m-1", json!({ "id": 17, "type": "placed" }));
    let with = |name, value: &str| order().attribute(name, "String", value);
    check(KeyStrategy::default(), order(), "sqs", "m-1").await;
    check(
        MessageId::new().into(),
        with("inbox-id", UUID),
        "outbox",
        UUID,
    )
    .await;
    let stamped = with("inbox-redrive", "v1;m-0;1772439300000").message_id("m-2");
    check(MessageId::new().into(), stamped.clone(), "sqs", "m-0").await;
    check(
        MessageId::new().ignoring_attributes().into(),
        stamped,
        "sqs",
        "m-2",
    )
    .await;

    check(
        KeyStrategy::attribute("ref"),
        with("ref", "Ab 1"),
        "ref",
        "Ab 1",
    )
    .await;
    check(
        Attribute::new("ref").scope("web").into(),
        with("ref", &UUID.to_uppercase()),
        "web",
        UUID,
    )
    .await;
    let bytes = 0x0199c0de_71aa_7b31_8c55_3f2a9d41e6b0_u128.to_be_bytes();
    check(
        Attribute::new("ref").into(),
        order().binary_attribute("ref", bytes),
        "ref",
        UUID,
    )
    .await;

    check(KeyStrategy::json_pointer("/id"), order(), "/id", "17").await;
    check(
        JsonPointer::new("/id").scope("web").into(),
        order(),
        "web",
        "17",
    )
    .await;
    check(
        JsonPointer::new("/id").scope_at("/type").into(),
        order(),
        "placed",
        "17",
    )
    .await;

    check(Sns::new().into(), record("m-1", sns("tea")), TOPIC, "n-1").await;
    let replay = record("m-1", event_bridge());
    check(
        EventBridge::new().into(),
        replay.clone(),
        "shop.orders",
        "e-1",
    )
    .await;
    check(
        EventBridge::new().replays_run_again().into(),
        replay,
        "shop.orders",
        "e-1;replay=march",
    )
    .await;

    let fifo = |id| order().queue("orders.fifo").group("g").deduplication_id(id);
    check(
        DeduplicationId::new().into(),
        fifo("d-1"),
        "orders.fifo/g",
        "d-1",
    )
    .await;
    check(
        DeduplicationId::new().asserted_unique().into(),
        fifo("d-2"),
        "orders.fifo/g",
        "d-2",
    )
    .await;

    let x12 = "x12:P:ZZ:TEAHOUSE:01:CORNERSHOP";
    check(Edi::new().into(), record("m-1", X12), x12, "000000052").await;
    check(
        Edi::new().with_date_time().into(),
        record("m-1", X12),
        x12,
        "000000052:260302 0815",
    )
    .await;
    check(
        Edi::new().into(),
        record("m-1", EDIFACT),
        "edifact:P:ZZ:TEAHOUSE/DESK/TWO:14:CORNERSHOP",
        "52",
    )
    .await;
    let edi = Edi::new()
        .within("/file")
        .base64()
        .ignoring_internal_routing();
    let wrapped = record("m-1", json!({ "file": BASE64_STANDARD.encode(EDIFACT) }));
    check(
        edi.into(),
        wrapped,
        "edifact:P:ZZ:TEAHOUSE:14:CORNERSHOP",
        "52",
    )
    .await;

    let custom = Custom::new(|content: &Content<'_>| {
        Ok((
            content.body.ok_or("no body")?.to_owned(),
            content.record.message_id.clone().unwrap(),
        ))
    });
    check(custom.into(), record("m-1", "tea"), "tea", "m-1").await;
}

#[tokio::test]
async fn a_key_is_found_without_a_database() {
    let record = serde_json::from_value(record("m-1", sns("tea")).to_value()).unwrap();
    let key = KeyStrategy::attribute("tenant")
        .key_of(&record, &[Envelope::Sns])
        .await;
    assert_eq!(key.unwrap(), Key::new("tenant", "north").unwrap());
    let error = KeyStrategy::attribute("ref")
        .key_of(&record, &[])
        .await
        .unwrap_err();
    let failure: &KeyFailure = error.downcast_ref().unwrap();
    assert!(matches!(failure.problem(), KeyProblem::Missing { .. }));
}

#[tokio::test]
async fn envelopes_are_taken_off_and_shown_to_the_handler() {
    async fn look(message: &Message<Value>, connection: &mut PgConnection) -> Result<(), BoxError> {
        let (sns, event) = (message.sns().unwrap(), message.event_bridge().unwrap());
        assert_eq!([&sns.message_id, &sns.topic_arn], ["n-1", TOPIC]);
        assert_eq!(
            [sns.subject.as_deref(), sns.timestamp.as_deref()],
            ["order", TIME].map(Some)
        );
        let tenant = &sns.attributes["tenant"];
        assert_eq!([&tenant.data_type, &tenant.value], ["String", "north"]);
        assert_eq!(
            [&event.id, &event.source, &event.detail_type],
            ["e-1", "shop.orders", "Placed"]
        );
        assert_eq!(
            [&event.time, &event.account, &event.replay_name].map(Option::as_deref),
            [TIME, "111122223333", "march"].map(Some)
        );
        Ok(insert(connection, message.body["id"].as_str().unwrap()).await?)
    }
    let shop = Shop::open().await;
    let inbox = shop
        .inbox()
        .unwrap([Envelope::Sns, Envelope::EventBridge])
        .build()
        .unwrap();
    let records = [record("m-1", sns(event_bridge())), record("bare", "tea")];
    assert_eq!(
        deliver(&inbox.handler(look), records).await,
        Invocation::failures(["bare"])
    );
    assert_eq!(shop.bookings().await, ["o-1"]);
}

#[tokio::test]
async fn an_offloaded_body_is_fetched_from_an_allowed_bucket() {
    struct Files;
    impl PayloadResolver for Files {
        fn fetch<'a>(&'a self, pointer: &'a S3Pointer) -> BoxFuture<'a, Result<String, BoxError>> {
            Box::pin(async move { Ok(format!("{}/{}", pointer.bucket, pointer.key)) })
        }
    }
    let shop = Shop::open().await;
    for (bucket, outcome) in [("ours", Outcome::Processed), ("theirs", Outcome::Poison)] {
        let pointer = json!(["software.amazon.payloadoffloading.PayloadS3Pointer", { "s3BucketName": bucket, "s3Key": "large" }]);
        let inbox = shop.inbox().payload_resolver(["ours"], Files);
        assert_eq!(shop.outcome(inbox, record(bucket, pointer)).await, outcome);
    }
    assert_eq!(shop.bookings().await, ["ours/large"]);
}
