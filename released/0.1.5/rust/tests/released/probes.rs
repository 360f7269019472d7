//! The new fields in the answer to a probe. `inboxctl` 0.1.5 must still be able to verify a function of a later release.

use crate::json::assert_has;
use crate::shop::{OWN, Shop, record};
use serde_json::{Value, json};

#[tokio::test]
async fn the_answer_to_a_look_up_counts_the_records_and_the_response_lists_each_new_probe() {
    let shop = Shop::open().await;
    for count in [0, 3] {
        let (answer, retried) = ask(&shop, "look-up", count).await;
        assert_has(&answer, json!({"records": count}));
        let ids = Vec::from_iter((0..count).map(|number| format!("probe-{number}")));
        assert_eq!(retried, ids);
    }
    assert!(shop.bookings().await.is_empty());
}

#[tokio::test]
async fn the_answer_to_a_probe_has_the_warnings_of_the_database() {
    let shop = Shop::open().await;
    let (answer, _) = ask(&shop, "probe", 1).await;
    assert_has(
        &answer,
        json!({"outcome": "ignored", "records": 1, "warnings": {}}),
    );
    assert!(answer["warnings"]["shared_names"].is_null(), "{answer}");
}

/// Sends `count` probes. Returns the inbox's answer, and the sorted ids of the probes that the response lists as failed.
async fn ask(shop: &Shop, question: &str, count: usize) -> (Value, Vec<String>) {
    let event = json!({"lambdaInbox": question, "Records": Vec::from_iter((0..count).map(probe))});
    let response = shop.invoke(OWN, "", event).await;
    let mut answer = Value::Null;
    let mut retried = Vec::new();
    for item in response["batchItemFailures"].as_array().unwrap() {
        let id = item["itemIdentifier"].as_str().unwrap();
        match serde_json::from_str::<Value>(id) {
            Ok(mut parsed) => answer = parsed["lambdaInbox"].take(),
            Err(_) => retried.push(id.to_owned()),
        }
    }
    retried.sort();
    (answer, retried)
}

fn probe(number: usize) -> Value {
    let id = format!("1767600000000-{number:032x}");
    let body = format!("lambda-inbox probe {id}");
    let mut probe = record(&format!("probe-{number}"), body).to_value();
    probe["messageAttributes"] = json!({"inbox-probe": {"dataType": "String", "stringValue": id}});
    probe
}
