//! A handler that releases an advisory lock before the inbox commits fails.

use crate::support::{MINUTE, World, many, one, store_id};
use lambda_inbox::sqlx::postgres::PgAdvisoryLock;
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox::{Connector, HandlerError, Message};
use lambda_inbox_testkit::event::{Record, event};

async fn run(sql: &str, tx: &mut PgConnection) -> sqlx::Result<()> {
    sqlx::query(AssertSqlSafe(sql)).execute(tx).await.map(drop)
}

/// Stores an effect, and then performs the body's steps. Any other step is a statement.
async fn perform(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    store_id(message, tx).await?;
    let lock = PgAdvisoryLock::new("seats");
    for step in message.body.split(';') {
        match step {
            "release" => drop(lock.acquire(&mut *tx).await?.release_now().await?),
            "drop" => drop(lock.acquire(&mut *tx).await?),
            "keep" => drop(lock.acquire(&mut *tx).await?.leak()),
            "fail" => return Err("sold out".into()),
            "fill the cache" => {
                for number in 0..100 {
                    run(&format!("SELECT {number}"), tx).await?;
                }
            }
            sql => run(sql, tx).await?,
        }
    }
    Ok(())
}

async fn perform_all(all: &[Message<String>], tx: &mut PgConnection) -> Result<(), HandlerError> {
    for message in all {
        perform(message, tx).await?;
    }
    Ok(())
}

#[tokio::test]
async fn an_early_unlock_fails_on_every_delivery_and_harms_no_other_message() {
    let world = World::new().await;
    for steps in [
        "release",
        "drop",
        "drop;SELECT 'later'",
        "SELECT pg_advisory_lock(4);SELECT PG_ADVISORY_UNLOCK(4)",
        "SELECT pg_advisory_lock_shared(4);SELECT 'a', pg_advisory_unlock_shared(4), 'b'",
        "SELECT pg_advisory_lock(4);-- That's all.\nSELECT pg_catalog.pg_advisory_unlock_all()",
    ] {
        world.clear().await;
        let service = world.inbox().build().unwrap().text_handler(perform);
        let unlocks = Record::new(steps).message_id("unlocks");
        for deliveries in 1..=2 {
            let batch = event([
                Record::new("TABLE effect"),
                unlocks.clone(),
                Record::new(""),
            ]);
            let failed = world.deliver(&service, MINUTE, batch).await;
            assert_eq!(failed, Ok(vec!["unlocks".into()]), "{steps}");
            let reason = world.reports().remove(1).reason.unwrap();
            assert!(reason.contains("pg_advisory_xact_lock"), "{reason}");
            let stored = (world.keys().await, world.effects().await);
            assert_eq!(stored, (2 * deliveries, 2 * deliveries), "{steps}");
        }
    }
}

#[tokio::test]
async fn an_unlock_is_found_in_a_full_statement_cache() {
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(perform);
    let failed = world.deliver(&service, MINUTE, many(["fill the cache", "release"]));
    assert_eq!(failed.await, Ok(vec!["release".into()]));
}

#[tokio::test]
async fn a_failed_handlers_unlock_neither_blames_the_next_message_nor_hides_its_own_retry() {
    let world = World::new().await;
    for (next, expected) in [("SELECT 1", 1), ("release", 2)] {
        world.clear().await;
        let service = world.inbox().build().unwrap().text_handler(perform);
        let failed = world.deliver(&service, MINUTE, many(["release;fail", next]));
        assert_eq!(failed.await.unwrap().len(), expected, "{next}");
    }
}

#[tokio::test]
async fn in_a_bulk_handler_only_the_message_that_unlocks_fails() {
    let world = World::new().await;
    let service = world.inbox().build().unwrap().bulk_handler(perform_all);
    let records = ["SELECT 1", "release", "SELECT 2", "SELECT 3"];
    let batch = event(records.map(|steps| Record::new(format!("{steps:?}")).message_id(steps)));
    let failed = world.deliver(&service, MINUTE, batch).await;
    assert_eq!(failed, Ok(vec!["release".into()]));
    assert_eq!(world.effects().await, 3);
}

#[tokio::test]
async fn a_lock_that_lasts_until_the_commit_and_a_mention_of_the_unlock_are_accepted() {
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(perform);
    let batch = many([
        "keep",
        "SELECT pg_advisory_xact_lock(4)",
        "SELECT pg_advisory_lock(4)",
        "SELECT 'pg_advisory_unlock(4)' AS pg_advisory_unlocked",
        "SELECT 1 -- Needs no pg_advisory_unlock(4).",
        "SELECT /* not\n * pg_advisory_unlock(4) */ 2",
    ]);
    let failed = world.deliver(&service, MINUTE, batch).await;
    assert_eq!(failed, Ok(vec![]), "{:?}", world.reports());
    // A refusal would have closed the connection, and the retry could then have succeeded.
    let sessions = "SELECT count(DISTINCT pid) FROM seen";
    run("CREATE TABLE seen (pid int)", &mut world.admin().await)
        .await
        .unwrap();
    let note = "INSERT INTO seen VALUES (pg_backend_pid())";
    let batch = event([format!("keep;{note}"), format!("SELECT 3;{note}")].map(Record::new));
    let service = world.inbox().build().unwrap().text_handler(perform);
    assert_eq!(world.deliver(&service, MINUTE, batch).await, Ok(vec![]));
    assert_eq!(world.count(sessions).await, 1);
}

#[tokio::test]
async fn the_statements_are_read_only_after_a_new_one_and_never_behind_a_pooler() {
    let world = World::new().await;
    let commits = "CREATE TABLE commit (query text);
        CREATE FUNCTION note_commit() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO commit VALUES (current_query()); RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER note_commit AFTER INSERT ON effect INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION note_commit()";
    let mut admin = world.admin().await;
    sqlx::raw_sql(commits).execute(&mut admin).await.unwrap();
    let checks = "SELECT count(*) FROM commit WHERE query LIKE '%pg_prepared_statements%'";

    let service = world.inbox().build().unwrap().text_handler(perform);
    let batch = event(["SELECT 1", "SELECT 1", "SELECT 2", "SELECT 1"].map(Record::new));
    assert_eq!(world.deliver(&service, MINUTE, batch).await, Ok(vec![]));
    assert_eq!(world.count(checks).await, 2);

    let pooled = world.inbox_on(Connector::from(world.database.options()).pooled());
    let service = pooled.build().unwrap().text_handler(perform);
    let failed = world.deliver(&service, MINUTE, one("SELECT 3")).await;
    assert_eq!((failed, world.count(checks).await), (Ok(vec![]), 2));
}
