//! `once` in a handler.

use crate::ferry::Ferry;
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::{BoxError, CallError, HandlerError, Once, OnceError, once};
use serde_json::json;

/// Compiles only if the types can be named, and the result's type is still inferred.
async fn types(order: &str) -> Result<(), HandlerError> {
    fn is_error<T: std::error::Error + Send + Sync + 'static>() {}
    fn is_send(_: impl Future<Output = Result<String, OnceError>> + Send) {}
    is_error::<OnceError>();

    once("charge", 7, async { Ok("declined".into()) }).await?;
    let prepared: Once<'_> = once("charge", order, async {
        Ok(order.parse::<u8>()?.to_string())
    });
    let errors: [CallError; 3] = [
        "timeout".into(),
        BoxError::from("timeout").into(),
        CallError::not_done(std::fmt::Error),
    ];
    println!("{prepared:?} {errors:?}");
    is_send(
        prepared
            .check(async { Ok(Default::default()) })
            .into_future(),
    );
    Ok(())
}

#[tokio::test]
async fn a_result_survives_a_rollback_and_is_replayed_for_the_same_name_and_id() {
    let ferry = Ferry::open().await;
    ferry
        .sell(
            json!({"id": 1, "call": "ch_1", "fails": true}),
            Failed,
            &["call"],
        )
        .await;
    ferry
        .sell(
            json!({"id": 1, "call": "again", "check": "again"}),
            Processed,
            &[],
        )
        .await;
    ferry
        .sell(json!({"id": 2, "call": "ch_2"}), Processed, &["call"])
        .await;
    ferry
        .sell(
            json!({"id": 1, "name": "refund", "call": "re_1"}),
            Processed,
            &["call"],
        )
        .await;
    assert_eq!(ferry.shop.bookings().await, ["ch_1", "ch_2", "re_1"]);
}

#[tokio::test]
async fn after_not_done_the_next_delivery_calls_again() {
    let ferry = Ferry::open().await;
    ferry
        .sell(
            json!({"id": 1, "call": "not done", "delay": 3600}),
            Failed,
            &["call"],
        )
        .await;
    ferry
        .sell(json!({"id": 1, "call": "ch_1"}), Processed, &["call"])
        .await;
    assert_eq!(ferry.shop.bookings().await, ["ch_1"]);
}

#[tokio::test]
async fn an_unknown_call_is_repeated_only_if_its_check_reports_not_done() {
    let ferry = Ferry::open().await;
    for id in [1, 2] {
        ferry
            .sell(json!({"id": id, "call": "lost"}), Failed, &["call"])
            .await;
    }
    ferry
        .sell(json!({"id": 1, "call": "again"}), Poison, &[])
        .await;
    ferry
        .sell(
            json!({"id": 1, "call": "again", "check": "lost"}),
            Failed,
            &["check"],
        )
        .await;
    ferry
        .sell(
            json!({"id": 1, "call": "again", "check": "ch_1"}),
            Processed,
            &["check"],
        )
        .await;
    ferry
        .sell(json!({"id": 1, "call": "again"}), Processed, &[])
        .await;
    ferry
        .sell(
            json!({"id": 2, "call": "ch_2", "check": "not done"}),
            Processed,
            &["check", "call"],
        )
        .await;
    assert_eq!(ferry.shop.bookings().await, ["ch_1", "ch_1", "ch_2"]);
}

#[tokio::test]
async fn an_attempt_that_may_be_running_is_neither_checked_nor_repeated() {
    let ferry = Ferry::open().await;
    let ticket = json!({"id": 1, "call": "lost", "check": "not done", "delay": 3600});
    ferry.sell(ticket.clone(), Failed, &["call"]).await;
    ferry.sell(ticket, Failed, &[]).await;
}

#[tokio::test]
async fn outside_a_handler_no_call_is_made() {
    assert!(once("charge", 1, async { panic!("called") }).await.is_err());
}
