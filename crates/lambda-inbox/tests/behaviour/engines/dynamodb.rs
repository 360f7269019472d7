//! The inbox on DynamoDB, on MiniStack behind the proxy of `tests/dynamodb`.

use super::stage::{Stage, Store, message, start_dynamodb};
use crate::support::{MINUTE, invoke};
use lambda_inbox::Outcome::*;
use lambda_inbox::key::KeyStrategy;
use lambda_inbox_testkit::dynamodb::TestDynamoDb;
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::source::{Item, Source};
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};

const ANSWERS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../tests/dynamodb/answers.json"
);

/// The item that release 0.1.3 stored for the message `old`.
const STORED_KEY: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../tests/conformance/stored/dynamodb_key.json"
);

async fn start() -> (TestDynamoDb, Stage) {
    let (server, client) = start_dynamodb().await;
    server.plan("keys", &json!({})).await.unwrap();
    (server, Stage::on(Store::DynamoDb(client)))
}

async fn get(server: &TestDynamoDb, table: &str, id: &str) -> Value {
    let request = json!({"TableName": table, "Key": {"id": {"S": id}}});
    server.call("GetItem", &request).await.unwrap()["Item"].take()
}

/// How often a message's first write has happened.
async fn effects(server: &TestDynamoDb, id: &str) -> u64 {
    let item = get(server, "effects", &format!("{id}/0")).await;
    item["n"]["N"].as_str().map_or(0, |it| it.parse().unwrap())
}

async fn requests(server: &TestDynamoDb) -> [u64; 2] {
    let seen = server.seen("keys").await.unwrap();
    ["BatchGetItem", "TransactWriteItems"].map(|it| seen["requests"][it].as_u64().unwrap_or(0))
}

#[tokio::test]
async fn the_item_of_an_earlier_release_is_understood() {
    let (server, stage) = start().await;
    let item: Value = serde_json::from_slice(&std::fs::read(STORED_KEY).unwrap()).unwrap();
    let request = json!({"TableName": "keys", "Item": item});
    server.call("PutItem", &request).await.unwrap();

    let records = ["old", "new"].map(|id| message(id, r#"{"amount": 30}"#));
    assert_eq!(stage.deliver(records).await, Ok(vec![]));
    assert_eq!(stage.outcomes(), [Duplicate, Processed]);
    assert_eq!(stage.runs(), ["new"]);
}

#[tokio::test]
async fn each_answer_has_its_outcome() {
    let (server, stage) = start().await;
    let cases: Vec<Value> = serde_json::from_slice(&std::fs::read(ANSWERS).unwrap()).unwrap();
    assert!(!cases.is_empty());
    for (number, case) in cases.iter().enumerate() {
        let id = &format!("m{number}");
        if let Some(body) = case["before"].as_str() {
            stage.deliver([message(id, body)]).await.unwrap();
            assert_eq!((stage.outcomes(), stage.runs().len()), (vec![Processed], 1));
        }
        let before = effects(&server, id).await;
        let script = json!({"BatchGetItem": case["reads"], "TransactWriteItems": case["writes"]});
        server
            .plan("keys", &json!({"script": script}))
            .await
            .unwrap();

        let answer = stage.deliver([message(id, "same")]).await;
        let report = stage.reports().remove(0);
        let (outcome, reason) = match answer {
            Err(error) => ("outage", error),
            Ok(failed) => {
                assert_eq!(failed.is_empty(), report.outcome.is_committed(), "{case}");
                (report.outcome.as_str(), report.reason.unwrap_or_default())
            }
        };
        let gained = effects(&server, id).await - before;
        let seen = json!([outcome, stage.runs().len(), gained, requests(&server).await]);
        let expected = ["outcome", "runs", "effects", "requests"].map(|it| &case[it]);
        assert_eq!(seen, json!(expected), "{case}: {reason}");
        for words in case["says"].as_array().into_iter().flatten() {
            assert!(reason.contains(words.as_str().unwrap()), "{case}: {reason}");
        }
        assert!(!reason.contains("QUOTED"), "{reason}");
    }
}

#[tokio::test]
async fn two_deliveries_both_run_the_handler_and_one_commits() {
    let (server, stage) = start().await;
    server
        .plan("keys", &json!({"conflicts": true}))
        .await
        .unwrap();
    let deliver = || stage.deliver([message("m", "meet")]);
    let answers = tokio::join!(deliver(), deliver());
    assert_eq!(answers, (Ok(vec![]), Ok(vec![])));
    let outcomes = stage.outcomes();
    assert!(outcomes.contains(&Processed) && outcomes.contains(&Duplicate));
    assert_eq!((stage.runs().len(), effects(&server, "m").await), (2, 1));
}

#[tokio::test]
async fn the_item_names_its_delivery_and_expires_after_the_retention() {
    let (server, stage) = start().await;
    let expiry = || UNIX_EPOCH.elapsed().unwrap().as_secs() + (14 * 24 + 12) * 3600;
    let earliest = expiry();
    stage.deliver([message("m", "hello")]).await.unwrap();
    let item = get(&server, "keys", "lambda-inbox|payments|sqs|m").await;
    let expires_at = item["expires_at"]["N"].as_str().unwrap().parse().unwrap();
    assert!((earliest..=expiry()).contains(&expires_at), "{item}");
    assert_eq!(item["delivery"]["S"], "m");
    assert!(!item.to_string().contains("hello"));
}

#[tokio::test]
async fn keys_are_read_consistently_and_a_hundred_at_a_time() {
    let (server, stage) = start().await;
    for (outcome, so_far) in [(Processed, [2, 101]), (Duplicate, [4, 101])] {
        let batch = (0..101).map(|it| message(&format!("m{it}"), "0"));
        stage.deliver(batch).await.unwrap();
        assert_eq!(stage.outcomes(), [outcome; 101]);
        assert_eq!(requests(&server).await, so_far);
    }
    let last = &server.seen("keys").await.unwrap()["last"]["BatchGetItem"];
    assert_eq!(last["RequestItems"]["keys"]["ConsistentRead"], true);
}

#[tokio::test]
async fn writes_that_cannot_commit_store_no_key_and_harm_no_other_message() {
    let (server, stage) = start().await;
    let bodies = ["100", "if attribute_exists(id)", "if n = :missing", "99"];
    let batch = ["a", "b", "c", "d"].into_iter().zip(bodies);
    let answer = stage
        .deliver(batch.map(|(id, body)| message(id, body)))
        .await;
    assert_eq!(answer.unwrap(), ["a", "b", "c"]);
    assert!(stage.reports()[0].reason.as_ref().unwrap().contains("99"));
    for (table, count) in [("keys", 1), ("effects", 99)] {
        let all = server.call("Scan", &json!({"TableName": table})).await;
        assert_eq!(all.unwrap()["Count"], count);
    }
}

#[tokio::test]
async fn a_key_that_is_too_long_is_poison_and_harms_no_other() {
    let (_server, mut stage) = start().await;
    let name = "|".repeat(510);
    stage.key = KeyStrategy::json_pointer(format!("/{name}"));
    let with = |id, key: String| message(id, &json!({&name: key}).to_string());
    let batch = [with("long", "k".repeat(510)), with("short", "k".into())];
    assert_eq!(stage.deliver(batch).await.unwrap(), ["long"]);
    assert_eq!(stage.outcomes(), [Poison, Processed]);
}

#[tokio::test]
async fn a_group_waits_behind_a_message_in_doubt() {
    let (server, stage) = start().await;
    let plan = json!({"script": {"TransactWriteItems": ["lose", "silent", "silent"]}});
    server.plan("keys", &plan).await.unwrap();
    let batch = ["1", "2"].map(|id| message(id, "hello").queue("payments.fifo").group("g"));
    let answer = invoke(
        &stage.function(),
        Duration::from_secs(4),
        event(batch.clone()),
    )
    .await;
    assert_eq!(answer.unwrap(), ["1", "2"]);
    assert_eq!(stage.outcomes(), [Unknown, NotStarted]);
    stage.deliver(batch).await.unwrap();
    assert_eq!(stage.outcomes(), [Duplicate, Processed]);
    assert_eq!(effects(&server, "1").await, 1);
}

#[tokio::test]
async fn other_sources_are_refused_by_name() {
    let (server, stage) = start().await;
    for source in Source::ALL {
        let event = source.event(&[Item::new(1, "{}")]);
        let error = invoke(&stage.function(), MINUTE, event).await.unwrap_err();
        let name = format!("the event is from {source:?}").to_lowercase();
        assert!(error.to_lowercase().contains(&name), "{error}");
    }
    assert_eq!(requests(&server).await, [0, 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn a_duplicate_shows_whether_another_function_has_the_name() {
    let (server, stage) = start().await;
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../tests/conformance/names/dynamodb.json"
    );
    let cases: Vec<Value> = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    for (number, case) in cases.iter().enumerate() {
        let recorder = metrics_util::debugging::DebuggingRecorder::new();
        let _here = metrics::set_default_local_recorder(&recorder);
        let record = message(&format!("m{number}"), "hello");
        stage.deliver([record.clone()]).await.unwrap();
        let mut item = get(
            &server,
            "keys",
            &format!("lambda-inbox|payments|sqs|m{number}"),
        )
        .await;
        assert_eq!(item["queue"]["S"], record.to_value()["eventSourceARN"]);
        for (name, value) in case["item"].as_object().unwrap() {
            item[name] = value.clone();
        }
        server
            .call("PutItem", &json!({"TableName": "keys", "Item": item}))
            .await
            .unwrap();
        assert_eq!(stage.deliver([record]).await, Ok(vec![]));
        let counted = recorder.snapshotter().snapshot().into_vec();
        let warns = counted
            .iter()
            .any(|it| it.0.key().name() == lambda_inbox::metrics::SHARED_NAMES);
        assert_eq!(warns, case["warns"], "{case}");
    }
}
