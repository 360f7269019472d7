//! On random databases, each way to prune leaves exactly the keys and results that a model predicts.

use super::support::{DAY, World, consumer, keeping};
use lambda_inbox_store::Retention;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

const CASES: usize = 40;

/// Their order differs between collations.
const NAMES: [&str; 4] = ["a", "B", "a-b", "b"];

/// The default retention and the grace period, in days.
const KEPT: f64 = 14.5;

/// One consumer's rows. Ages are in whole days, so that many are equal.
#[derive(Debug)]
struct Rows {
    is_named: bool,
    keys: Vec<u8>,
    /// A call without an age has no result yet.
    calls: Vec<Option<u8>>,
    newest_pruned_key: Option<u8>,
    /// The age of a parked record, which holds the first key.
    parked: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Sql,
    Rust,
    RustForAll,
}

fn rows() -> impl Strategy<Value = Rows> {
    let age = || 12..22_u8;
    let parts = (
        prop::bool::weighted(0.8),
        vec(age(), 0..9),
        vec(option::weighted(0.9, age()), 0..40),
        option::of(age()),
        option::weighted(0.3, 0..3_u8),
    );
    parts.prop_map(|(is_named, keys, calls, newest_pruned_key, parked)| Rows {
        is_named,
        keys,
        calls,
        newest_pruned_key,
        parked,
    })
}

/// Returns the rows that must remain, as `consumer/key/1` or `consumer/call/1`.
fn model(name: &str, rows: &Rows, is_pruned: bool, is_time_ordered: bool) -> Vec<String> {
    let mut left = Vec::new();
    let mut newest_pruned = rows.newest_pruned_key.map_or(f64::INFINITY, f64::from);
    for (number, &age) in rows.keys.iter().enumerate() {
        let is_held = number == 0 && rows.parked.is_some();
        match is_pruned && f64::from(age) > KEPT && !is_held {
            true => newest_pruned = newest_pruned.min(age.into()),
            false => left.push(format!("{name}/key/{number}")),
        }
    }
    let kept = match is_time_ordered {
        true => KEPT,
        false => KEPT.max(newest_pruned),
    };
    let kept = kept + rows.parked.map_or(0.0, parked_days);
    for (number, age) in rows.calls.iter().enumerate() {
        if !is_pruned || age.is_none_or(|age| f64::from(age) < kept) {
            left.push(format!("{name}/call/{number}"));
        }
    }
    left
}

/// The fraction keeps the time that the test takes from deciding a comparison.
fn parked_days(age: u8) -> f64 {
    f64::from(age) + 0.25
}

/// Returns one script, so that `now()` is the same in all statements.
fn fill_sql(consumers: &[Rows]) -> String {
    let ago = |days: f64| format!("now() - make_interval(secs => {})", days * DAY);
    let mut sql = "SET LOCAL search_path = lambda_inbox; \
         DELETE FROM inbox; DELETE FROM inbox_call; DELETE FROM inbox_parked; DELETE FROM inbox_retention;"
        .to_owned();
    for (name, rows) in NAMES.iter().zip(consumers) {
        for (number, &age) in rows.keys.iter().enumerate() {
            sql += &format!(
                "INSERT INTO inbox (consumer, source, message_id, processed_at, fingerprint) \
                 VALUES ('{name}', 'sqs', '{number}', {}, '\\x00');",
                ago(age.into())
            );
        }
        for (number, age) in rows.calls.iter().enumerate() {
            let result = age.map(|age| format!("'sent', {}", ago(age.into())));
            sql += &format!(
                "INSERT INTO inbox_call VALUES ('{name}', 'notice', '{number}', gen_random_uuid(), {}, 0, {});",
                ago(99.0),
                result.as_deref().unwrap_or("NULL, NULL")
            );
        }
        if let Some(age) = rows.newest_pruned_key {
            let time = ago(age.into());
            sql += &format!("SELECT note_prune('{name}', NULL, {time});");
        }
        if let Some(age) = rows.parked {
            sql += &format!(
                "INSERT INTO inbox_parked (id, consumer, status, source, key, reason, failures, first_failed_at, record) \
                 VALUES (gen_random_uuid(), '{name}', 'parked', 'kafka:orders', '0', '', 1, {}, '');",
                ago(parked_days(age))
            );
        }
    }
    sql
}

async fn prune(world: &mut World, way: Way, names: &[&str], batch_rows: u32) {
    let retention = match way {
        Way::Sql => {
            let names = names.join(",");
            let call = format!("prune('{{{names}}}', '14 days', '1 day', {batch_rows}, $1)");
            world.follow_cursor(&call).await;
            return;
        }
        Way::Rust => Retention::default().only(names.iter().copied().map(consumer)),
        Way::RustForAll => Retention::default(),
    };
    let report = world.prune(keeping(retention).batch_rows(batch_rows)).await;
    assert!(report.finished);
}

async fn compare_with_the_model(mut world: World, ways: &[Way], is_time_ordered: bool) {
    const LEFT: &str = "SELECT consumer || '/key/' || message_id FROM lambda_inbox.inbox \
         UNION ALL SELECT consumer || '/call/' || id FROM lambda_inbox.inbox_call";
    let mut runner = TestRunner::deterministic();
    let cases = (vec(rows(), NAMES.len()), 1..5_u32);
    for &way in ways.iter().cycle().take(CASES) {
        let (consumers, batch_rows) = cases.new_tree(&mut runner).unwrap().current();
        let mut names = vec!["absent"];
        let mut expected = Vec::new();
        for (name, rows) in NAMES.into_iter().zip(&consumers) {
            names.extend(rows.is_named.then_some(name));
            let is_pruned = rows.is_named || way == Way::RustForAll;
            expected.extend(model(name, rows, is_pruned, is_time_ordered));
        }
        world.run(fill_sql(&consumers)).await;
        prune(&mut world, way, &names, batch_rows).await;
        let mut left = world.texts(LEFT).await;
        left.sort();
        expected.sort();
        assert_eq!(left, expected, "{way:?}, {batch_rows}: {consumers:?}");
    }
}

#[tokio::test]
async fn the_sql_function_matches_the_model() {
    compare_with_the_model(World::new().await, &[Way::Sql], false).await;
}

#[tokio::test]
async fn the_rust_prune_matches_the_model_in_both_layouts() {
    let ways = [Way::Rust, Way::RustForAll];
    compare_with_the_model(World::new().await, &ways, false).await;
    compare_with_the_model(World::time_ordered().await, &ways, true).await;
}
