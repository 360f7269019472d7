//! The prune function of a deployment for one consumer, which sends the outbox too.

use crate::server::{Received, Server};
use crate::support::{World, answer, error};
use axum::http::StatusCode;
use lambda_inbox_testkit::runtime::{Lines, LocalRuntimeBuilder, Sink};
use serde_json::{Value, json};

const QUEUE: &str = "arn:aws:sqs:eu-central-1:111122223333:receipts.fifo";

/// Answers as a queue that takes every message.
fn sqs(received: &Received) -> (StatusCode, String) {
    let body: Value = serde_json::from_slice(&received.body).unwrap();
    let answer = match body["Entries"].as_array() {
        Some(entries) => {
            let taken =
                |it: &Value| json!({"Id": it["Id"], "MessageId": "m", "MD5OfMessageBody": ""});
            json!({"Successful": Value::from_iter(entries.iter().map(taken)), "Failed": []})
        }
        None => json!({"QueueUrl": "http://127.0.0.1/111122223333/receipts.fifo"}),
    };
    (StatusCode::OK, answer.to_string())
}

fn for_payments(world: &World) -> LocalRuntimeBuilder {
    world
        .prune_function()
        .env("LAMBDA_INBOX_PRUNE_CONSUMERS", "payments")
        .env("LAMBDA_INBOX_RETENTION", "28d")
        .env("LAMBDA_INBOX_SOURCE_RETENTION", "18d")
}

#[tokio::test]
async fn it_deletes_no_key_of_another_consumer_and_warns_if_its_own_has_none() {
    let mut world = World::migrated().await;
    world.keys("refunds", 2, 90.0).await;
    let mut function = for_payments(&world).start().await.unwrap();
    let report = answer(function.invoke(&json!({})).await);
    let warning = report["warnings"][0].as_str().unwrap();
    assert!(warning.contains("there are keys of refunds"), "{warning}");
    let other = json!({"consumers": ["refunds"], "force": true});
    let refusal = error(function.invoke(&other).await);
    assert!(refusal.contains("refunds is not in"), "{refusal}");

    world.keys("payments", 3, 29.0).await;
    let report = answer(function.invoke(&json!({"retention": "20d"})).await);
    assert_eq!(
        (&report["rows"], &report["warnings"]),
        (&json!(3), &Value::Null)
    );
    assert_eq!(world.count("lambda_inbox.inbox").await, 2);
}

#[tokio::test]
async fn it_sends_to_its_own_destinations_and_each_job_writes_only_its_own_metrics() {
    let mut world = World::migrated().await;
    // A group that takes several rounds, and a row of another consumer.
    let rows = "INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds) \
         SELECT gen_random_uuid(), 'arn:aws:sqs:eu-central-1:111122223333:' || CASE n WHEN 0 THEN 'theirs.fifo' ELSE 'receipts.fifo' END, \
           'g', 'tea', '{}', 0 FROM generate_series(0, 25) AS n";
    world.run(rows).await;
    let (server, lines) = (Server::start(sqs).await, Lines::default());
    let mut function = for_payments(&world)
        .env("LAMBDA_INBOX_PUBLISH_TO", QUEUE)
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", "test")
        .env("AWS_ENDPOINT_URL", format!("http://{}", server.address))
        .stdout(Sink::Lines(lines.clone()))
        .start()
        .await
        .unwrap();
    answer(function.invoke(&json!({"dry_run": true})).await);
    let report = answer(function.invoke(&json!({})).await);
    assert_eq!(
        (&report["finished"], &report["relay"]["sent"]),
        (&json!(true), &json!(25))
    );
    let untouched = "lambda_inbox.outbox WHERE done_at IS NULL AND error IS NULL";
    assert_eq!(world.count(untouched).await, 1);

    world.keys("payments", 1, 29.0).await;
    world
        .run("UPDATE lambda_inbox.outbox SET status = 'parked' WHERE done_at IS NULL")
        .await;
    answer(function.invoke(&json!({"relay": {}})).await);
    assert_eq!(world.count("lambda_inbox.inbox").await, 1);
    let line = lines.line_with(r#""lambda_inbox.outbox.parked":1"#).await;
    let metrics = &serde_json::from_str::<Value>(&line).unwrap()["_aws"]["CloudWatchMetrics"][0];
    assert_eq!(metrics["Dimensions"], json!([["function_name"]]));
    let lines = lines.all();
    let finished = lines.iter().filter(|line| line.contains("prune.finished"));
    assert_eq!(finished.count(), 1, "{lines:#?}");
}

#[tokio::test]
async fn long_groups_do_not_make_it_search_the_blocked_groups_again() {
    let mut world = World::migrated().await;
    // 1,050 blocked groups fill eleven pages. The first, sixth and last page also have a group that
    // takes five rounds.
    let prepare = "INSERT INTO lambda_inbox.outbox (id, destination, group_id, status, body, attributes, delay_seconds) \
         SELECT gen_random_uuid(), 'arn:aws:sqs:eu-central-1:111122223333:receipts.fifo', name, status, 'tea', '{}', 0 FROM (\
           SELECT generate_series(1001, 2050)::text, 'parked' \
           UNION ALL SELECT unnest('{0,1550a,z}'::text[]), 'waiting' FROM generate_series(1, 45)) AS rows (name, status); \
         CREATE TABLE public.searches (); \
         ALTER FUNCTION lambda_inbox.find_unsent SET SCHEMA public; \
         CREATE FUNCTION lambda_inbox.find_unsent(text, text) RETURNS text LANGUAGE sql \
         AS 'INSERT INTO public.searches DEFAULT VALUES; SELECT public.find_unsent($1, $2)'";
    world.run(prepare).await;
    let server = Server::start(sqs).await;
    let mut function = for_payments(&world)
        .env("LAMBDA_INBOX_PUBLISH_TO", QUEUE)
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", "test")
        .env("AWS_ENDPOINT_URL", format!("http://{}", server.address))
        .start()
        .await
        .unwrap();
    let report = answer(function.invoke(&json!({"relay": {}})).await);
    assert_eq!(report["relay"]["sent"], 3 * 45);
    assert_eq!(world.count("public.searches").await, 11 + 3 * 5);
}

#[tokio::test]
async fn it_prunes_though_the_outbox_cannot_be_sent_and_then_fails() {
    let mut world = World::migrated().await;
    world.keys("payments", 1, 29.0).await;
    world.run("DROP FUNCTION lambda_inbox.find_unsent").await;
    let function = for_payments(&world).env("LAMBDA_INBOX_PUBLISH_TO", QUEUE);
    let mut function = function.start().await.unwrap();
    let failure = error(function.invoke(&json!({})).await);
    assert!(failure.contains("the outbox cannot be used"), "{failure}");
    assert_eq!(world.count("lambda_inbox.inbox").await, 0);
}

#[tokio::test]
async fn without_a_list_of_consumers_it_creates_partitions_and_sends_but_deletes_nothing() {
    let mut world = World::with_partitions().await;
    world.keys("shipping", 4, 400.0).await;
    let prepare = "DO $$ BEGIN EXECUTE 'DROP TABLE lambda_inbox.inbox_by_time_' || \
           to_char((now() AT TIME ZONE 'UTC') + interval '24 hours', 'YYYYMMDD'); END $$; \
         INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds) \
         VALUES (gen_random_uuid(), 'arn:aws:sqs:eu-central-1:111122223333:receipts.fifo', 'g', 'tea', '{}', 0)";
    let partitions = world.count("pg_inherits").await;
    world.run(prepare).await;
    let server = Server::start(sqs).await;
    let mut function = world
        .prune_function_without_consumers()
        .env("LAMBDA_INBOX_PUBLISH_TO", QUEUE)
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", "test")
        .env("AWS_ENDPOINT_URL", format!("http://{}", server.address))
        .start()
        .await
        .unwrap();

    error(function.invoke(&json!({"dry_run": true})).await);
    assert!(world.count("pg_inherits").await < partitions);
    for event in [json!({}), json!({"force": true})] {
        let refusal = error(function.invoke(&event).await);
        assert!(
            refusal.contains("set LAMBDA_INBOX_PRUNE_CONSUMERS"),
            "{refusal}"
        );
    }
    assert_eq!(world.count("lambda_inbox.inbox").await, 4);
    assert!(world.count("pg_inherits").await >= partitions);
    assert_eq!(
        world
            .count("lambda_inbox.outbox WHERE done_at IS NULL")
            .await,
        0
    );
}

#[tokio::test]
async fn an_event_cannot_extend_the_list_of_consumers_with_a_star() {
    let mut world = World::migrated().await;
    world.keys("payments", 1, 60.0).await;
    world.keys("shipping", 2, 60.0).await;
    let mut function = for_payments(&world).start().await.unwrap();
    answer(function.invoke(&json!({"consumers": ["*"]})).await);
    assert_eq!(world.count("lambda_inbox.inbox").await, 2);
}
