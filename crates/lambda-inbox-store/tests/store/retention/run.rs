//! The SQL functions of a run, which the prunes of all languages call.

use super::support::{DAY, World, consumer, days, keeping, usual};
use lambda_inbox_store::{Retention, Stopped};
use serde_json::{Value, json};
use sqlx::AssertSqlSafe;

const OLD_FAILURES: &str = "INSERT INTO lambda_inbox.inbox_failure (failed_at, consumer, outcome, error, receive_count) \
     SELECT now() - interval '40 days', 'payments', 'failed', 'no', 1 FROM generate_series(1, 3)";

/// Returns the settings of a prune of all consumers after 28 days, with `changes` applied.
fn settings(changes: &Value) -> Value {
    let mut settings = json!({
        "consumers": ["*"], "retention": 28.0 * DAY, "retention_per_consumer": {}, "source_retention": 18.0 * DAY,
        "failure_retention": 30.0 * DAY, "outbox_retention": 7.0 * DAY, "batch_rows": 1_000, "dry_run": false,
    });
    for (name, value) in changes.as_object().unwrap() {
        settings[name] = value.clone();
    }
    settings
}

async fn try_call(world: &mut World, function: &str, argument: &Value) -> sqlx::Result<Value> {
    let query = sqlx::query_scalar(AssertSqlSafe(format!("SELECT lambda_inbox.{function}")));
    let query = query.bind(argument.to_string());
    let text: String = query.fetch_one(&mut world.connection).await?;
    Ok(serde_json::from_str(&text).unwrap())
}

async fn begin(world: &mut World, changes: Value) -> sqlx::Result<Value> {
    try_call(world, "begin_prune($1::jsonb)", &settings(&changes)).await
}

async fn batch(world: &mut World, run: &Value, seconds_left: u32) -> Value {
    let function = format!("prune_batch($1::jsonb, {seconds_left})");
    try_call(world, &function, run).await.unwrap()
}

async fn end(world: &mut World, run: &Value) -> Value {
    try_call(world, "end_prune($1::jsonb)", run).await.unwrap()
}

#[tokio::test]
async fn a_backlog_takes_turns_with_the_other_consumers_and_tables() {
    let mut world = World::new().await;
    world.keys("backlog", 5_000, 90.0 * DAY).await;
    world.keys("payments", 2, 40.0 * DAY).await;
    world.run(OLD_FAILURES).await;
    let mut run = begin(&mut world, json!({})).await.unwrap();
    for _ in 0..2 {
        run = batch(&mut world, &run, 600).await;
    }
    let left = world.texts("SELECT consumer || count(*) FROM lambda_inbox.inbox GROUP BY consumer");
    assert_eq!(left.await, ["backlog3005"]);
    assert_eq!(world.count("inbox_failure").await, 0);
    let report = end(&mut world, &run).await;
    assert_eq!(
        json!([report["rows"], report["finished"], report["stopped"]]),
        json!([2_000, false, "deadline"])
    );
}

#[tokio::test]
async fn consumers_with_few_expired_keys_share_a_batch_and_the_oldest_keys_go_first() {
    let mut world = World::new().await;
    let fill = "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint) \
         SELECT 'tenant-' || n, 'sqs', n, now() - n * interval '1 day', '\\x00' FROM generate_series(101, 300) AS n";
    world.run(fill).await;
    let run = begin(&mut world, json!({"batch_rows": 30})).await.unwrap();
    batch(&mut world, &run, 600).await;
    let oldest_left = "SELECT max(consumer) FROM lambda_inbox.inbox";
    assert_eq!(world.texts(oldest_left).await, ["tenant-270"]);
    let report = world.prune(usual()).await;
    assert_eq!((report.rows, report.batches), (170, 4));
}

#[tokio::test]
async fn a_batch_without_time_ends_after_one_slice_and_the_next_batch_continues() {
    let mut world = World::new().await;
    world.keys("payments", 600, 40.0 * DAY).await;
    let mut run = begin(&mut world, json!({})).await.unwrap();
    // The first two tasks are the outbox and the failure log.
    for _ in 0..3 {
        run = batch(&mut world, &run, 0).await;
    }
    assert_eq!(world.count("inbox").await, 350);
    while run["tasks"] != json!([]) {
        run = batch(&mut world, &run, 0).await;
    }
    let report = end(&mut world, &run).await;
    assert_eq!(
        json!([report["rows"], report["finished"]]),
        json!([600, true])
    );
}

#[tokio::test]
async fn a_locked_table_does_not_keep_the_others_from_being_pruned() {
    for (table, keys_left, failures_left) in [
        ("inbox IN SHARE MODE", 2, 0),
        ("inbox", 2, 0),
        ("inbox_failure IN SHARE MODE", 0, 3),
    ] {
        let mut world = World::new().await;
        world.keys("payments", 1, 40.0 * DAY).await;
        world.keys("refunds", 1, 40.0 * DAY).await;
        world.run(OLD_FAILURES).await;
        world.run(format!("BEGIN; LOCK lambda_inbox.{table}")).await;
        let report = world.prune(usual()).await;
        assert_eq!(report.stopped, Some(Stopped::Locked), "{table}");
        let left = (
            world.count("inbox").await,
            world.count("inbox_failure").await,
        );
        assert_eq!(left, (keys_left, failures_left), "{table}");
        assert_eq!(i64::try_from(report.rows).unwrap(), 5 - left.0 - left.1);
    }
}

#[tokio::test]
async fn the_report_has_the_age_of_the_keys_although_another_table_cannot_be_read() {
    let mut world = World::new().await;
    world.keys("payments", 1, 2.0 * DAY).await;
    world.run("BEGIN; LOCK lambda_inbox.outbox").await;
    let report = world.prune(usual()).await;
    assert_eq!(report.stopped, Some(Stopped::Locked));
    assert_eq!(
        report.oldest_seconds.map(|age| (age / DAY).round()),
        Some(2.0)
    );
    // A backlog of 0 would clear the alarms for parked records.
    assert_eq!(report.records, None);

    // Here the statement times out before the lock does.
    let run = begin(&mut world, json!({"dry_run": true})).await.unwrap();
    let mut other = world.database.connect().await.unwrap();
    std::mem::swap(&mut world.connection, &mut other);
    world.run("SET statement_timeout = '900ms'").await;
    assert!(end(&mut world, &run).await["oldest_seconds"].is_number());
}

/// `inboxctl verify` compares this retention with the queue's.
#[tokio::test]
async fn a_dry_run_that_gives_way_to_another_prune_still_reports_the_retention() {
    let mut world = World::new().await;
    world.keys("payments", 1, DAY).await;
    world
        .run("BEGIN; SELECT lambda_inbox.may_prune_now(NULL, 1)")
        .await;
    let report = world.prune(usual().dry_run(true)).await;
    assert_eq!(report.stopped, Some(Stopped::AnotherRunner));
    assert_eq!(report.consumers[0].kept_seconds, 14.5 * DAY);
}

#[tokio::test]
async fn only_the_retentions_that_apply_must_cover_the_source() {
    let mut world = World::new().await;
    let short = 17.0 * DAY;
    let long = 40.0 * DAY;
    for (changes, refusal) in [
        (
            json!({"retention": short}),
            "increase LAMBDA_INBOX_RETENTION to",
        ),
        (
            json!({"retention": short, "retention_per_consumer": {"edi": long}}),
            "18 days or more",
        ),
        (
            json!({"retention_per_consumer": {"edi": short}}),
            "the value for edi in",
        ),
        (
            json!({"consumers": ["edi"], "retention_per_consumer": {"edi": short}}),
            "the value for edi in",
        ),
        (json!({"source_retention": 18}), "such as 18d"),
        (json!({"retention": null}), "retention"),
    ] {
        let error = begin(&mut world, changes).await.unwrap_err().to_string();
        assert!(error.contains(refusal), "{error}");
    }
    assert_eq!(world.count("inbox_retention").await, 0);

    for changes in [
        json!({"consumers": ["edi"], "retention": short, "retention_per_consumer": {"edi": long}}),
        json!({"consumers": ["payments"], "retention_per_consumer": {"edi": short}}),
    ] {
        begin(&mut world, changes).await.unwrap();
    }
    let declared =
        "SELECT consumer || seconds / 86400 FROM lambda_inbox.inbox_retention ORDER BY 1";
    assert_eq!(world.texts(declared).await, ["edi40", "payments28"]);
}

/// The partitions need each retention, although these consumers have no key in the keyed table.
#[tokio::test]
async fn a_run_knows_the_retention_of_consumers_without_keys() {
    let mut world = World::new().await;
    let declares = Retention::new(days(60)).only([consumer("other-stack")]);
    world.prune(keeping(declares)).await;
    let changes = json!({"retention_per_consumer": {"edi": 35.0 * DAY, "other-stack": 20.0 * DAY}});
    let run = begin(&mut world, changes).await.unwrap();
    let kept_days =
        ["*", "edi", "other-stack"].map(|name| run["kept_seconds"][name].as_f64().unwrap() / DAY);
    assert_eq!(kept_days, [28.5, 35.5, 60.5]);
}

#[tokio::test]
async fn a_consumer_whose_last_keys_were_just_deleted_is_not_taken_for_a_wrong_name() {
    let mut world = World::new().await;
    world.keys("seasonal", 2, 40.0 * DAY).await;
    world.keys("archive", 1, 40.0 * DAY).await;
    let only = || keeping(Retention::default().only([consumer("seasonal")]));
    let report = world.prune(only()).await;
    assert_eq!((report.consumers[0].rows, report.warnings), (2, Vec::new()));
    let warnings = world.prune(only()).await.warnings;
    assert!(
        warnings[0].starts_with("there are no keys of seasonal"),
        "{warnings:?}"
    );
}

#[tokio::test]
async fn beside_an_open_snapshot_each_key_is_read_a_few_times_however_many_have_expired() {
    const READ: &str =
        "SELECT pg_stat_get_xact_tuples_returned('lambda_inbox.inbox_processed_at'::regclass)";
    const KEYS: i32 = 10_000;
    let mut world = World::new().await;
    let fill = format!(
        "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint) \
         SELECT 'payments', 'sqs', n, now() - interval '40 days' + n * interval '1 s', '\\x00' FROM generate_series(1, {KEYS}) AS n"
    );
    world.run(fill).await;
    let mut dump = world.database.connect().await.unwrap();
    let snapshot = sqlx::raw_sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
    snapshot.execute(&mut dump).await.unwrap();

    let mut run = begin(&mut world, json!({"batch_rows": 300})).await.unwrap();
    let mut read = 0;
    while run["tasks"] != json!([]) {
        world.run("BEGIN").await;
        read -= world.number(READ).await;
        run = batch(&mut world, &run, 600).await;
        read += world.number(READ).await;
        world.run("COMMIT").await;
    }
    assert_eq!(world.count("inbox").await, 0);
    assert!(
        (i64::from(KEYS)..=2 * i64::from(KEYS)).contains(&read),
        "{read}"
    );
}
