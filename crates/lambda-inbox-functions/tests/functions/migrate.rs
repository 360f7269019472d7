//! The migrations as a function of their own.

use crate::support::{World, answer, error, migrate_function_at};
use lambda_inbox_testkit::postgres::{Cluster, PgBouncer, is_left_out};
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::{Lines, Sink};
use serde_json::json;
use sqlx::{ConnectOptions, Connection, Executor, PgConnection};
use std::time::Duration;

#[tokio::test]
async fn a_plain_invocation_answers_with_the_versions_before_and_after() {
    let world = World::empty().await;
    let mut function = world.migrate_function().start().await.unwrap();
    let first = answer(function.invoke(&json!({})).await);
    assert_eq!(first["schema"], "lambda_inbox");
    assert_eq!(
        (&first["before"], &first["layout"]),
        (&json!(0), &json!("keyed"))
    );
    let again = answer(function.invoke(&json!(null)).await);
    assert_eq!(
        (&again["before"], &again["after"]),
        (&first["after"], &first["after"])
    );
}

#[tokio::test]
async fn it_fails_without_a_route_to_a_destination_of_the_outbox() {
    let world = World::empty().await;
    let sqs = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let queue = "arn:aws:sqs:eu-central-1:111122223333:receipts";
    let topic = "arn:aws:sns:eu-central-1:111122223333:news";
    let migrate = async |destinations: String| {
        let function = world
            .migrate_function()
            .env("LAMBDA_INBOX_PUBLISH_TO", destinations)
            .env("AWS_ENDPOINT_URL_SNS", "http://127.0.0.1:1")
            .env(
                "AWS_ENDPOINT_URL_SQS",
                format!("http://{}", sqs.local_addr().unwrap()),
            );
        function.start().await.unwrap().invoke(&json!({})).await
    };
    let refusal = error(migrate(format!("{queue},{topic}")).await);
    assert!(
        refusal.contains(&format!("no route to {topic}")),
        "{refusal}"
    );
    assert_eq!(answer(migrate(queue.to_owned()).await)["before"], 0);
}

/// Lambda takes a line without a time for INFO, whatever level it has.
#[tokio::test]
async fn every_line_of_the_log_has_its_time_and_its_level() {
    let world = World::empty().await;
    let lines = Lines::default();
    let function = world.migrate_function().stdout(Sink::Lines(lines.clone()));
    let mut function = function.start().await.unwrap();
    answer(function.invoke(&json!({})).await);
    lines.line_with("migrated").await;
    for line in lines.all() {
        let line: serde_json::Value = serde_json::from_str(&line).unwrap();
        let time = line["timestamp"].as_str().unwrap();
        assert!(humantime::parse_rfc3339(time).is_ok(), "{time}");
        assert!(line["level"].is_string(), "{line}");
    }
}

#[tokio::test]
async fn the_layout_is_taken_from_the_input_or_the_environment() {
    for (input, variables) in [
        (json!({"layout": "time-ordered"}), vec![]),
        (json!({}), vec![("LAMBDA_INBOX_LAYOUT", "time-ordered")]),
    ] {
        let mut world = World::empty().await;
        let mut function = world.migrate_function();
        for (name, value) in variables {
            function = function.env(name, value);
        }
        let mut function = function.start().await.unwrap();
        let made = answer(function.invoke(&input).await);
        assert_eq!(made["layout"], "time-ordered", "{made}");
        assert_eq!(made["partitions_created"].as_array().unwrap().len(), 23);
        assert_eq!(world.count("lambda_inbox.inbox_by_time").await, 0);
    }
}

#[tokio::test]
async fn a_layout_that_cannot_be_is_refused() {
    let world = World::empty().await;
    let mut function = world.migrate_function().start().await.unwrap();
    let error = error(function.invoke(&json!({"layout": "columnar"})).await);
    assert!(error.contains("keyed or time-ordered"), "{error}");
}

#[tokio::test]
async fn many_at_once_migrate_once() {
    // A server of its own, because roles belong to all databases.
    let cluster = Cluster::start().await.unwrap();
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..5 {
        let function = migrate_function_at(&cluster.url())
            .env("LAMBDA_INBOX_CONSUMER_ROLES", "payments,invoices")
            .env("LAMBDA_INBOX_PRUNE_ROLE", "prune");
        tasks.spawn(async move {
            let mut function = function.start().await.unwrap();
            let input = json!({"layout": "time-ordered"});
            answer(function.invoke(&input).await)
        });
    }
    let done = tasks.join_all().await;
    assert!(
        done.iter().all(|made| made["after"] == done[0]["after"]),
        "{done:?}"
    );
}

/// A consumer's own migrations may take a lock that belongs to the session, which the pooler would keep.
#[tokio::test]
async fn a_pooler_that_nobody_declared_is_refused_before_anything_runs() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::empty().await;
    let pooler = PgBouncer::start_unnoticed(&world.database, 1)
        .await
        .unwrap();
    let mut function = migrate_function_at(&pooler.url()).start().await.unwrap();
    let text = error(function.invoke(&json!({})).await);
    assert!(text.contains("goes through a pooler"), "{text}");
}

#[tokio::test]
async fn it_waits_for_a_database_that_wakes_up() {
    let world = World::empty().await;
    let options = world.database.options();
    let paused = Proxy::start(options.get_host(), options.get_port())
        .await
        .unwrap();
    paused.black_hole(true);
    let lines = Lines::default();
    let function = migrate_function_at(paused.options(&options).to_url_lossy().as_str());
    let function = function
        .timeout(Duration::from_secs(60))
        .stdout(Sink::Lines(lines.clone()));
    let mut function = function.start().await.unwrap();
    let wake = async {
        lines.line_with("connecting again").await;
        paused.black_hole(false);
    };
    let event = json!({});
    let (invocation, ()) = tokio::join!(function.invoke(&event), wake);
    assert_eq!(answer(invocation)["before"], 0);
}

/// As after a rotation with alternating users. The clone does not inherit CREATEROLE.
#[tokio::test]
async fn a_clone_acts_as_its_first_user_and_owns_nothing() {
    let cluster = Cluster::start().await.unwrap();
    let mut admin = PgConnection::connect_with(&cluster.options())
        .await
        .unwrap();
    let users = "CREATE ROLE shop LOGIN CREATEROLE; GRANT CREATE ON DATABASE postgres TO shop; \
                 CREATE ROLE shop_clone LOGIN PASSWORD 'second' IN ROLE shop";
    admin.execute(users).await.unwrap();
    let clone = cluster.options().username("shop_clone").password("second");
    let function = migrate_function_at(clone.to_url_lossy().as_str());
    let function = function.env("LAMBDA_INBOX_PRUNE_ROLE", "prune");
    let mut function = function.start().await.unwrap();
    answer(function.invoke(&json!({"layout": "time-ordered"})).await);
    admin.execute("DROP ROLE shop_clone").await.unwrap();
}
