//! The time limit does not interrupt calls. Only the handlers move the function's clock.

use crate::support::clock::{take_in_transaction, with_a_still_clock};
use crate::support::{MINUTE, World, invoke, one};
use lambda_inbox::Outcome::{Failed, NotStarted, Processed};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{HandlerError, Message, Outcome, handler_fn, once};
use lambda_inbox_testkit::event::{Record, event};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{advance, timeout};

/// Takes a percentage of the function's timeout, in steps that are shorter than the settle margin.
async fn take(percent: u32) {
    for _ in 0..10 * percent {
        advance(MINUTE / 1000).await;
    }
}

/// A body lists how long the handler works before its calls, and then how long each call takes.
async fn handler(message: &Message<Vec<u32>>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    take(message.body[0]).await;
    for (number, &percent) in message.body[1..].iter().enumerate() {
        let call = async {
            take(percent).await;
            Ok("ok".to_owned())
        };
        once(tx, "call", &(), call)
            .id(format!("{}.{number}", message.message_id()))
            .await?;
    }
    Ok(())
}

/// Delivers the messages at these positions, on their `receives`th receive.
async fn deliver(world: &World, messages: &[(usize, &[u32])], receives: u32) -> Vec<Outcome> {
    let records = messages.iter().map(|(position, body)| {
        let record = Record::new(json!(body).to_string()).message_id(position.to_string());
        record.receive_count(receives)
    });
    let service = world.inbox().build().unwrap().handler(handler);
    invoke(&service, MINUTE, event(records)).await.unwrap();
    world.outcomes()
}

#[tokio::test]
async fn a_call_outlasts_its_turn_in_the_first_invocation_of_a_process() {
    let world = World::new().await;
    let messages = Vec::from_iter((0..10).map(|position| (position, &[0, 80][..])));
    let outcomes = with_a_still_clock(deliver(&world, &messages, 1)).await;
    assert_eq!(outcomes[0], Processed);
    assert_eq!(outcomes[1..], [NotStarted; 9]);
    assert_eq!(world.calls().await, "0.0=ok");
}

#[tokio::test]
async fn a_handler_is_still_stopped_before_its_call_and_then_makes_none() {
    let world = World::new().await;
    let mut messages = Vec::from_iter((0..10).map(|position| (position, &[0][..])));
    messages[0].1 = &[70, 1];
    let outcomes = with_a_still_clock(deliver(&world, &messages, 1)).await;
    assert_eq!(outcomes[0], Failed);
    assert_eq!(outcomes[1..], [Processed; 9]);
    assert_eq!(world.calls().await, "");
}

#[tokio::test]
async fn a_loop_that_catches_each_error_is_retried_until_it_has_made_all_calls() {
    let world = World::new().await;
    let notify = async move |tx: &PgConnection| {
        for recipient in ["a", "b"] {
            let call = async {
                take(40).await;
                Ok("ok".to_owned())
            };
            let _ = once(tx, "notice", &(), call).id(recipient).await;
        }
        Ok(())
    };
    let deliveries = async { [world.run(notify).await.0, world.run(notify).await.0] };
    assert_eq!(with_a_still_clock(deliveries).await, [Failed, Processed]);
    assert_eq!(world.calls().await, "a=ok b=ok");
}

#[tokio::test]
async fn batches_of_slow_calls_finish_without_an_unknown_outcome() {
    let batches: [&[&[u32]]; 4] = [
        &[&[0_u32, 30][..]; 10],
        &[&[0, 40, 40, 40], &[0, 5]],
        &[&[45], &[10], &[0, 60]],
        &[&[0, 20], &[70, 20], &[0, 20]],
    ];
    let worlds = futures_util::future::join_all(batches.map(|_| World::new())).await;
    with_a_still_clock(async {
        for (world, batch) in worlds.iter().zip(batches) {
            let mut waiting = Vec::from_iter(batch.iter().copied().enumerate());
            for receives in 1..=22 {
                let mut outcomes = deliver(world, &waiting, receives).await.into_iter();
                waiting.retain(|_| outcomes.next() != Some(Processed));
                let calls = world.calls().await;
                assert!(!calls.contains('?'), "{batch:?}: {calls}");
                if waiting.is_empty() {
                    break;
                }
            }
            assert!(waiting.is_empty(), "{waiting:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_call_that_never_ends_is_stopped_at_the_end_of_handler_time() {
    let world = World::new().await;
    let outcomes = with_a_still_clock(deliver(&world, &[(0, &[0, 200]), (1, &[0])], 1)).await;
    assert_eq!(outcomes, [Failed, NotStarted]);
    assert_eq!(world.calls().await, "0.0=?");
}

#[tokio::test]
async fn a_call_is_not_made_if_recording_it_has_used_up_its_time() {
    let world = World::new().await;
    let work = async move |tx: &PgConnection| {
        let first = async {
            take(20).await;
            Ok("ok".to_owned())
        };
        once(tx, "call", &(), first).id("a").await?;
        let second = once(tx, "call", &(), super::never()).id("b").into_future();
        tokio::join!(second, advance(MINUTE / 2)).0?;
        Ok(())
    };
    let (outcome, reason) = with_a_still_clock(world.run(work)).await;
    assert_eq!(outcome, Failed);
    assert!(reason.contains("after recording it"), "{reason}");
    assert_eq!(world.calls().await, "a=ok");
}

#[tokio::test]
async fn a_query_without_a_response_is_repeated_after_half_of_a_short_timeout() {
    const TIMEOUT: Duration = Duration::from_secs(5);
    let world = World::new().await;
    let proxy = world.proxy().await;
    let hold = Arc::new(proxy.hold_before(b"end_call"));
    let handler = handler_fn(async move |_: &Message<String>, tx| {
        take_in_transaction(Duration::ZERO, tx).await?;
        let call = once(tx, "call", &(), async { Ok("ok".to_owned()) }).id("a");
        let wait = async {
            hold.held().await;
            advance(TIMEOUT.mul_f64(0.51)).await;
        };
        tokio::join!(timeout(TIMEOUT.mul_f64(0.55), call), wait).0??;
        Ok::<_, HandlerError>(())
    });
    let service = world
        .inbox_behind(&proxy)
        .build()
        .unwrap()
        .text_handler(handler);
    let failed = with_a_still_clock(invoke(&service, TIMEOUT, one("a"))).await;
    assert_eq!(failed, Ok(vec![]));
    assert_eq!(world.calls().await, "a=ok");
}
