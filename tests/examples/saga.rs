//! What the saga's steps do if their UPDATE finds no row.

use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_tests::{NONE, World, failures};
use serde_json::{Value, json};

const SCHEMA: &str = include_str!("../../examples/order-saga/schema.sql");

/// Returns the ids that are reported.
async fn deliver(world: &World, step: &str, body: Value) -> Vec<String> {
    let mut function = world.local("order-saga").env("STEP", step);
    for queue in ["ORDER_QUEUE", "PAYMENT_QUEUE", "STOCK_QUEUE"] {
        let arn = format!("arn:aws:sqs:eu-central-1:111122223333:{queue}");
        function = function.env(queue, arn);
    }
    let batch = event([Record::new(body.to_string()).message_id("m")]);
    failures(&function.start().await.unwrap().invoke(&batch).await)
}

#[tokio::test]
async fn the_confirmation_of_an_order_that_does_not_exist_fails() {
    let mut world = World::open(SCHEMA).await;
    let body = json!({ "kind": "confirmed", "id": 7 });
    assert_eq!(deliver(&world, "order", body.clone()).await, ["m"]);
    world
        .execute("INSERT INTO orders VALUES (7, 'placed')")
        .await;
    assert_eq!(deliver(&world, "order", body).await, NONE);
    assert_eq!(world.count("orders WHERE state = 'confirmed'").await, 1);
}

#[tokio::test]
async fn an_item_that_does_not_exist_is_paid_back() {
    let mut world = World::open(SCHEMA).await;
    let body = json!({ "order": { "id": 7, "customer": 1, "item": 9, "price": 100 } });
    assert_eq!(deliver(&world, "stock", body).await, NONE);
    let sent = "SELECT body::jsonb ->> 'kind' FROM lambda_inbox.outbox";
    assert_eq!(world.rows::<(String,)>(sent).await, [("refund".into(),)]);
    assert_eq!(world.count("packing").await, 0);
}
