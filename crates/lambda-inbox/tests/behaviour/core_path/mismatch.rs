//! One key, two bodies: never a silent skip.

use crate::support::{MINUTE, World, store_effect, store_id};
use lambda_inbox::{MismatchPolicy, Outcome, key::KeyStrategy};
use lambda_inbox_testkit::event::{Record, event};
use serde_json::{Value, json};

fn order(message_id: &str, body: &str) -> Value {
    event([Record::new(body)
        .message_id(message_id)
        .attribute("order-id", "String", "ord-1")
        .to_value()])
}

/// The same key with another amount is a failure of its own, not a duplicate.
#[tokio::test]
async fn the_same_key_with_another_body_is_reported() {
    let world = World::new().await;
    let inbox = world
        .inbox()
        .key(KeyStrategy::attribute("order-id"))
        .build()
        .unwrap();
    let service = inbox.text_handler(store_effect);
    for (id, body, failed, outcome) in [
        (
            "m-1",
            r#"{"amount":10,"currency":"EUR"}"#,
            vec![],
            Outcome::Processed,
        ),
        (
            "m-2",
            r#"{"amount":20,"currency":"EUR"}"#,
            vec!["m-2".to_owned()],
            Outcome::Mismatch,
        ),
        // A relay that re-serialises sends the same body.
        (
            "m-3",
            r#"{ "currency": "EUR", "amount": 10 }"#,
            vec![],
            Outcome::Duplicate,
        ),
    ] {
        assert_eq!(
            world.deliver(&service, MINUTE, order(id, body)).await,
            Ok(failed),
            "{id}"
        );
        let [report] = world.reports().try_into().unwrap();
        assert_eq!(report.outcome, outcome, "{id}");
        let reason = report.reason.unwrap_or_default();
        let names_the_scope = reason.contains("two tenants with the same id need a scope");
        assert_eq!(names_the_scope, outcome == Outcome::Mismatch, "{reason}");
    }
    assert_eq!((world.keys().await, world.effects().await), (1, 1));
}

/// A producer that repeats an order stamps it with the time of the second send.
#[tokio::test]
async fn a_field_that_may_differ_makes_no_mismatch_and_the_others_still_do() {
    let world = World::new().await;
    let inbox = world
        .inbox()
        .key(KeyStrategy::json_pointer("/id"))
        .may_differ(["/sentAt", "/items/checkedAt"])
        .build()
        .unwrap();
    let service = inbox.text_handler(store_id);
    let order = |amount: u32, time: u32| {
        let body =
            json!({"id": "o-7", "amount": amount, "sentAt": time, "items": [{"checkedAt": time}]});
        event([Record::new(body.to_string()).message_id("m-1")])
    };
    for (event, outcome) in [
        (order(10, 1), Outcome::Processed),
        (order(10, 2), Outcome::Duplicate),
        (order(20, 1), Outcome::Mismatch),
    ] {
        world.deliver(&service, MINUTE, event).await.unwrap();
        assert_eq!(world.outcomes(), [outcome]);
    }
    assert_eq!(world.effects().await, 1);
}

/// A field is added to the list while messages are in flight.
#[tokio::test]
async fn a_new_list_of_fields_neither_fails_a_redelivery_nor_hides_a_mismatch() {
    let world = World::new().await;
    let inbox = || world.inbox().key(KeyStrategy::json_pointer("/id"));
    let order = |amount: u32| {
        let body = json!({"id": "o-7", "amount": amount, "sentAt": 1});
        event([Record::new(body.to_string()).message_id("m-1")])
    };
    let before = inbox().build().unwrap().text_handler(store_id);
    world.deliver(&before, MINUTE, order(10)).await.unwrap();
    let after = inbox().may_differ(["/sentAt"]).build().unwrap();
    let after = after.text_handler(store_id);
    world.deliver(&after, MINUTE, order(10)).await.unwrap();
    world.deliver(&after, MINUTE, order(20)).await.unwrap();
    assert_eq!(
        world.outcomes(),
        [Outcome::Processed, Outcome::Duplicate, Outcome::Mismatch]
    );
}

#[tokio::test]
async fn the_switch_skips_a_mismatch_but_still_says_so() {
    let world = World::new().await;
    let inbox = world
        .inbox()
        .key(KeyStrategy::attribute("order-id"))
        .mismatch_policy(MismatchPolicy::Skip)
        .build()
        .unwrap();
    let service = inbox.text_handler(store_effect);
    for (id, body) in [("m-1", "10"), ("m-2", "20")] {
        assert_eq!(
            world.deliver(&service, MINUTE, order(id, body)).await,
            Ok(vec![]),
            "{id}"
        );
    }
    assert_eq!(world.outcomes(), [Outcome::Processed, Outcome::Mismatch]);
    assert_eq!((world.keys().await, world.effects().await), (1, 1));
}

/// A producer that sends twice makes two MessageIds; only its own attribute tells.
#[tokio::test]
async fn a_producers_retry_is_a_duplicate_by_attribute_and_not_by_message_id() {
    for (key, effects) in [
        (KeyStrategy::default(), 2),
        (KeyStrategy::attribute("order-id"), 1),
    ] {
        let world = World::new().await;
        let service = world
            .inbox()
            .key(key.clone())
            .build()
            .unwrap()
            .text_handler(store_id);
        for id in ["m-1", "m-2"] {
            let answer = world.deliver(&service, MINUTE, order(id, "the same")).await;
            assert_eq!(answer, Ok(vec![]), "{key:?}");
        }
        assert_eq!(world.effects().await, effects, "{key:?}");
    }
}
