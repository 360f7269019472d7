//! Closures as handlers, nested transactions and probes.

use crate::json::assert_has;
use crate::shop::{MINUTE, Shop, booking, deliver, insert, record};
use lambda_inbox::{HandlerError, InboxEvent, Message, bulk_handler_fn, handler_fn, nested, sqlx};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::oneshot;

#[tokio::test]
async fn a_closure_with_state_commits_once_and_its_failure_is_rolled_back() {
    let shop = Shop::open().await;
    let prefix = String::from("ordered");
    let successes = Arc::new(AtomicUsize::new(0));
    let counter = successes.clone();
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        insert(tx, &format!("{prefix} {}", message.body)).await?;
        if message.body == "fail" {
            return Err(HandlerError::retry("not now"));
        }
        counter.fetch_add(1, Ordering::SeqCst);
        Ok(())
    });
    let service = shop.inbox().build().unwrap().text_handler(handler);
    for _ in 0..2 {
        let response = deliver(&service, [record("m-1", "tea"), record("m-2", "fail")]).await;
        assert_eq!(response, Invocation::failures(["m-2"]));
    }
    assert_eq!(shop.bookings().await, ["ordered tea"]);
    assert_eq!(successes.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_bulk_closure_gets_each_new_message_once() {
    let shop = Shop::open().await;
    let prefix = String::from("ordered");
    let handler = bulk_handler_fn(async move |messages: &[Message<u32>], tx| {
        for message in messages {
            insert(tx, &format!("{prefix} {}", message.body)).await?;
        }
        Ok(())
    });
    let service = shop.inbox().build().unwrap().bulk_handler(handler);
    deliver(&service, [record("m-1", 1), record("m-2", 2)]).await;
    let response = deliver(
        &service,
        [record("m-2", 2), record("m-3", 3), record("bad", "{")],
    )
    .await;
    assert_eq!(response, Invocation::failures(["bad"]));
    assert_eq!(
        shop.bookings().await,
        ["ordered 1", "ordered 2", "ordered 3"]
    );
}

#[tokio::test]
async fn a_nested_transaction_that_fails_or_is_cancelled_undoes_only_its_own_writes() {
    let shop = Shop::open().await;
    let handler = handler_fn(async |message: &Message<String>, tx| {
        insert(tx, "1 before").await?;

        let value = nested(tx, async |tx| -> sqlx::Result<&str> {
            insert(tx, "2 nested").await?;
            Ok("3 returned")
        })
        .await?;
        insert(tx, value).await?;

        let failed = nested(tx, async |tx| -> sqlx::Result<()> {
            insert(tx, "undone by an SQL error").await?;
            sqlx::query("SELECT 1 / 0").execute(tx).await?;
            Ok(())
        })
        .await;
        let code = failed
            .unwrap_err()
            .into_database_error()
            .unwrap()
            .code()
            .unwrap()
            .into_owned();
        insert(tx, &format!("4 {code}")).await?;

        let refused = nested(tx, async |tx| -> Result<(), HandlerError> {
            insert(tx, "undone by the handler's error").await?;
            Err(HandlerError::retry("optional"))
        })
        .await;
        assert!(refused.is_err());

        let (written, has_written) = oneshot::channel();
        let endless = nested(tx, async move |tx| -> sqlx::Result<()> {
            insert(tx, "undone by a cancellation").await?;
            written.send(()).unwrap();
            std::future::pending().await
        });
        tokio::select! {
            result = endless => panic!("{result:?}"),
            signal = has_written => signal.unwrap(),
        }

        insert(tx, "5 after").await?;
        match message.body.as_str() {
            "fail" => Err(HandlerError::retry("not now")),
            _ => Ok(()),
        }
    });
    let service = shop.inbox().build().unwrap().text_handler(handler);
    let response = deliver(&service, [record("m-1", "fail"), record("m-2", "tea")]).await;
    assert_eq!(response, Invocation::failures(["m-1"]));
    assert_eq!(
        shop.bookings().await,
        ["1 before", "2 nested", "3 returned", "4 22012", "5 after"]
    );
}

/// `inboxctl` 0.1.4 must still be able to verify a function of a later release.
#[tokio::test]
async fn a_function_answers_the_questions_of_verify_and_runs_no_handler() {
    const ID: &str = "1767600000000-0123456789abcdef0123456789abcdef";
    let shop = Shop::open().await;
    let mut function = InProcess::<_, InboxEvent>::new(booking(shop.inbox()));
    let mut probe = record("m-1", format!("lambda-inbox probe {ID}")).to_value();
    probe["messageAttributes"] = json!({"inbox-probe": {"dataType": "String", "stringValue": ID}});
    for (question, outcome, is_retried) in [
        ("look-up", "not_started", true),
        ("probe", "ignored", false),
        ("look-up", "duplicate", false),
        ("probe", "duplicate", false),
    ] {
        let event = json!({"lambdaInbox": question, "Records": [probe]});
        let Invocation::Response(bytes) = function.invoke(event, MINUTE).await else {
            panic!("{question} has failed");
        };
        let response: Value = serde_json::from_slice(&bytes).unwrap();
        let items = response["batchItemFailures"].as_array().unwrap();
        let ids = Vec::from_iter(
            items
                .iter()
                .map(|item| item["itemIdentifier"].as_str().unwrap()),
        );
        let answer: Value = ids
            .iter()
            .find_map(|id| serde_json::from_str(id).ok())
            .unwrap();
        assert_has(
            &answer,
            json!({"lambdaInbox": {"consumer": "shop", "engine": "postgres", "outcome": outcome}}),
        );
        assert_eq!(ids.contains(&"m-1"), is_retried, "{question}: {response}");
    }
    assert!(shop.bookings().await.is_empty());
}
