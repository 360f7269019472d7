//! What happened to one message.

use super::support::{LIMIT, World};
use lambda_inbox_store::inspect::{Explanation, explain};
use lambda_inbox_store::outbox::{OutboxRow, publish};
use std::time::Duration;

async fn ask(world: &mut World, id: &str) -> Explanation {
    let World {
        connection, schema, ..
    } = world;
    explain(connection, schema, id, None, LIMIT).await.unwrap()
}

fn consumers(found: &Explanation) -> Vec<&str> {
    found.keys.iter().map(|key| key.consumer.as_str()).collect()
}

#[tokio::test]
async fn a_message_is_found_by_its_key_and_by_the_message_id_that_is_not_its_key() {
    let mut world = World::with_partitions().await;
    world
        .key("payments", "order/o-1", Some("m-1"), "3 minutes")
        .await;
    world
        .key("mails", "order/o-1", Some("m-9"), "2 minutes")
        .await;
    world.key("payments", "sqs/m-2", None, "20 days").await;
    world.by_time("clicks", "m-3", "5 days").await;

    let by_key = ask(&mut world, "o-1").await;
    assert_eq!(consumers(&by_key), ["mails", "payments"]);
    assert_eq!(by_key.keys[1].transport_message_id, "m-1");
    for (id, consumer) in [("m-1", "payments"), ("m-2", "payments"), ("m-3", "clicks")] {
        let found = ask(&mut world, id).await;
        assert_eq!(consumers(&found), [consumer], "{id}");
        assert_eq!(found.keys_searched_back_to, None, "{id}");
        assert_eq!(found.keys[0].status, "processed");
    }
    let World {
        connection, schema, ..
    } = &mut world;
    let one = explain(connection, schema, "o-1", Some("mails"), LIMIT);
    assert_eq!(consumers(&one.await.unwrap()), ["mails"]);
}

/// What failed and ran later has a story.
#[tokio::test]
async fn tries_that_failed_are_found_under_either_id_and_lead_to_the_key() {
    let mut world = World::new().await;
    world.failure("payments", "o-1", "m-1", "2 hours").await;
    world.failure("payments", "o-1", "m-1", "1 hour").await;
    world.failure("payments", "o-2", "m-2", "1 hour").await;
    // A copy of the message won.
    world
        .key("payments", "order/o-1", Some("m-7"), "1 minute")
        .await;
    for id in ["m-1", "o-1"] {
        let found = ask(&mut world, id).await;
        let errors = found.failures.iter().map(|row| row.error.as_str());
        assert_eq!(errors.collect::<Vec<_>>(), ["no, 1 hour", "no, 2 hours"]);
        assert_eq!(consumers(&found), ["payments"], "{id}");
        assert!(found.is_failure_log_used);
    }
}

#[tokio::test]
async fn what_nobody_knows_is_said_to_be_unknown_and_so_is_a_log_that_is_off() {
    let mut world = World::with_partitions().await;
    for id in ["m-1", "it's", "0194f0e0-0000-7000-8000-000000000000", ""] {
        let found = ask(&mut world, id).await;
        assert_eq!(found.id, id);
        assert!(found.keys.is_empty() && found.failures.is_empty() && found.outbox.is_none());
        assert!(!found.is_failure_log_used);
        assert_eq!(found.keys_searched_back_to, None);
    }
}

#[tokio::test]
async fn a_message_of_the_outbox_is_found_by_its_id_without_its_body() {
    let mut world = World::new().await;
    let id = "0194f0e0-0000-7000-8000-000000000001";
    let row = OutboxRow {
        id: id.to_owned(),
        destination: "arn:aws:sqs:eu-central-1:111122223333:next".to_owned(),
        group_id: None,
        is_ordered: false,
        body: "a secret".to_owned(),
        attributes: "{}".to_owned(),
        delay_seconds: 0,
        trace: None,
    };
    publish(&mut world.connection, &world.schema, &row, true)
        .await
        .unwrap();
    world
        .key("next", &format!("outbox/{id}"), Some("m-1"), "1 minute")
        .await;
    let found = ask(&mut world, &id.to_uppercase()).await;
    assert_eq!(found.outbox.unwrap().status, "waiting");
    let found = ask(&mut world, id).await;
    assert_eq!(consumers(&found), ["next"]);
    let json = serde_json::to_string(&found).unwrap();
    assert!(!json.contains("secret"), "{json}");
}

/// On a table of a hundred million keys the time is up before all were read. Here a lock uses it up.
#[tokio::test]
async fn a_search_that_is_cut_off_says_how_far_back_it_looked() {
    let mut world = World::with_partitions().await;
    world.by_time("clicks", "m-1", "5 days").await;
    let mut other = world.database.connect().await.unwrap();
    sqlx::raw_sql("BEGIN; LOCK TABLE lambda_inbox.inbox_by_time")
        .execute(&mut other)
        .await
        .unwrap();
    let World {
        connection, schema, ..
    } = &mut world;
    let limit = Duration::from_secs(2);
    let found = explain(connection, schema, "m-1", None, limit)
        .await
        .unwrap();
    assert!(found.keys.is_empty());
    assert!(found.keys_searched_back_to.is_some());
}

#[tokio::test]
async fn a_message_id_finds_the_calls_of_its_own_key_only() {
    let mut world = World::with_partitions().await;
    world
        .key("payments", "north/7", Some("m-1"), "3 minutes")
        .await;
    let begin = "SELECT lambda_inbox.begin_call('payments', 'charge', NULL, gen_random_uuid(), 0, NULL, NULL, NULL, $1, $2)";
    for (source, id) in [("north", "7"), ("south", "7"), ("north", "8")] {
        let query = sqlx::query(begin).bind(source).bind(id);
        query.execute(&mut world.connection).await.unwrap();
    }
    for (id, expected) in [
        ("m-1", &["key:north#7"][..]),
        ("7", &["key:north#7", "key:south#7"]),
        ("9", &[]),
    ] {
        let calls = ask(&mut world, id).await.calls.unwrap();
        let mut ids: Vec<_> = calls.iter().map(|call| call.id.as_str()).collect();
        ids.sort_unstable();
        assert_eq!(ids, expected, "{id}");
    }
}

#[tokio::test]
async fn any_message_id_of_a_redriven_message_leads_to_all_of_its_attempts() {
    let mut world = World::new().await;
    world.failure("payments", "o-1", "m-1", "3 hours").await;
    world.failure("payments", "o-1", "m-2", "2 hours").await;
    // The same id in another scope is another message.
    world.failure("payments", "o-1", "m-9", "1 hour").await;
    world
        .run("UPDATE lambda_inbox.inbox_failure SET source = 'refund' WHERE transport_message_id = 'm-9'")
        .await;
    for id in ["m-1", "m-2", "m-3"] {
        if id == "m-3" {
            world
                .key("payments", "order/o-1", Some(id), "1 minute")
                .await;
        }
        let found = ask(&mut world, id).await;
        let errors = Vec::from_iter(found.failures.iter().map(|row| row.error.as_str()));
        assert_eq!(errors, ["no, 2 hours", "no, 3 hours"], "{id}");
    }
}
