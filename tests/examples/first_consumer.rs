//! What the guide's own test of this example leaves out.

use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_tests::{NONE, World, failures};

#[tokio::test]
async fn a_cancellation_fails_until_its_order_exists() {
    let mut world = World::open(include_str!("../../examples/first-consumer/schema.sql")).await;
    let function = world.local("orders").env("CARD_SERVICE", "never called");
    let mut function = function.start().await.unwrap();
    let body = r#"{"type":"order.cancelled","order":{"id":"o-7"}}"#;
    let batch = event([Record::new(body).message_id("m")]);
    assert_eq!(failures(&function.invoke(&batch).await), ["m"]);
    world.execute("INSERT INTO orders VALUES ('o-7', 1)").await;
    assert_eq!(failures(&function.invoke(&batch).await), NONE);
    assert_eq!(world.count("orders WHERE cancelled").await, 1);
}
