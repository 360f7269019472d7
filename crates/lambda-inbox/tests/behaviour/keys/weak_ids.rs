//! Ids that are the same for different events: hashes of the body, and the all-zero UUID.

use super::strategies::{outcomes, reports};
use crate::observability::telemetry::Lines;
use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, invoke, store_id};
use lambda_inbox::Outcome::{Busy, Duplicate, Processed};
use lambda_inbox::envelope::Envelope;
use lambda_inbox::key::{Custom, DeduplicationId, EventBridge, KeyStrategy, MessageId, Sns};
use lambda_inbox::{Connector, sqlx};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use serde_json::{Value, json};

const BODY: &str = r#"{"shelf":"Süd/4 📦"}"#;
const MD5: &str = "2058da6a5f1d75f965e12ba29ad19464";
const SHA1: &str = "41672e9cda611c42ee5b47aad06edd42fa77a03f";
const SHA256: &str = "5dd12cebeb8f1d121af218a56d110b12b7e9e51cfd38a957bbf920a6da3cc6d5";
const SHA256_IN_BASE64: &str = "XdEs6+uPHRIa8hilbRELErfp5Rz9OKlXu/kgpto8xtU=";
const SHA512: &str = "0fcc1827b60fde675a63970436a5bf514d406632c70dc2d5ce32ef621b5e465a8785f9844ff883847e1c36d306121c981d5e8cc045f7a40f5f0e3de75e7d3ec7";
const NIL: &str = "00000000-0000-0000-0000-000000000000";

fn fifo(body: &str, id: &str) -> Record {
    Record::new(body)
        .queue("stock.fifo")
        .group("g")
        .deduplication_id(id)
}

fn sns(id: &str) -> String {
    json!({"Type": "Notification", "MessageId": id, "TopicArn": "stock", "Message": BODY})
        .to_string()
}

fn copies(record: &Record, ids: &[&str]) -> Value {
    event(
        ids.iter()
            .map(|id| record.clone().message_id(*id).to_value()),
    )
}

async fn assert_two_events_are_booked(cases: &[(KeyStrategy, Record)], warning: &str) {
    let world = World::new().await;
    for (case, (key, record)) in cases.iter().enumerate() {
        let lines = Lines::default();
        let log = tracing_subscriber::fmt().with_writer(lines.clone());
        let _here = lambda_inbox_testkit::log::capture(log.finish());
        let service = world
            .inbox()
            .key(key.clone())
            .build()
            .unwrap()
            .record_handler(store_id);
        let (first, second) = (format!("a-{case}"), format!("b-{case}"));
        let batch = copies(record, &[&first, &second, &first]);
        assert_eq!(world.deliver(&service, MINUTE, batch).await, Ok(vec![]));
        assert_eq!(
            world.outcomes(),
            [Processed, Processed, Duplicate],
            "{case}"
        );
        assert_eq!(lines.text().matches(warning).count(), 1, "{case}");
    }
}

#[tokio::test]
async fn two_events_whose_id_is_a_hash_of_their_body_are_both_booked() {
    let symfony_without_headers = fifo(BODY, "2d98bdadaf0be14b37c5071b601a7b4834b8a958");
    let symfony = fifo(BODY, "6eb530f421a72b3c588942915898696afe1a6f7b")
        .attribute("type", "String", r"App\Count")
        .attribute(
            "X-Symfony-Messenger",
            "String",
            r#"{"X-Message-Stamp-App\\Bus":"[{}]"}"#,
        )
        .attribute("Content-Type", "String", "application/json");
    let records = [
        fifo(BODY, MD5),
        fifo(BODY, &SHA1.to_uppercase()),
        fifo(BODY, SHA512),
        fifo(BODY, SHA256_IN_BASE64),
        fifo(&sns("n-1"), SHA256),
        symfony_without_headers,
        symfony,
    ];
    let cases = records.map(|record| (DeduplicationId::new().into(), record));
    assert_two_events_are_booked(&cases, "is a hash of the body").await;
}

#[tokio::test]
async fn two_events_with_an_all_zero_uuid_are_both_booked() {
    let body = json!({"id": NIL, "source": "s", "detail-type": "t", "detail": {}}).to_string();
    let record = || Record::new(&body);
    let by_id = || KeyStrategy::attribute("id");
    let with = |id: &str| record().attribute("id", "String", id);
    let stamped = record().attribute("inbox-redrive", "String", format!("v1;{NIL};1"));
    let cases = [
        (by_id(), with(NIL)),
        (by_id(), with(&format!(" {{{NIL}}}"))),
        (by_id(), with(&NIL.replace('-', ""))),
        (by_id(), record().binary_attribute("id", [0; 16])),
        (KeyStrategy::json_pointer("/id"), record()),
        (EventBridge::new().into(), record()),
        (Sns::new().into(), Record::new(sns(NIL))),
        (MessageId::new().into(), stamped),
        (DeduplicationId::new().into(), fifo(BODY, NIL)),
        (
            Custom::new(|_| Ok(("s".into(), NIL.into()))).into(),
            record(),
        ),
    ];
    assert_two_events_are_booked(&cases, "all-zero UUID").await;
}

#[tokio::test]
async fn a_copy_by_sns_is_a_duplicate_though_its_id_is_weak() {
    let world = World::new().await;
    let events = [("n-1", "m-1"), ("n-2", "m-2"), ("n-1", "m-3")]
        .map(|(published, id)| copies(&fifo(&sns(published), SHA256), &[id]));
    let reports = reports(
        &world,
        |inbox| inbox.unwrap([Envelope::Sns]).key(DeduplicationId::new()),
        events,
    )
    .await;
    assert_eq!(outcomes(&reports), [Processed, Processed, Duplicate]);
}

#[tokio::test]
async fn a_hash_of_something_else_is_a_key_with_one_warning() {
    let world = World::new().await;
    let lines = Lines::default();
    let log = tracing_subscriber::fmt().with_writer(lines.clone());
    let _here = lambda_inbox_testkit::log::capture(log.finish());
    let batch = copies(&fifo("{}", SHA1), &["m-1", "m-2"]);
    let reports = reports(&world, |inbox| inbox.key(DeduplicationId::new()), [batch]).await;
    assert_eq!(outcomes(&reports), [Processed, Duplicate]);
    assert_eq!(lines.text().matches("looks like a hash").count(), 1);
}

#[tokio::test]
async fn a_message_that_was_committed_under_its_hash_is_not_booked_again() {
    for id in [MD5, SHA256_IN_BASE64] {
        let (world, record, (_, serve)) = (World::new().await, fifo(BODY, id), KINDS[0]);
        let before = serve(world.inbox().key(DeduplicationId::new().asserted_unique()));
        world
            .deliver(&before, MINUTE, copies(&record, &["m-1"]))
            .await
            .unwrap();
        assert_eq!(world.outcomes(), [Processed]);
        let after = serve(world.inbox().key(DeduplicationId::new()));
        world
            .deliver(&after, MINUTE, copies(&record, &["m-0", "m-1", "m-2"]))
            .await
            .unwrap();
        assert_eq!(world.outcomes(), [Processed, Duplicate, Processed], "{id}");
    }
}

#[tokio::test]
async fn a_message_that_an_earlier_release_holds_is_busy_and_then_a_duplicate() {
    if is_left_out("pgbouncer") {
        return;
    }
    let record = Record::new(BODY).attribute("id", "String", NIL);
    let redriven = record
        .clone()
        .attribute("inbox-redrive", "String", "v1;m-1;1");
    let world = World::new().await;
    for is_pooled in [false, true] {
        let pooler = PgBouncer::start(&world.database, 2).await.unwrap();
        for (kind, serve) in KINDS {
            world.clear().await;
            let inbox = match is_pooled {
                true => world.inbox_on(Connector::from(pooler.options()).pooled()),
                false => world.inbox(),
            };
            let service = serve(inbox.key(KeyStrategy::attribute("id")));
            let mut earlier = world.admin().await;
            let claim = "BEGIN; INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint, transport_message_id) \
                     VALUES ('payments', 'id', '00000000-0000-0000-0000-000000000000', '\\x00', 'm-1')";
            sqlx::raw_sql(claim).execute(&mut earlier).await.unwrap();
            invoke(&service, MINUTE, copies(&record, &["m-1"]))
                .await
                .unwrap();
            assert_eq!(world.outcomes(), [Busy], "{kind}");

            sqlx::raw_sql("COMMIT").execute(&mut earlier).await.unwrap();
            world
                .deliver(&service, MINUTE, copies(&record, &["m-0", "m-1", "m-2"]))
                .await
                .unwrap();
            assert_eq!(
                world.outcomes(),
                [Processed, Duplicate, Processed],
                "{kind}"
            );
            world
                .deliver(&service, MINUTE, copies(&redriven, &["m-3"]))
                .await
                .unwrap();
            assert_eq!(world.outcomes(), [Duplicate], "{kind}");
            assert_eq!((world.effects().await, world.keys().await), (2, 3));
        }
    }
}
