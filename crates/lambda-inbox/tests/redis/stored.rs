//! Keys and values that earlier releases have stored. Never edit them.

use crate::support::*;
use lambda_inbox::Outcome::*;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::{HandlerError, Message};

#[tokio::test]
async fn the_values_of_earlier_releases_are_understood() {
    let world = world!();
    for (key, value) in [
        (
            "lambda-inbox|mail|sqs|m-1",
            "done:01a9f74d1ec36ebdeb2da3f6e5868090cd2a2d20b3dcca7b62f60304b1d3d9ef42",
        ),
        (
            "lambda-inbox|mail|a%7C%25|o|1",
            "done:0125645da186ffa6fc2b37ab15950b0940d038bf70f32a201e8882615c3364b22349accfe36d7612d31e577080da2e8228280401939c66dac78a6506574207fbc2",
        ),
        // The packages of release 0.1.2 stored no hash.
        ("lambda-inbox|mail|sqs|m-2", "done:"),
        ("lambda-inbox|mail|sqs|m-3", "claim:5b0c1f6e"),
    ] {
        world.ask(&["SET", key, value, "EX", "600"]).await;
    }

    let by_message = world.function();
    let order_id = JsonPointer::new("/id").scope("a|%");
    let by_order = world.serve(world.inbox().key(order_id).may_differ(["/at"]));
    let order = r#"{"id":"o|1","at":1,"n":[1.5,"é",null]}"#;
    let resent = r#"{"id":"o|1","at":2,"n":[1.5,"é",null]}"#;
    for (function, id, body, outcome) in [
        (&by_message, "m-1", "tea", Duplicate),
        (&by_message, "m-1", "jam", Mismatch),
        (&by_message, "m-2", "jam", Duplicate),
        (&by_message, "m-3", "tea", Busy),
        (&by_order, "m-4", order, Duplicate),
        (&by_order, "m-5", resent, Duplicate),
        (&by_order, "m-6", r#"{"id":"o|1"}"#, Mismatch),
    ] {
        deliver(function, one(id, body)).await.unwrap();
        assert_eq!(world.outcomes(), [outcome], "{id}: {body}");
    }
    assert!(world.runs().is_empty());
}

#[tokio::test]
async fn an_idempotency_key_is_the_one_that_it_was() {
    async fn check(mail: &Message<String>) -> Result<(), HandlerError> {
        assert_eq!(
            mail.idempotency_key(),
            "fe4320e0-83d4-55d9-87d3-9c5b84689c9b"
        );
        Ok(())
    }
    let world = world!();
    let function = world.inbox().build().unwrap().text_handler(check);
    assert_eq!(deliver(&function, one("m-1", "tea")).await, failed(&[]));
    assert_eq!(world.state("m-1").await, "done");
}
