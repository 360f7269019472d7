//! A check that repeats the request relies on the service's idempotency keys.

use super::{Provider, Response};
use crate::support::{MINUTE, World, invoke, one};
use lambda_inbox::Outcome::{Failed, Processed};
use lambda_inbox::{CallError, Message, Outcome, handler_fn, once_json};
use std::collections::BTreeSet;
use std::time::Duration;

/// Delivers a message that charges the order `o1` with its idempotency key, and is declined.
async fn deliver(world: &World, provider: &Provider, message_id: &str) -> (Outcome, String) {
    let provider = provider.clone();
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        let charge = || async {
            provider.charge(&message.idempotency_key()).await?;
            Ok::<_, CallError>(false)
        };
        let call = once_json(tx, "charge", &["o1"], charge()).id("o1");
        let call = call.check_by_repeating(charge());
        call.check_after(Duration::ZERO).await?;
        Ok(())
    });
    let service = world.inbox().build().unwrap().text_handler(handler);
    invoke(&service, MINUTE, one(message_id)).await.unwrap();
    world.only_report()
}

#[tokio::test]
async fn only_the_message_that_made_an_attempt_repeats_it() {
    let world = World::new().await;
    let provider = Provider::with_faults(&[Response::IsLost]);
    assert_eq!(deliver(&world, &provider, "original").await.0, Failed);
    let (outcome, reason) = deliver(&world, &provider, "resend").await;
    assert_eq!(outcome, Failed);
    assert!(reason.contains("made by another message"), "{reason}");
    for message_id in ["original", "resend"] {
        assert_eq!(deliver(&world, &provider, message_id).await.0, Processed);
    }
    let keys = provider.charges();
    assert_eq!((keys.len(), BTreeSet::from_iter(&keys).len()), (2, 1));
    assert_eq!(world.calls().await, "o1=false");
}

#[tokio::test]
async fn a_refusal_leaves_the_outcome_unknown() {
    let world = World::new().await;
    let provider = Provider::with_faults(&[Response::IsLost, Response::Refuses]);
    deliver(&world, &provider, "original").await;
    let (outcome, reason) = deliver(&world, &provider, "original").await;
    assert_eq!(outcome, Failed);
    assert!(reason.contains("the service refused it"), "{reason}");
    assert_eq!(provider.charges().len(), 1);
    assert_eq!(world.calls().await, "o1=?");
}
