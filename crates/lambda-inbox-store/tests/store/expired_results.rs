//! The prune continues until the expired results of calls are gone, however many there are for each key.

use crate::retention::support::{DAY, World, consumer, days, keeping, usual};
use lambda_inbox_store::{Retention, Schema, migrate};
use serde_json::Value;
use sqlx::{Connection, PgConnection};

/// Adds results that were last used `age` days ago.
async fn add_results(world: &mut World, consumer: &str, count: u32, age: u32) {
    let sql = format!(
        "INSERT INTO lambda_inbox.inbox_call SELECT '{consumer}', 'notice', gen_random_uuid(), gen_random_uuid(), \
         now() - interval '1 year', 120, 'sent', now() - interval '{age} days' FROM generate_series(1, {count})"
    );
    world.run(sql).await;
}

/// Leaves what an interrupted prune leaves: results of 20 days ago, whose keys are gone.
async fn add_results_of_pruned_keys(world: &mut World, consumer: &str, count: u32) {
    add_results(world, consumer, count, 20).await;
    let sql = format!(
        "INSERT INTO lambda_inbox.inbox_retention (consumer, pruned_until) VALUES ('{consumer}', now() - interval '19 days')"
    );
    world.run(sql).await;
}

/// Calls the SQL function until `next` is null. Returns how many keys and results each batch deleted.
async fn prune_in_batches(world: &mut World, retention: &str) -> Vec<(i64, i64)> {
    let mut batches = Vec::new();
    let mut after = "NULL".to_owned();
    while batches.len() < 100 {
        let results = world.count("inbox_call").await;
        let sql =
            format!("SELECT lambda_inbox.prune('{{b,a,c}}', '{retention}', '1 day', 10, {after})");
        let answer: Value = serde_json::from_str(&world.texts(sql).await[0]).unwrap();
        let deleted_results = results - world.count("inbox_call").await;
        batches.push((answer["rows"].as_i64().unwrap(), deleted_results));
        match answer["next"].as_str() {
            Some(next) => after = format!("'{next}'"),
            None => return batches,
        }
    }
    panic!("the prune does not finish: {batches:?}");
}

#[tokio::test]
async fn the_sql_function_returns_next_until_all_consumers_results_are_gone() {
    let mut world = World::new().await;
    for name in ["a", "b"] {
        add_results(&mut world, name, 100, 21).await;
        world.keys(name, 12, 20.0 * DAY).await;
    }
    let batches = prune_in_batches(&mut world, "14 days").await;
    assert_eq!(
        batches,
        [(10, 40), (10, 40), (4, 40), (0, 40), (0, 40), (0, 0)]
    );
}

#[tokio::test]
async fn results_outlast_their_pruned_keys_only_if_they_are_still_needed() {
    let mut world = World::new().await;
    for name in ["a", "b", "not pruned"] {
        add_results_of_pruned_keys(&mut world, name, 50).await;
    }
    // These are newer than the newest pruned key, or belong to a consumer that has none.
    add_results(&mut world, "a", 1, 18).await;
    add_results(&mut world, "c", 1, 20).await;
    let unknown = "INSERT INTO lambda_inbox.inbox_call VALUES ('a', 'notice', 'unknown', gen_random_uuid(), now() - interval '1 year', 120)";
    world.run(unknown).await;
    world.keys("b", 1, DAY).await;
    world.name_keys("b", "parked", "inbox", 10.0 * DAY).await;

    // The retention has been increased since the keys were pruned.
    assert_eq!(prune_in_batches(&mut world, "28 days").await, [(0, 0)]);
    assert_eq!(
        prune_in_batches(&mut world, "14 days").await,
        [(0, 40), (0, 10)]
    );
    let left = "SELECT consumer || ' ' || count(*) FROM lambda_inbox.inbox_call GROUP BY consumer ORDER BY consumer";
    assert_eq!(
        world.texts(left).await,
        ["a 2", "b 50", "c 1", "not pruned 50"]
    );

    world.run("DELETE FROM lambda_inbox.inbox_parked").await;
    prune_in_batches(&mut world, "14 days").await;
    assert_eq!(world.texts(left).await, ["a 2", "c 1", "not pruned 50"]);
}

#[tokio::test]
async fn the_rust_prune_deletes_the_results_of_one_key_in_several_transactions() {
    let mut world = World::new().await;
    add_results(&mut world, "shop", 21_000, 21).await;
    world.keys("shop", 1, 20.0 * DAY).await;
    let report = world.prune(usual().batch_rows(1_000)).await;
    assert_eq!((report.rows, report.batches), (1, 6));
    assert!(report.finished);
    assert_eq!(world.count("inbox_call").await, 0);
}

#[tokio::test]
async fn the_rust_prune_deletes_results_even_if_no_key_is_due() {
    let mut world = World::new().await;
    for name in ["idle", "busy", "named", "kept-longer"] {
        add_results_of_pruned_keys(&mut world, name, 25).await;
    }
    world.keys("busy", 1, DAY).await;
    let kept_longer = Retention::new(days(28)).only([consumer("kept-longer")]);
    world.prune(keeping(kept_longer)).await;
    world.prune(usual().dry_run(true)).await;
    assert_eq!(world.count("inbox_call").await, 100);

    let named = Retention::default().only([consumer("named")]);
    world.prune(keeping(named).batch_rows(10)).await;
    assert_eq!(world.count("inbox_call").await, 75);

    world.prune(usual().batch_rows(10)).await;
    let left = world.texts("SELECT DISTINCT consumer FROM lambda_inbox.inbox_call");
    assert_eq!(left.await, ["kept-longer"]);
}

#[tokio::test]
async fn only_a_role_that_may_delete_keys_prunes_results() {
    let mut world = World::new().await;
    add_results_of_pruned_keys(&mut world, "shop", 2).await;
    for (privilege, deleted) in [("INSERT", 0), ("DELETE", 1)] {
        let options = world.database.create_role(&[]).await.unwrap();
        let role = options.get_username();
        let grants = format!(
            "GRANT USAGE ON SCHEMA lambda_inbox TO \"{role}\"; GRANT {privilege} ON lambda_inbox.inbox TO \"{role}\""
        );
        world.run(grants).await;
        let mut connection = PgConnection::connect_with(&options).await.unwrap();
        let before = world.count("inbox_call").await;
        let prune = "SELECT lambda_inbox.delete_results('{shop}', now(), true, 1, NULL)";
        sqlx::raw_sql(prune).execute(&mut connection).await.unwrap();
        assert_eq!(
            before - world.count("inbox_call").await,
            deleted,
            "{privilege}"
        );
    }
}

#[tokio::test]
async fn a_role_with_its_own_execute_privileges_can_prune_after_the_migration() {
    let mut world = World::new().await;
    add_results_of_pruned_keys(&mut world, "shop", 1).await;
    let options = world.database.create_role(&[]).await.unwrap();
    let role = options.get_username();
    let before_the_migration = format!(
        "DROP FUNCTION lambda_inbox.delete_results; \
         GRANT USAGE ON SCHEMA lambda_inbox TO \"{role}\"; \
         GRANT ALL ON ALL TABLES IN SCHEMA lambda_inbox TO \"{role}\"; \
         GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA lambda_inbox TO \"{role}\""
    );
    world.run(before_the_migration).await;
    migrate(&mut world.connection, &Schema::default())
        .await
        .unwrap();
    let revoke = "REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA lambda_inbox FROM PUBLIC";
    world.run(revoke).await;

    let mut connection = PgConnection::connect_with(&options).await.unwrap();
    let prune = sqlx::raw_sql("SELECT lambda_inbox.prune('{shop}', '14 days', '1 day')");
    prune.execute(&mut connection).await.unwrap();
    assert_eq!(world.count("inbox_call").await, 0);
}

#[tokio::test]
async fn the_migration_indexes_the_calls_only_if_that_is_quick() {
    const INDEX: &str = "lambda_inbox.inbox_call_message";
    let mut world = World::new().await;
    for (rows, expected) in [(10, 1), (20_000, 0)] {
        let fill = format!(
            "DROP INDEX {INDEX}; INSERT INTO lambda_inbox.inbox_call \
             SELECT 'shop', 'notice', gen_random_uuid(), gen_random_uuid(), now(), 120, repeat('x', 1800) \
             FROM generate_series(1, {rows})"
        );
        world.run(fill).await;
        migrate(&mut world.connection, &Schema::default())
            .await
            .unwrap();
        let indexes = format!("SELECT count(to_regclass('{INDEX}'))");
        assert_eq!(world.number(indexes).await, expected);
    }
}

#[tokio::test]
async fn the_migration_indexes_the_failure_log_only_if_that_is_quick() {
    const INDEX: &str = "lambda_inbox.inbox_failure_transport_message_id_idx";
    let mut world = World::new().await;
    for (rows, expected) in [(10, 1), (20_000, 0)] {
        let fill = format!(
            "DROP INDEX {INDEX}; INSERT INTO lambda_inbox.inbox_failure (consumer, outcome, error, receive_count) \
             SELECT 'shop', 'failed', repeat('x', 1800), 1 FROM generate_series(1, {rows})"
        );
        world.run(fill).await;
        migrate(&mut world.connection, &Schema::default())
            .await
            .unwrap();
        let indexes = format!("SELECT count(to_regclass('{INDEX}'))");
        assert_eq!(world.number(indexes).await, expected);
    }
}
