//! What a run does with the attempt or the result that it finds.

use super::{Provider, Response, failure, never};
use crate::observability::telemetry::Lines;
use crate::support::{MINUTE, World, ask, invoke, many, one, store_id};
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BulkError, CallError, HandlerError, Message, handler_fn, once};
use lambda_inbox_testkit::event::{Record, event};
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

fn order_in(message_id: &str, order: &str) -> Value {
    event([Record::new(order).message_id(message_id)])
}

#[tokio::test]
async fn a_second_message_for_the_same_order_gets_the_stored_result() {
    let (world, provider) = (World::new().await, Provider::default());
    let service = provider.consumer(world.inbox(), false);
    for message_id in ["first", "redriven"] {
        let answer = world.deliver(&service, MINUTE, order_in(message_id, "o'7\\é"));
        assert_eq!(answer.await, Ok(vec![]));
    }
    assert_eq!(provider.charges(), ["o'7\\é"]);
    assert_eq!(world.effects().await, 2);
}

#[tokio::test]
async fn a_rerun_after_a_deadlock_a_failed_commit_or_an_error_gets_the_stored_result() {
    let (world, provider) = (World::new().await, Provider::default());
    let runs = Arc::new(AtomicU32::new(0));
    let cards = provider.clone();
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        let charge_id = once(tx, "charge", &(), cards.charge("7")).id(7).await?;
        assert_eq!(charge_id, "ch_7");
        let sql = match runs.fetch_add(1, Relaxed) {
            0 => "DO $$ BEGIN RAISE deadlock_detected; END $$",
            1 => "INSERT INTO effect VALUES ('a', 'same'), ('b', 'same')",
            2 => return failure("the handler failed"),
            _ => return store_id(message, tx).await,
        };
        sqlx::query(sql).execute(tx).await?;
        Ok(())
    });
    let service = world.inbox().build().unwrap().text_handler(handler);
    for expected in [Failed, Failed, Processed] {
        world.deliver(&service, MINUTE, one("m")).await.unwrap();
        assert_eq!(world.outcomes(), [expected]);
    }
    assert_eq!(provider.charges(), ["7"]);
    assert_eq!(world.effects().await, 1);
}

#[tokio::test]
async fn a_call_that_was_not_done_is_made_again_at_the_next_delivery() {
    let world = World::new().await;
    let provider = Provider::with_faults(&[Response::Refuses]);
    let service = provider.consumer(world.inbox(), false);
    world.deliver(&service, MINUTE, one("a")).await.unwrap();
    let (outcome, reason) = world.only_report();
    assert_eq!(outcome, Failed);
    assert!(reason.ends_with("too many requests"), "{reason}");
    assert_eq!(world.calls().await, "");

    assert_eq!(world.deliver(&service, MINUTE, one("a")).await, Ok(vec![]));
    assert_eq!(provider.charges(), ["a"]);
}

#[tokio::test]
async fn without_a_check_an_unknown_outcome_waits_for_an_operator() {
    for (fault, resolution) in [
        (Response::IsLost, "true, 'ch_a'"),
        (Response::NeverArrives, "false"),
    ] {
        let (world, provider) = (World::new().await, Provider::with_faults(&[fault]));
        let service = provider.consumer(world.inbox(), false);
        let deliver = async || {
            world.deliver(&service, MINUTE, one("a")).await.unwrap();
            world.only_report()
        };
        assert_eq!(deliver().await.0, Failed);
        world.age_attempts(500).await;
        let (outcome, reason) = deliver().await;
        assert!(
            outcome == Failed && reason.contains("may be running"),
            "{reason}"
        );

        world.age_attempts(100).await;
        let (outcome, reason) = deliver().await;
        let attempt = "SELECT attempt::text FROM lambda_inbox.unknown_calls()";
        let attempt = world.sql(attempt).await;
        assert_eq!(outcome, Poison);
        assert!(
            reason.contains(&format!("inboxctl calls not-done {attempt}"))
                && reason.ends_with("Until the call is resolved, a retry cannot succeed"),
            "{reason}"
        );

        let resolve = format!("SELECT lambda_inbox.resolve_call('{attempt}', {resolution})");
        world.sql(&resolve).await;
        assert_eq!(deliver().await.0, Processed);
        assert_eq!(provider.charges(), ["a"]);
    }
}

#[tokio::test]
async fn a_check_decides_an_unknown_outcome_but_only_after_the_delay() {
    for fault in [Response::IsLost, Response::NeverArrives] {
        let (world, provider) = (World::new().await, Provider::with_faults(&[fault]));
        let service = provider.consumer(world.inbox(), true);
        for (age, expected) in [(0, Failed), (500, Failed), (100, Processed)] {
            world.age_attempts(age).await;
            world.deliver(&service, MINUTE, one("a")).await.unwrap();
            assert_eq!(world.outcomes(), [expected]);
        }
        assert_eq!(provider.charges(), ["a"]);
        assert_eq!(world.calls().await, "a=ch_a");
    }
}

#[tokio::test]
async fn a_check_that_fails_or_is_overtaken_causes_no_call() {
    for is_overtaken in [false, true] {
        let world = Arc::new(World::new().await);
        let provider = Provider::with_faults(&[Response::NeverArrives]);
        let (cards, database) = (provider.clone(), Arc::clone(&world));
        let handler = handler_fn(async move |_: &Message<String>, tx| {
            let check = async {
                if !is_overtaken {
                    return Err("the search is down".into());
                }
                let replace = "UPDATE lambda_inbox.inbox_call SET attempt = gen_random_uuid()";
                database.sql(replace).await;
                Err(CallError::not_done("no such charge"))
            };
            once(tx, "charge", &(), cards.charge("a"))
                .id("a")
                .check(check)
                .await?;
            Ok(())
        });
        let service = world.inbox().build().unwrap().text_handler(handler);
        for _ in 0..2 {
            world.deliver(&service, MINUTE, one("a")).await.unwrap();
            assert_eq!(world.outcomes(), [Failed]);
            world.age_attempts(120).await;
        }
        assert!(provider.charges().is_empty());
        assert_eq!(world.calls().await, "a=?");
    }
}

#[tokio::test]
async fn an_inner_call_that_was_not_done_does_not_repeat_the_outer_one() {
    async fn handler(_: &Message<String>, tx: &mut PgConnection) -> anyhow::Result<()> {
        let inner = once(tx, "mail", &(), async { Err(CallError::not_done("429")) }).id("inner");
        once(tx, "charge", &(), async { Ok(inner.await?) })
            .id("outer")
            .await?;
        Ok(())
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(handler);
    world.deliver(&service, MINUTE, one("a")).await.unwrap();
    assert_eq!(world.calls().await, "outer=?");
}

#[tokio::test(flavor = "current_thread")]
async fn a_result_that_cannot_be_stored_is_not_logged() {
    async fn handler(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let result = match message.body.as_str() {
            "fits" => "é".repeat(256),
            "long" => "SECRETé".repeat(32 * 1024) + "x",
            _ => "SECRET\0".to_owned(),
        };
        let call = once(tx, "mail", &["SECRET"], async { Ok(result.clone()) });
        assert_eq!(call.id(&message.body).await?, result);
        Ok(())
    }
    let world = World::new().await;
    let lines = Lines::default();
    let subscriber = tracing_subscriber::fmt().with_writer(lines.clone());
    let _log = lambda_inbox_testkit::log::capture(subscriber.finish());
    let service = world.inbox().build().unwrap().text_handler(handler);
    let answer = world.deliver(&service, MINUTE, many(["fits", "long", "nul"]));
    assert_eq!(answer.await, Ok(vec!["long".to_owned()]));
    assert!(
        world
            .calls()
            .await
            .ends_with(r#"é long= nul="SECRET\u0000""#)
    );
    let log = lines.text();
    assert!(log.contains("cannot be stored"), "{log}");
    assert!(
        !log.contains("SECRET") && !log.contains("HAPPENS AGAIN"),
        "{log}"
    );
}

#[tokio::test]
async fn once_fails_before_the_call_where_it_cannot_keep_its_promise() {
    async fn bulk(_: &[Message<u32>], tx: &mut PgConnection) -> Result<(), BulkError> {
        once(tx, "charge", &(), never()).id(1).await.unwrap_err();
        Ok(())
    }
    async fn single(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        once(tx, "charge", &(), never()).id(&message.body).await?;
        Ok(())
    }
    let world = World::new().await;
    let fails_with = async |service, body: &str, fix: &str| {
        world
            .deliver(service, MINUTE, order_in("m", body))
            .await
            .unwrap();
        let (outcome, reason) = world.only_report();
        assert!(outcome == Poison && reason.contains(fix), "{reason}");
    };
    let bulk = world.inbox().build().unwrap().bulk_handler(bulk);
    let single = world.inbox().build().unwrap().text_handler(single);
    fails_with(&bulk, "1", "use a handler for single messages").await;
    let connection = world.admin().await;
    let outside = once(&connection, "charge", &(), never()).await.unwrap_err();
    assert!(outside.to_string().contains("InProcess"), "{outside}");
    fails_with(
        &single,
        &"é".repeat(257),
        &format!("\"{}...\" was not made", "é".repeat(32)),
    )
    .await;
    fails_with(&single, " ", "an ID of 1 to 512 bytes").await;
    fails_with(&single, "00000000-0000-0000-0000-000000000000", "all-zero").await;
    assert_eq!(world.calls().await, "");
}

#[tokio::test]
async fn the_attempt_is_refused_in_the_transaction_of_a_message() {
    async fn handler(_: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let sql = "SELECT lambda_inbox.begin_call('payments', 'charge', 'a', gen_random_uuid(), 120, NULL)";
        ask(tx, sql).await?;
        Ok(())
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(handler);
    world.deliver(&service, MINUTE, one("a")).await.unwrap();
    assert!(world.only_report().1.starts_with("25001"));
}

#[tokio::test]
async fn a_first_call_adds_two_round_trips_and_a_stored_result_one() {
    let (world, provider) = (World::new().await, Provider::default());
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    assert_eq!(world.deliver(&service, MINUTE, one("a")).await, Ok(vec![]));
    for (message_id, expected) in [("first", 3 + 2), ("second", 3 + 1)] {
        proxy.reset_round_trips();
        let answer = world.deliver(&service, MINUTE, order_in(message_id, "b"));
        assert_eq!(answer.await, Ok(vec![]));
        assert_eq!(proxy.round_trips(), expected);
    }
}

#[tokio::test]
async fn concurrent_calls_share_one_spare_connection_and_do_not_hold_it() {
    let world = World::new().await;
    let proxy = world.proxy().await;
    let all_calling = Arc::new(tokio::sync::Barrier::new(4));
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        let call = async {
            all_calling.wait().await;
            Ok(String::new())
        };
        once(tx, "mail", &(), call).id(&message.body).await?;
        Ok(())
    });
    let inbox = world.inbox_behind(&proxy).connections(4).build().unwrap();
    let service = inbox.text_handler(handler);
    let answer = world.deliver(&service, MINUTE, many(["a", "b", "c", "d"]));
    assert_eq!(answer.await, Ok(vec![]));
    assert_eq!(proxy.connections(), 4 + 1);
}

#[tokio::test]
async fn racing_messages_for_one_order_make_one_call() {
    let (world, provider) = (World::new().await, Provider::default());
    let services = [(); 4].map(|()| provider.consumer(world.inbox(), true));
    for order in 0..25 {
        let deliveries = services.iter().zip(0..).map(|(service, copy)| {
            invoke(
                service,
                MINUTE,
                order_in(&format!("{order}-{copy}"), &order.to_string()),
            )
        });
        let answers = futures_util::future::join_all(deliveries).await;
        assert!(answers.contains(&Ok(vec![])), "{answers:?}");
        assert_eq!(provider.charges().len(), order + 1);
    }
}
