//! No statement reads more because more waits, or more was sent. `LARGE_TABLE_ROWS=1000000` tries a million rows.

use super::{LIMIT, World, message, uuid};
use lambda_inbox_store::outbox::{Decision, Search, backlog, decide, due, note, unsent};
use lambda_inbox_store::{Profile, Schema, Table};
use sqlx::AssertSqlSafe;

/// Entries that this session has read from the table and its indexes. Within a transaction the sum only grows.
const READ: &str = "SELECT sum(pg_stat_get_xact_tuples_returned(oid))::int8 FROM pg_class WHERE relname LIKE 'outbox%'";

/// What a hundred groups with ten rows each may cost.
const READ_MAX: i64 = 2_500;

fn rows() -> i64 {
    std::env::var("LARGE_TABLE_ROWS").map_or(10_000, |rows| rows.parse().unwrap())
}

/// Runs the work in a transaction that is rolled back, and fails if it reads more than `max`.
async fn reads<T>(
    world: &mut World,
    what: &str,
    max: i64,
    work: impl AsyncFnOnce(&mut World) -> T,
) -> T {
    world.run("BEGIN").await;
    let before = world.number(READ).await;
    let began = std::time::Instant::now();
    let done = work(world).await;
    let time = began.elapsed();
    let read = world.number(READ).await - before;
    world.run("ROLLBACK").await;
    println!("{what}: {read} entries, {time:.1?}");
    assert!(read <= max, "{what} has read {read} entries");
    done
}

/// Adds rows for the destination `backlog`. `shape` is their group and position.
async fn fill(world: &mut World, shape: &str, state: &str) {
    let sql = format!(
        "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, group_id, position, \
           status, error, done_at) \
         SELECT gen_random_uuid(), 'arn:aws:sqs:eu-central-1:111122223333:backlog', '', '{{}}', 0, {shape}, {state} \
         FROM generate_series(1, {}) AS n",
        rows()
    );
    sqlx::raw_sql(AssertSqlSafe(sql))
        .execute(&mut world.connection)
        .await
        .unwrap();
}

/// The statistics are from before the outage.
async fn after_an_outage(shape: &str, state: &str) -> World {
    let mut world = World::new().await;
    world
        .run("ALTER TABLE lambda_inbox.outbox SET (autovacuum_enabled = off)")
        .await;
    fill(&mut world, shape, "'sent', NULL, now()").await;
    world.run("VACUUM ANALYZE lambda_inbox.outbox").await;
    fill(&mut world, shape, state).await;
    world
}

async fn each_statement_reads_little(shape: &str) {
    let world = &mut after_an_outage(shape, "'waiting', NULL, NULL").await;
    let (schema, table) = (Schema::default(), Table::default());
    world.publish(&["a", "x/1", "x/2"]).await;
    let ids = [uuid("a"), uuid("x/2").to_uppercase()];
    let except = [message("a").destination.replace("orders", "backlog")];
    let pooled = Table {
        profile: Profile::Pooled,
        ..Table::default()
    };
    let all = Search::default();
    let others = Search {
        except: &except,
        ..all
    };
    let own = Search {
        only: Some(&ids),
        ..all
    };
    for statistics in ["old", "new"] {
        for (what, table, search, expected) in [
            ("pooled", &pooled, all, 10..=1100),
            ("own, pooled", &pooled, own, 3..=3),
            ("all", &table, all, 10..=1100),
            ("others", &table, others, 3..=3),
            ("own", &table, own, 3..=3),
        ] {
            // A kept connection behind a pooler takes no settings, so its plan needs true statistics.
            if (what, statistics) == ("own, pooled", "old") {
                continue;
            }
            let look = async |it: &mut World| due(&mut it.connection, table, search, LIMIT).await;
            let found = reads(world, what, READ_MAX, look).await.unwrap();
            assert!(expected.contains(&found.groups.concat().len()), "{what}");
        }
        reads(world, "publish", 100, async |it| {
            it.publish(&["y/1", "y/2", "b"]).await;
            it.run("SET CONSTRAINTS ALL IMMEDIATE").await;
        })
        .await;
        reads(world, "backlog", 100, async |it| {
            assert!(
                backlog(&mut it.connection, &schema)
                    .await
                    .unwrap()
                    .oldest_seconds
                    > 0.0
            );
            assert_eq!(unsent(&mut it.connection, &schema, 100).await.unwrap(), []);
        })
        .await;
        for (decision, expected) in [(Decision::Skip(&ids), 2), (Decision::Retry(None), 0)] {
            let work = async |it: &mut World| decide(&mut it.connection, &schema, decision).await;
            assert_eq!(reads(world, "decide", 100, work).await.unwrap(), expected);
        }
        world.run("ANALYZE lambda_inbox.outbox").await;
    }
}

#[tokio::test]
async fn a_backlog_in_one_group_costs_nothing() {
    each_statement_reads_little("'g', n").await;
}

#[tokio::test]
async fn a_backlog_with_a_group_for_each_message_costs_nothing() {
    each_statement_reads_little("'g' || n, n").await;
}

#[tokio::test]
async fn a_backlog_without_an_order_costs_nothing() {
    each_statement_reads_little("NULL, NULL").await;
}

#[tokio::test]
async fn parked_groups_are_passed_and_retried_in_linear_time() {
    let world = &mut after_an_outage("'g' || n / 2, n", "'parked', 'refused', NULL").await;
    let (schema, table) = (Schema::default(), Table::default());
    world.publish(&["x/1"]).await;
    let (mut after, mut found) = (None, Vec::new());
    loop {
        let search = Search {
            after: after.as_ref(),
            ..Search::default()
        };
        let some = due(&mut world.connection, &table, search, LIMIT)
            .await
            .unwrap();
        note(&mut world.connection, &schema, &[]).await.unwrap();
        found.extend(some.groups.into_iter().flatten().map(|message| message.id));
        after = some.last;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(found, [uuid("x/1")]);
    let list = async |it: &mut World| unsent(&mut it.connection, &schema, 100).await;
    assert_eq!(
        reads(world, "list", READ_MAX, list).await.unwrap().len(),
        100
    );
    let retry =
        async |it: &mut World| decide(&mut it.connection, &schema, Decision::Retry(None)).await;
    assert_eq!(
        reads(world, "retry all", 5 * rows(), retry).await.unwrap(),
        rows().unsigned_abs()
    );
}
