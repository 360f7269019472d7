//! `inboxctl calls`, and the same command of the operate function.

use crate::ferry::Ferry;
use crate::json::{TEXT, assert_has};
use lambda_inbox::Outcome::{Failed, Processed};
use lambda_inbox_functions::calls::{CallResolution, CallsAnswer, CallsCommand, UnknownCall};
use serde_json::{Value, json};

/// Compiles only if the fields keep their types.
fn types(command: CallsCommand, answer: CallsAnswer, call: UnknownCall) {
    let _: (Option<u32>, Option<String>, bool) = (command.limit, command.consumer, command.dry_run);
    let _: (String, Option<String>) = match command.resolve {
        Some(CallResolution::Done {
            attempt, result, ..
        }) => (attempt, result),
        Some(CallResolution::NotDone { attempt, .. }) => (attempt, None),
        _ => return,
    };
    let _: (Vec<UnknownCall>, bool) = (answer.calls, answer.has_more);
    let _: [String; 5] = [
        call.attempt,
        call.consumer,
        call.name,
        call.id,
        call.started_at,
    ];
    let _: Option<String> = call.running_until;
}

/// The calls for tickets 1 to 3 are unknown, and the call for ticket 4 may still be running.
async fn after_an_outage() -> Ferry {
    let ferry = Ferry::open().await;
    for (id, delay) in [(4, 3600), (1, 0), (2, 0), (3, 0)] {
        ferry
            .sell(
                json!({"id": id, "call": "lost", "delay": delay}),
                Failed,
                &["call"],
            )
            .await;
    }
    ferry
}

fn column<'a>(answer: &'a Value, field: &str) -> Vec<&'a str> {
    let calls = answer["calls"].as_array().unwrap();
    calls
        .iter()
        .map(|call| call[field].as_str().unwrap())
        .collect()
}

/// Checks the list after the outage, and returns its attempts.
fn attempts_in(list: &Value) -> [&str; 4] {
    let unknown = json!({"id": "1", "consumer": "ferry", "name": "charge", "started_at": TEXT, "running_until": null});
    assert_has(
        list,
        json!({"calls": [unknown, {"id": "4", "running_until": TEXT}], "has_more": false}),
    );
    assert_eq!(column(list, "id"), ["1", "2", "3", "4"]);
    column(list, "attempt").try_into().unwrap()
}

/// The first call is done with a result, the second is done without one, and the third is not done.
async fn assert_resolved(ferry: &Ferry) {
    ferry
        .sell(json!({"id": 1, "call": "again"}), Processed, &[])
        .await;
    ferry
        .sell(json!({"id": 2, "call": "again"}), Processed, &[])
        .await;
    ferry
        .sell(json!({"id": 3, "call": "ch_3"}), Processed, &["call"])
        .await;
    assert_eq!(ferry.shop.bookings().await, ["", "ch_1", "ch_3"]);
}

#[tokio::test]
async fn inboxctl_filters_and_counts_calls() {
    let ferry = after_an_outage().await;
    let shop = &ferry.shop;
    let first = shop.inboxctl("calls --consumer ferry --limit 1").await;
    assert_eq!(column(&first, "id"), ["1"]);
    assert_eq!(first["has_more"], true);
    assert_eq!(
        shop.inboxctl("calls --consumer kiosk").await["calls"],
        json!([])
    );
    assert_has(
        &shop.inboxctl("status").await,
        json!({"unknown_calls": {"exactly": 3}}),
    );
}

#[tokio::test]
async fn inboxctl_resolves_calls() {
    let ferry = after_an_outage().await;
    let shop = &ferry.shop;
    let list = shop.inboxctl("calls").await;
    let [first, second, third, running] = attempts_in(&list);
    let done = shop
        .inboxctl(&format!("calls done {first} --result ch_1 --yes"))
        .await;
    assert_eq!(column(&done, "attempt"), [first]);
    for (arguments, code) in [
        (format!("not-done {first} --yes"), 3),
        (format!("not-done {running} --yes"), 3),
        (format!("not-done {second}"), 3),
        (format!("not-done {second} --yes --consumer kiosk"), 3),
        (format!("not-done {second} --yes --result ch_2"), 2),
        (format!("not-done {second} --dry-run"), 0),
        (format!("done {second} --yes"), 0),
        (format!("not-done --yes --consumer ferry {third}"), 0),
    ] {
        let mut command = shop.command("inboxctl", &format!("calls {arguments}"));
        let output = command.output().await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    }
    assert_resolved(&ferry).await;
}

#[tokio::test]
async fn the_operate_function_lists_and_resolves_calls() {
    let ferry = after_an_outage().await;
    let list = ferry.shop.operate("calls", json!({})).await;
    let [first, second, third, _] = attempts_in(&list);
    for (input, id) in [
        (
            json!({"resolve": null, "consumer": "ferry", "limit": 1}),
            "1",
        ),
        (
            json!({"resolve": {"not_done": {"attempt": first}}, "dry_run": true}),
            "1",
        ),
        (
            json!({"resolve": {"done": {"attempt": first, "result": "ch_1"}}}),
            "1",
        ),
        (json!({"resolve": {"done": {"attempt": second}}}), "2"),
        (json!({"resolve": {"not_done": {"attempt": third}}}), "3"),
    ] {
        assert_eq!(
            column(&ferry.shop.operate("calls", input).await, "id"),
            [id]
        );
    }
    assert_resolved(&ferry).await;
}
