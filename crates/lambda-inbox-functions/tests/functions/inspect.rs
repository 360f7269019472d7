//! Questions and answers of the function for people's commands.

use crate::support::{World, answer, error, operate_function_at};
use lambda_inbox_functions::examine::Facts;
use lambda_inbox_functions::inspect::{Explanation, Failures, Forgotten, Status};
use lambda_inbox_functions::parked::ParkedAnswer;
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use lambda_inbox_testkit::runtime::{Lines, Sink};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The answer to a command, as inboxctl reads it.
async fn ask<T: DeserializeOwned>(url: &str, name: &str, input: Value) -> T {
    let mut function = operate_function_at(url).start().await.unwrap();
    let mut answer = answer(function.invoke(&json!({name: input})).await);
    serde_json::from_value(answer[name].take()).unwrap()
}

#[tokio::test]
async fn each_question_has_an_answer_that_can_be_read() {
    let mut world = World::migrated().await;
    world.keys("payments", 3, 1.0).await;
    let url = &world.database.url();
    let explained: Explanation = ask(url, "explain", json!({"id": "m-1"})).await;
    assert!(explained.keys.is_empty());
    let status: Status = ask(url, "status", json!({})).await;
    assert_eq!(status.consumers[0].consumer, "payments");
    let failures: Failures = ask(url, "failures", json!({"since": "2h", "limit": 3})).await;
    assert!(failures.messages.is_empty());
    let facts: Facts = ask(url, "examine", json!({})).await;
    assert!(facts.database.missing_migrations.is_empty());
    assert!(!facts.way.has_undeclared_pooler && facts.way.weak_tls.is_none());
}

#[tokio::test]
async fn no_choice_of_parked_records_means_all_unless_it_says_so() {
    let mut world = World::migrated().await;
    let park = "SELECT lambda_inbox.note_record('sales', gen_random_uuid(), 'rabbitmq', 'm-1', 'm-1', NULL, 'bad', '{}', 'hopeless', NULL, NULL, false, 0, true)";
    world.run(park).await;
    let url = world.database.url();
    let mut function = operate_function_at(&url).start().await.unwrap();
    for choice in [
        json!({}),
        json!({"ids": [], "consumer": "sales"}),
        json!({"all": true}),
        json!({"ids": ["m-1"], "consumer": "sales", "all": true}),
    ] {
        for verb in ["retry", "drop", "skip"] {
            let said = error(function.invoke(&json!({"parked": {verb: choice}})).await);
            assert!(said.contains("pass either `ids`"), "{said}");
        }
    }
    let all = json!({"drop": {"consumer": "sales", "all": true}});
    let dropped: ParkedAnswer = ask(&url, "parked", all).await;
    assert_eq!((dropped.changed, &*dropped.counts[0].status), (1, "parked"));
}

#[tokio::test]
async fn a_retry_that_lacks_time_goes_on_from_its_cursor_and_leaves_what_has_failed_since() {
    let mut world = World::migrated().await;
    world.run("INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, reason, failures, record) \
               SELECT gen_random_uuid(), 'sales', 'parked', 'rabbitmq', '', 1, '' FROM generate_series(1, 1500)").await;
    // This is less than a statement may take, so each invocation does one chunk.
    let timeout = std::time::Duration::from_secs(30);
    let function = operate_function_at(&world.database.url()).timeout(timeout);
    let mut function = function.start().await.unwrap();
    let retry = |before: &Value| json!({"parked": {"retry": {"consumer": "sales", "all": true, "after": before["next"], "seen_at": before["now"]}}});
    let first = answer(function.invoke(&retry(&Value::Null)).await)["parked"].take();
    assert_eq!(first["changed"], 1000);
    world.run("UPDATE lambda_inbox.inbox_parked SET status = 'parked', last_failed_at = now() WHERE position IN (1, 1400)").await;
    let second = answer(function.invoke(&retry(&first)).await)["parked"].take();
    assert_eq!(
        json!([second["changed"], second["next"]]),
        json!([499, null])
    );
}

#[tokio::test]
async fn what_cannot_be_meant_is_refused_with_the_fix() {
    let world = World::empty().await;
    let url = world.database.url();
    for (input, expected) in [
        (
            json!({"explain": {"id": "m-1", "costumer": "a"}}),
            "costumer",
        ),
        (json!({"failures": {"since": "soon"}}), "14d or 36h"),
        (
            json!({"forget": {"consumer": "a b", "key": "1"}}),
            "consumer name",
        ),
        (json!({"status": {}}), "run the migrate function"),
    ] {
        let mut function = operate_function_at(&url).start().await.unwrap();
        let text = error(function.invoke(&input).await);
        assert!(text.contains(expected), "{input}: {text}");
    }
}

#[tokio::test]
async fn a_key_that_is_forgotten_leaves_a_line_in_the_log() {
    let mut world = World::migrated().await;
    world.keys("payments", 1, 1.0).await;
    let key: String = sqlx::query_scalar("SELECT message_id FROM lambda_inbox.inbox")
        .fetch_one(&mut world.connection)
        .await
        .unwrap();
    let lines = Lines::default();
    let function = operate_function_at(&world.database.url());
    let function = function.stdout(Sink::Lines(lines.clone()));
    let mut function = function.start().await.unwrap();
    let command = json!({"forget": {"consumer": "payments", "key": key}});
    let forgotten = answer(function.invoke(&command).await)["forget"].take();
    let forgotten: Forgotten = serde_json::from_value(forgotten).unwrap();
    assert_eq!(forgotten.deleted, 1);
    assert_eq!(world.count("lambda_inbox.inbox").await, 0);
    let line = lines.line_with("forgotten").await;
    assert!(line.contains(&key) && line.contains("payments"), "{line}");
}

#[tokio::test]
async fn a_resolved_call_leaves_a_line_in_the_log_but_not_its_result() {
    let mut world = World::migrated().await;
    world.run("SELECT lambda_inbox.begin_call('payments', 'charge', 'order-7', gen_random_uuid(), 0, NULL)").await;
    let lines = Lines::default();
    let function = operate_function_at(&world.database.url());
    let function = function
        .stdout(Sink::Lines(lines.clone()))
        .stderr(Sink::Lines(lines.clone()));
    let mut function = function.start().await.unwrap();
    let list = answer(function.invoke(&json!({"calls": {}})).await);
    let attempt = &list["calls"]["calls"][0]["attempt"];
    let done = |result: &str| json!({"calls": {"resolve": {"done": {"attempt": attempt, "result": result}}}});

    error(function.invoke(&done(&"ch_secret".repeat(30_000))).await);
    error(function.invoke(&done("ch_secret\0")).await);
    let resolved = answer(function.invoke(&done("ch_secret")).await);
    assert_eq!(resolved["calls"]["calls"][0]["id"], "order-7");
    assert_eq!(
        world
            .count("lambda_inbox.inbox_call WHERE result = 'ch_secret'")
            .await,
        1
    );
    let line = lines.line_with("was resolved").await;
    assert!(
        line.contains("order-7") && line.contains("payments"),
        "{line}"
    );
    let log = lines.all().join("\n");
    assert!(
        log.contains("256 KiB") && !log.contains("ch_secret"),
        "{log}"
    );
}

/// Other commands refuse a pooler; here it is a finding, whether it notices the client's settings or not.
#[tokio::test]
async fn a_pooler_that_nobody_declared_is_a_fact() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::migrated().await;
    for pooler in [
        PgBouncer::start(&world.database, 1).await.unwrap(),
        PgBouncer::start_unnoticed(&world.database, 1)
            .await
            .unwrap(),
    ] {
        let facts: Facts = ask(&pooler.url(), "examine", json!({})).await;
        assert!(facts.way.has_undeclared_pooler);
        assert!(facts.database.missing_migrations.is_empty());
    }
}
