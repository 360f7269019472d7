//! What was new for handlers, and for the code around an inbox.

use crate::PROGRAM;
use crate::json::assert_has;
use crate::shop::{MINUTE, SECOND, Shop, deliver, insert, record};
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::{BuildError, HandlerError, InboxEvent, Message, bulk_handler_fn, handler_fn};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::event;
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};
use tower::Service;

#[tokio::test]
async fn a_wrapper_can_serialize_the_event_and_the_handler_gets_the_request_id() {
    let shop = Shop::open().await;
    let handler = handler_fn(async |message: &Message<String>, tx| {
        let request_id: Option<&str> = message.request_id();
        insert(tx, request_id.unwrap()).await?;
        Ok(())
    });
    let mut service = shop.inbox().build().unwrap().text_handler(handler);
    let json = event([record("m-1", "tea")]);
    let payload = InboxEvent::from_json(json.to_string()).unwrap();
    assert_eq!(serde_json::to_value(&payload).unwrap(), json);

    let mut context = Context::default();
    context.request_id = "request-7".into();
    context.deadline = (UNIX_EPOCH.elapsed().unwrap() + MINUTE).as_millis() as u64;
    service
        .call(LambdaEvent::new(payload, context))
        .await
        .unwrap();
    assert_eq!(shop.bookings().await, ["request-7"]);
}

#[tokio::test]
async fn a_bulk_handler_can_use_the_question_mark_on_a_handler_error() {
    let shop = Shop::open().await;
    let handler = bulk_handler_fn(async |messages: &[Message<u32>], tx| {
        for message in messages {
            let share = 12_u32.checked_div(message.body);
            let share = share.ok_or_else(|| HandlerError::permanent("no guests"))?;
            insert(tx, &share.to_string()).await?;
        }
        Ok(())
    });
    let service = shop.inbox().build().unwrap().bulk_handler(handler);
    let response = deliver(&service, [record("m-1", 3), record("m-2", 0)]).await;
    assert_eq!(response, Invocation::failures(["m-2"]));
    assert_eq!(shop.bookings().await, ["4"]);
}

#[tokio::test]
async fn a_poison_delay_may_be_eleven_hours_but_not_zero() {
    let shop = Shop::open().await;
    let build = |delay| shop.inbox().poison_retry(delay).build();
    assert!(build(11 * 3600 * SECOND).is_ok());
    assert!(matches!(
        build(Duration::ZERO),
        Err(BuildError::PoisonRetry {
            delay: Duration::ZERO,
            ..
        })
    ));
}

#[tokio::test]
async fn the_users_subscriber_gets_a_warning_about_a_write_through_a_pool() {
    let shop = Shop::open().await;
    let mut function = shop.function(PROGRAM, "").await;
    for body in ["first", "tx", "pool", "last"] {
        function.invoke(&event([record(body, body)])).await;
    }
    shop.log.line_with("handling last").await;
    let log = shop.log.all().join("\n");
    let has_warned = |body: &str| {
        let part = log.split("handling ").find(|part| part.starts_with(body));
        part.unwrap().lines().any(|line| {
            line.contains(r#""level":"WARN""#) && line.contains(r#""target":"lambda_inbox"#)
        })
    };
    assert!(has_warned("pool") && !has_warned("tx"), "{log}");
    assert_eq!(shop.bookings().await, ["first", "last", "pool", "tx"]);
}

#[tokio::test]
async fn a_project_can_build_its_own_operate_function() {
    let shop = Shop::open().await;
    shop.outcome(shop.inbox(), record("m-1", "tea")).await;
    let answer = shop
        .invoke(PROGRAM, "PROGRAM=operate", json!({"status": {}}))
        .await;
    assert_has(
        &answer,
        json!({"status": {"consumers": [{"consumer": "shop"}]}}),
    );
}
