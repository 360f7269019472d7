//! What the failure log says.

use super::support::{LIMIT, World};
use lambda_inbox_store::inspect::{Failures, failures, last_failures};
use std::time::Duration;

async fn ask(
    world: &mut World,
    consumer: Option<&str>,
    since: Option<u64>,
    limit: u32,
) -> Failures {
    let since = since.map(Duration::from_secs);
    let World {
        connection, schema, ..
    } = world;
    failures(connection, schema, consumer, since, limit, LIMIT)
        .await
        .unwrap()
}

fn keys(found: &Failures) -> Vec<(&str, i64)> {
    let messages = found.messages.iter();
    let key = messages.map(|row| (row.message_id.as_deref().unwrap_or("none"), row.tries));
    key.collect()
}

#[tokio::test]
async fn the_tries_of_a_message_are_one_entry_with_the_last_ones_reason() {
    let mut world = World::new().await;
    assert!(!ask(&mut world, None, None, 10).await.is_failure_log_used);
    for (consumer, key, transport, ago) in [
        ("payments", "o-1", "m-1", "3 hours"),
        ("payments", "o-1", "m-1", "1 minute"),
        ("payments", "o-1", "m-2", "2 minutes"),
        ("mails", "o-1", "m-3", "5 minutes"),
        ("payments", "o-2", "m-4", "2 days"),
    ] {
        world.failure(consumer, key, transport, ago).await;
    }
    let all = ask(&mut world, None, None, 10).await;
    assert_eq!(keys(&all), [("o-1", 3), ("o-1", 1), ("o-2", 1)]);
    assert_eq!(all.messages[0].error, "no, 1 minute");
    assert!(all.messages[0].first_at < all.messages[0].last_at);
    assert!(!all.has_more && all.is_failure_log_used);

    let hour = ask(&mut world, Some("payments"), Some(3_600), 10).await;
    assert_eq!(keys(&hour), [("o-1", 2)]);
    let first = ask(&mut world, None, None, 2).await;
    assert!(first.has_more && first.messages.len() == 2);
}

#[tokio::test]
async fn records_without_a_key_are_not_taken_for_one_message() {
    let mut world = World::new().await;
    for transport in ["'m-1'", "'m-2'", "'m-2'", "NULL", "NULL"] {
        world
            .run(format!(
                "INSERT INTO lambda_inbox.inbox_failure (consumer, transport_message_id, outcome, error, receive_count) \
                 VALUES ('payments', {transport}, 'poison', 'no', 1)"
            ))
            .await;
    }
    let mut tries: Vec<i64> = ask(&mut world, None, None, 10)
        .await
        .messages
        .iter()
        .map(|row| row.tries)
        .collect();
    tries.sort_unstable();
    assert_eq!(tries, [1, 1, 1, 2]);
}

#[tokio::test]
async fn a_message_is_processed_if_its_own_consumer_has_its_key_and_did_not_refuse_it() {
    let mut world = World::new().await;
    for (key, consumer, ago) in [
        ("o-1", "payments", "1 hour"),
        ("o-2", "mails", "2 hours"),
        ("o-3", "payments", "3 hours"),
    ] {
        world.failure("payments", key, key, ago).await;
        let key = format!("order/{key}");
        world.key(consumer, &key, None, "1 minute").await;
    }
    world
        .run("UPDATE lambda_inbox.inbox_failure SET outcome = 'mismatch' WHERE message_id = 'o-3'")
        .await;
    let found = ask(&mut world, None, None, 10).await.messages;
    let processed = Vec::from_iter(found.iter().map(|row| row.is_processed));
    assert_eq!(processed, [true, false, false]);
}

#[tokio::test]
async fn without_its_index_the_log_is_not_compared_with_each_message_id() {
    let mut world = World::new().await;
    // The query's `=` resolves to this operator, which counts the comparisons.
    world
        .run(
            "DROP INDEX lambda_inbox.inbox_failure_transport_message_id_idx; \
             INSERT INTO lambda_inbox.inbox_failure (consumer, transport_message_id, outcome, error, receive_count) \
               SELECT 'payments', 'm-' || n, 'failed', 'no', 1 FROM generate_series(1, 2000) AS n; \
             CREATE SEQUENCE public.comparisons; \
             CREATE FUNCTION public.is_equal(text, text) RETURNS boolean STABLE STRICT LANGUAGE plpgsql COST 1 \
               AS 'BEGIN PERFORM nextval(''public.comparisons''); RETURN texteq($1, $2); END'; \
             CREATE OPERATOR public.= (LEFTARG = text, RIGHTARG = text, FUNCTION = public.is_equal, HASHES); \
             CREATE OPERATOR CLASS public.counted FOR TYPE text USING hash AS OPERATOR 1 public.=, FUNCTION 1 hashtext(text); \
             SET search_path = public, pg_catalog",
        )
        .await;
    let ids = Vec::from_iter((1..=50).map(|number| format!("m-{number}")));
    let found = last_failures(&mut world.connection, &world.schema, &ids, LIMIT).await;
    assert_eq!(found.unwrap().len(), 50);
    let count = sqlx::query_scalar("SELECT nextval('public.comparisons')");
    let count: i64 = count.fetch_one(&mut world.connection).await.unwrap();
    assert!((50..4_000).contains(&count), "{count}");
}
