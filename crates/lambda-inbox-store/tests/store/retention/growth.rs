//! The prune's work grows with what it deletes. These tests count reads and transactions, not time.

use super::support::{World, in_a_minute, usual};

/// Gives each of `consumers` consumers `rows` expired keys, with `results` results each.
async fn fill(world: &mut World, consumers: u32, rows: u32, results: u32) {
    let sql = format!(
        "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint) \
         SELECT c, 'sqs', n, now() - interval '40 days' + n * interval '1 s', '\\x00' \
         FROM generate_series(1, {consumers}) AS c, generate_series(1, {rows}) AS n; \
         INSERT INTO lambda_inbox.inbox_call SELECT consumer, name, message_id, gen_random_uuid(), processed_at, 0, 'sent', processed_at \
         FROM lambda_inbox.inbox, generate_series(1, {results}) AS name"
    );
    world.run(sql).await;
}

#[tokio::test]
async fn beside_an_open_snapshot_each_result_is_read_about_once() {
    const PRUNE: &str =
        "prune(ARRAY(SELECT generate_series(1, 200)::text), '14 days', '1 day', 50, $1)";
    const TIME_ORDERED: &str = "delete_results(NULL, now(), false, 50, $1)";
    for call in [PRUNE, TIME_ORDERED] {
        // With six results for each key, the results fall behind the keys.
        for (consumers, rows, results) in [(2, 1_000, 1), (2, 500, 6), (200, 1, 1)] {
            let mut world = World::new().await;
            fill(&mut world, consumers, rows, results).await;
            let mut dump = world.database.connect().await.unwrap();
            let snapshot = sqlx::raw_sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
            snapshot.execute(&mut dump).await.unwrap();

            let read = world.follow_cursor(call).await;
            assert_eq!(world.count("inbox_call").await, 0);
            let deleted = i64::from(consumers * rows * results);
            assert!(read <= 4 * deleted, "{call}: read {read} for {deleted}");
        }
    }
}

#[tokio::test]
async fn an_idle_prune_opens_no_transaction_for_each_consumer() {
    // The second part of a virtual transaction ID counts the session's transactions.
    const TRANSACTIONS: &str = "SELECT split_part(virtualxid, '/', 2)::int8 FROM pg_locks \
         WHERE pid = pg_backend_pid() AND locktype = 'virtualxid'";
    let mut counts = Vec::new();
    for consumers in [2, 40] {
        let mut world = World::new().await;
        fill(&mut world, consumers, 1, 1).await;
        world.prune(usual()).await;
        let before = world.number(TRANSACTIONS).await;
        let pruner = usual().build().unwrap();
        let report = pruner.run(&mut world.connection, in_a_minute()).await;
        assert!(report.unwrap().finished);
        counts.push(world.number(TRANSACTIONS).await - before);
    }
    // Cache invalidations, which other tests can cause, may add a few.
    assert!(counts[1] < counts[0] + 20, "{counts:?}");
}
