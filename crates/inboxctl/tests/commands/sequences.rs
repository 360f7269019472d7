//! The doctor after a move that has copied the rows, but not the sequences.

use crate::support::World;
use sqlx::AssertSqlSafe;

const RESTART: &str = "ALTER SEQUENCE lambda_inbox.outbox_position RESTART; ALTER TABLE lambda_inbox.inbox_parked ALTER position RESTART";

/// Publishes a message and stores a record for each letter.
async fn write(world: &mut World, names: &str) {
    for name in names.chars() {
        world.sql(&format!(
            "SELECT lambda_inbox.publish('arn:aws:sqs:eu-west-1:111122223333:next.fifo', '{name}', group_id => 'g'), \
               lambda_inbox.note_record('sales', NULL, 'kafka:sales', '{name}', '{name}', 'g', '', '{{}}', 'behind', NULL, NULL, true, 300, true)"
        )).await;
    }
}

fn fixes(world: &World, url: &str) -> Vec<String> {
    let report = world
        .run_with(&["doctor", "--json"], &[("DATABASE_URL", url)])
        .json_whatever_the_code();
    assert!(
        !report["not_checked"].to_string().contains("sequence"),
        "{report}"
    );
    assert!(!report.to_string().contains("table-differs"), "{report}");
    let found = report["findings"].as_array().unwrap().iter();
    let found = found.filter(|it| it["code"] == "sequence-behind");
    found
        .map(|it| it["fix"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn a_sequence_that_has_started_again_is_found_and_its_fix_restores_the_order() {
    for (before, after) in [("a", ""), ("abcd", "ef")] {
        let mut world = World::migrated().await;
        let url = world.operator().await;
        write(&mut world, before).await;
        assert!(fixes(&world, &url).is_empty());
        world.sql(RESTART).await;
        write(&mut world, after).await;
        let found = fixes(&world, &url);
        assert_eq!(found.len(), 2);
        // Pasting it twice does no harm.
        world.sql(&found.join("\n").repeat(2)).await;
        assert!(fixes(&world, &url).is_empty());
        write(&mut world, "z").await;
        let mut connection = world.database.connect().await.unwrap();
        for (table, name) in [("outbox", "body"), ("inbox_parked", "key")] {
            let sql = format!(
                "SELECT string_agg({name}, '' ORDER BY position, {name} DESC) FROM lambda_inbox.{table}"
            );
            let order =
                sqlx::query_scalar::<_, String>(AssertSqlSafe(sql)).fetch_one(&mut connection);
            assert_eq!(order.await.unwrap(), format!("{before}{after}z"));
        }
    }
}

#[tokio::test]
async fn a_consumer_with_calls_that_the_sequence_lacks_is_found_and_its_fix_marks_it() {
    let mut world = World::migrated().await;
    let url = world.database.url();
    let call = "SELECT lambda_inbox.begin_call('sales', 'mail', 'a', gen_random_uuid(), 0, NULL, \
        message_source => 'order', message_id => '7')";
    world.sql(call).await;
    assert!(fixes(&world, &url).is_empty());
    world
        .sql("SELECT setval('lambda_inbox.inbox_callers', 0)")
        .await;
    let found = fixes(&world, &url);
    assert_eq!(found.len(), 1);
    // The operator's role may not read the calls, which must not fail its other checks.
    let operator = world.operator().await;
    assert!(fixes(&world, &operator).is_empty());
    world.sql(&found[0]).await;
    assert!(fixes(&world, &url).is_empty());
}

#[tokio::test]
async fn sequences_that_the_role_may_not_read_are_not_checked() {
    let mut world = World::migrated().await;
    let url = world.operator().await;
    world.sql("DROP SEQUENCE lambda_inbox.outbox_position CASCADE; CREATE SEQUENCE lambda_inbox.outbox_position").await;
    let report = world
        .run_with(&["doctor", "--json"], &[("DATABASE_URL", &url)])
        .json_whatever_the_code();
    assert!(
        report["not_checked"].to_string().contains("sequences"),
        "{report}"
    );
}
