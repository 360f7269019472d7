//! The SQL that holds a retry to its message's earlier calls.

use crate::calls::call;
use crate::retention::support::World;
use serde_json::Value;
use sqlx::{AssertSqlSafe, PgConnection};

const MESSAGE: &str = "'shop', 'order', '7'";
const ROWS_READ: &str = "SELECT sum(pg_stat_get_xact_tuples_returned(oid))::int8 FROM pg_class WHERE relname LIKE 'inbox_call%'";

/// An open transaction that stands for a message's.
struct Run {
    connection: PgConnection,
    id: String,
}

async fn start(world: &World, level: &str) -> Run {
    let mut connection = world.database.connect().await.unwrap();
    let begin = AssertSqlSafe(format!("BEGIN ISOLATION LEVEL {level}"));
    sqlx::raw_sql(begin).execute(&mut connection).await.unwrap();
    let id = sqlx::query_scalar("SELECT quote_literal(pg_current_xact_id())");
    let id = id.fetch_one(&mut connection).await.unwrap();
    Run { connection, id }
}

async fn new_run(world: &World) -> Run {
    start(world, "READ COMMITTED").await
}

fn begin(run: &str, id: &str, hash: &str) -> String {
    format!(
        "begin_call('shop', 'charge', {id}, gen_random_uuid(), 0, NULL, NULL, '{hash}', 'order', '7', {run})"
    )
}

/// Makes the call if that is allowed, and returns the state. Release 0.3 has the `run` NULL.
async fn charge(world: &mut World, run: &str, id: &str, hash: &str) -> String {
    let answer = call(&mut world.connection, &begin(run, id, hash)).await;
    let answer: Value = serde_json::from_str(&answer).unwrap();
    if answer["state"] == "call" {
        let end = format!(
            "end_call('shop', 'charge', {id}, gen_random_uuid(), 'ok', 'text', NULL, '{hash}', 'order', '7')"
        );
        call(&mut world.connection, &end).await;
    }
    answer["state"].as_str().unwrap().to_owned()
}

async fn has_earlier_calls(connection: &mut PgConnection) -> String {
    call(connection, &format!("has_earlier_calls({MESSAGE})")).await
}

async fn skip_all(world: &mut World) {
    call(
        &mut world.connection,
        &format!("mark_skipped_calls({MESSAGE}, NULL)"),
    )
    .await;
}

async fn accept_all(world: &mut World) {
    let accept =
        "accept_calls(ARRAY(SELECT attempt FROM lambda_inbox.inbox_call WHERE name <> ''))";
    call(&mut world.connection, accept).await;
}

async fn blocking(world: &mut World) -> Vec<String> {
    world
        .texts("SELECT id || ' ' || reason FROM lambda_inbox.blocking_calls() ORDER BY 1")
        .await
}

#[tokio::test]
async fn the_last_releases_calls_are_required_but_it_is_never_held_back() {
    let mut world = World::new().await;
    assert_eq!(charge(&mut world, "NULL", "'a'", "x").await, "call");
    assert_eq!(charge(&mut world, "NULL", "'b'", "x").await, "call");
    let run = new_run(&world).await;
    for (id, expected) in [
        ("'c'", "behind"),
        ("'a'", "done"),
        ("'c'", "behind"),
        ("'b'", "done"),
        ("'c'", "call"),
    ] {
        assert_eq!(charge(&mut world, &run.id, id, "x").await, expected, "{id}");
    }
}

#[tokio::test]
async fn an_adopted_call_is_found_with_and_without_its_id_after_a_rollback() {
    let mut world = World::new().await;
    charge(&mut world, "NULL", "NULL", "x").await;
    let run = new_run(&world).await;
    assert_eq!(charge(&mut world, &run.id, "'a'", "other").await, "behind");
    assert_eq!(charge(&mut world, &run.id, "'a'", "x").await, "done");
    for id in ["NULL", "'a'"] {
        assert_eq!(charge(&mut world, "NULL", id, "x").await, "done");
    }
}

#[tokio::test]
async fn a_handler_that_keeps_its_call_without_an_id_also_makes_an_equal_one_with_an_id() {
    let mut world = World::new().await;
    charge(&mut world, "NULL", "NULL", "x").await;
    let first = new_run(&world).await;
    assert_eq!(charge(&mut world, &first.id, "'a'", "x").await, "done");
    assert_eq!(charge(&mut world, &first.id, "NULL", "x").await, "retry");
    let second = new_run(&world).await;
    for (id, expected) in [("'a'", "behind"), ("NULL", "done"), ("'a'", "call")] {
        assert_eq!(charge(&mut world, &second.id, id, "x").await, expected);
    }
}

#[tokio::test]
async fn accepting_a_skip_even_twice_does_not_accept_another_request() {
    let mut world = World::new().await;
    charge(&mut world, "NULL", "'a'", "x").await;
    skip_all(&mut world).await;
    accept_all(&mut world).await;
    accept_all(&mut world).await;
    assert_eq!(has_earlier_calls(&mut world.connection).await, "false");
    assert_eq!(charge(&mut world, "NULL", "'a'", "y").await, "refused");
    assert_eq!(blocking(&mut world).await, ["a changed"]);
    accept_all(&mut world).await;
    assert_eq!(charge(&mut world, "NULL", "'a'", "y").await, "done");
}

#[tokio::test]
async fn a_skipped_call_that_was_accepted_and_then_undone_is_made_again() {
    let mut world = World::new().await;
    let run = new_run(&world).await;
    charge(&mut world, &run.id, "'a'", "x").await;
    skip_all(&mut world).await;
    accept_all(&mut world).await;
    let undo = "undo_call((SELECT attempt FROM lambda_inbox.inbox_call WHERE name <> ''))";
    call(&mut world.connection, undo).await;
    let run = new_run(&world).await;
    assert_eq!(charge(&mut world, &run.id, "'a'", "x").await, "call");
}

#[tokio::test]
async fn accepting_a_skip_accepts_nothing_if_a_retry_has_reached_the_call_since() {
    let mut world = World::new().await;
    charge(&mut world, "NULL", "'a'", "x").await;
    skip_all(&mut world).await;
    assert_eq!(charge(&mut world, "NULL", "'a'", "x").await, "done");
    accept_all(&mut world).await;
    assert_eq!(has_earlier_calls(&mut world.connection).await, "true");
    assert_eq!(charge(&mut world, "NULL", "'a'", "y").await, "refused");
}

#[tokio::test]
async fn a_call_that_becomes_independent_cannot_replace_a_skipped_one_until_that_is_accepted() {
    let mut world = World::new().await;
    charge(&mut world, "NULL", "'first-provider'", "x").await;
    skip_all(&mut world).await;
    for expected in ["behind", "call"] {
        let run = new_run(&world).await;
        let independent = format!("{}, true", run.id);
        let state = charge(&mut world, &independent, "'second-provider'", "x").await;
        assert_eq!(state, expected);
        accept_all(&mut world).await;
    }
}

#[tokio::test]
async fn the_prune_keeps_a_call_while_it_blocks_its_message() {
    let prune = "delete_results(NULL, now() + interval '1 year', false, 100, NULL)";
    for id in ["NULL", "'a'"] {
        let mut world = World::new().await;
        charge(&mut world, "NULL", id, "x").await;
        skip_all(&mut world).await;
        call(&mut world.connection, prune).await;
        assert_eq!(has_earlier_calls(&mut world.connection).await, "true");
        assert_eq!(blocking(&mut world).await.len(), 1);
        accept_all(&mut world).await;
        call(&mut world.connection, prune).await;
        assert_eq!(world.count("inbox_call").await, 0);
    }
}

#[tokio::test]
async fn a_snapshot_cannot_hide_the_call_of_the_previous_delivery() {
    for (level, expected) in [
        ("READ COMMITTED", "true"),
        ("REPEATABLE READ", "40001"),
        ("SERIALIZABLE", "40001"),
    ] {
        let mut world = World::new().await;
        // The headers' updates must show as well as the first INSERT, and so must their successors.
        for id in 0..20 {
            let mut waiting = start(&world, level).await;
            charge(&mut world, "NULL", &format!("'{id}'"), "x").await;
            assert_eq!(has_earlier_calls(&mut waiting.connection).await, expected);
        }
    }
}

#[tokio::test]
async fn a_call_is_refused_unless_its_transaction_is_open() {
    let mut world = World::new().await;
    let mut run = new_run(&world).await;
    sqlx::raw_sql("ROLLBACK")
        .execute(&mut run.connection)
        .await
        .unwrap();
    for id in [run.id.as_str(), "'4000000000000'"] {
        assert_eq!(charge(&mut world, id, "'a'", "x").await, "retry");
    }
}

#[tokio::test]
async fn only_a_consumer_with_calls_searches_for_them() {
    let mut world = World::new().await;
    charge(&mut world, "NULL", "'a'", "x").await;
    world
        .run("DROP FUNCTION lambda_inbox.unreached_calls")
        .await;
    let other = call(
        &mut world.connection,
        "has_earlier_calls('stock', 'order', '7')",
    );
    assert_eq!(other.await, "false");
    assert_eq!(has_earlier_calls(&mut world.connection).await, "42883");
}

#[tokio::test]
async fn a_retry_reads_each_of_many_calls_only_a_few_times() {
    const CALLS: i64 = 200;
    let mut world = World::new().await;
    for id in 0..CALLS {
        charge(&mut world, "NULL", &format!("'{id}'"), "x").await;
    }
    let run = new_run(&world).await;
    let mut read = 0;
    for id in 0..CALLS {
        world.run("BEGIN").await;
        let before = world.number(ROWS_READ).await;
        assert_eq!(
            charge(&mut world, &run.id, &format!("'{id}'"), "x").await,
            "done"
        );
        read += world.number(ROWS_READ).await - before;
        world.run("COMMIT").await;
    }
    assert!(read < 60 * CALLS, "{read} entries");
    assert_eq!(charge(&mut world, &run.id, "'new'", "x").await, "call");
}
