//! Above READ COMMITTED, a lock that the handler takes comes too late to protect its reads.

use crate::support::{MINUTE, World, ask, claim_message};
use lambda_inbox::IsolationLevel::{self, ReadCommitted, RepeatableRead, Serializable};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox::{Connector, HandlerError, InboxBuilder, Message};
use lambda_inbox_testkit::event::{Record, event};

const TABLE_LOCK: &str = "LOCK TABLE effect IN SHARE ROW EXCLUSIVE MODE";
const ADVISORY_LOCK: &str = "SELECT pg_advisory_xact_lock(3)";

/// Stores an effect and publishes to a FIFO queue, and then runs the body as SQL.
async fn run_body(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let effect = sqlx::raw_sql("INSERT INTO effect (message_id) VALUES ('')");
    effect.execute(&mut *tx).await?;
    let queue = "arn:aws:sqs:eu-central-1:111122223333:seats.fifo";
    outbox::publish(tx, Outgoing::text(queue, "taken").group("hall")).await?;
    let body = sqlx::raw_sql(AssertSqlSafe(message.body.clone()));
    body.execute(tx).await?;
    Ok(())
}

/// Delivers `sql` between two harmless messages, and returns the reason if it fails.
async fn failure(world: &World, inbox: InboxBuilder, sql: &str) -> Option<String> {
    world.clear().await;
    let service = inbox.build().unwrap().text_handler(run_body);
    let batch = event(["SELECT", sql, "SELECT"].map(Record::new));
    let failed = world.deliver(&service, MINUTE, batch).await.unwrap();
    let stored = 3 - i64::try_from(failed.len()).unwrap();
    assert_eq!(
        (world.keys().await, world.effects().await),
        (stored, stored)
    );
    assert!(stored >= 2, "{sql}");
    world.reports().into_iter().find_map(|report| report.reason)
}

fn inboxes(world: &World, level: IsolationLevel) -> [InboxBuilder; 3] {
    let pooled = world.inbox_on(Connector::from(world.database.options()).pooled());
    [world.inbox(), world.inbox().one_flush(true), pooled].map(|inbox| inbox.isolation_level(level))
}

#[tokio::test]
async fn a_late_lock_fails_its_message_and_names_both_remedies() {
    let world = World::new().await;
    let as_another_role = format!("{TABLE_LOCK}; SET LOCAL ROLE pg_monitor");
    for (level, sql, lock) in [
        (Serializable, TABLE_LOCK, "the table effect"),
        (Serializable, &as_another_role, "effect"),
        (RepeatableRead, TABLE_LOCK, "the table effect"),
        (RepeatableRead, ADVISORY_LOCK, "an advisory lock"),
    ] {
        for inbox in inboxes(&world, level) {
            let reason = failure(&world, inbox, sql).await.unwrap();
            for part in [lock, "READ COMMITTED", "allow_late_locks"] {
                assert!(reason.contains(part), "{reason}");
            }
        }
        for inbox in inboxes(&world, ReadCommitted) {
            assert_eq!(failure(&world, inbox, sql).await, None);
        }
        for inbox in inboxes(&world, level) {
            let inbox = inbox.allow_late_locks(true);
            assert_eq!(failure(&world, inbox, sql).await, None);
        }
    }
}

#[tokio::test]
async fn a_weak_lock_counts_and_so_does_one_on_a_renamed_or_dropped_table() {
    let world = World::new().await;
    let create = "CREATE TABLE batch (id int PRIMARY KEY)";
    ask(&mut world.admin().await, create).await.unwrap();
    for (sql, lock) in [
        ("LOCK batch IN SHARE UPDATE EXCLUSIVE MODE", "table batch"),
        ("ALTER TABLE batch RENAME TO done", "table done"),
        ("DROP TABLE batch", "has dropped"),
    ] {
        let inbox = world.inbox().isolation_level(Serializable);
        let reason = failure(&world, inbox, sql).await.unwrap();
        assert!(reason.contains(lock), "{reason}");
    }
}

/// Behind a pooler, nothing releases such a lock when its message fails.
#[tokio::test]
async fn a_lock_that_an_earlier_message_left_in_the_session_is_not_late() {
    let world = World::new().await;
    let [_, _, pooled] = inboxes(&world, RepeatableRead);
    let reason = failure(&world, pooled, "SELECT pg_advisory_lock(3)").await;
    assert!(reason.unwrap().contains("an advisory lock"));
}

#[tokio::test]
async fn a_lock_that_hides_no_change_is_accepted() {
    let world = World::new().await;
    for (level, sql) in [
        (Serializable, ADVISORY_LOCK),
        (RepeatableRead, "SELECT FROM effect FOR UPDATE"),
        (
            RepeatableRead,
            "CREATE TEMP TABLE own AS SELECT 1; TRUNCATE own",
        ),
        (Serializable, "CREATE TABLE new (id int PRIMARY KEY)"),
        (
            Serializable,
            "SAVEPOINT a; CREATE TABLE newer (); RELEASE a",
        ),
    ] {
        let inbox = world.inbox().isolation_level(level);
        assert_eq!(failure(&world, inbox, sql).await, None, "{sql}");
    }
}

#[tokio::test]
async fn the_lock_on_an_outbox_group_is_not_late() {
    let world = World::new().await;
    let drop_trigger = "DROP TRIGGER outbox_place ON lambda_inbox.outbox";
    ask(&mut world.admin().await, drop_trigger).await.unwrap();
    let inbox = world.inbox().isolation_level(RepeatableRead);
    assert_eq!(failure(&world, inbox, "SELECT").await, None);
}

/// The packages of 0.1.10 do not call `watch_locks`, and may still run during a deployment.
#[tokio::test]
async fn a_callers_own_transaction_is_checked_only_on_request_and_only_after_the_claim() {
    let world = World::new().await;
    let mut connection = world.admin().await;
    let watch = "SELECT lambda_inbox.watch_locks(true)";
    for (before, after, commits) in [
        (watch.to_owned(), TABLE_LOCK, false),
        (format!("{TABLE_LOCK}; {watch}"), TABLE_LOCK, true),
        (format!("{TABLE_LOCK}; {watch}"), ADVISORY_LOCK, false),
        ("SELECT".to_owned(), TABLE_LOCK, true),
    ] {
        world.clear().await;
        let begin = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {before}");
        for sql in [&begin, &claim_message("m-1", "NULL", true), after] {
            let sql = sqlx::raw_sql(AssertSqlSafe(sql));
            sql.execute(&mut connection).await.unwrap();
        }
        let commit = sqlx::raw_sql("COMMIT").execute(&mut connection).await;
        assert_eq!(commit.is_ok(), commits, "{before}; {after}");
        assert_eq!(world.keys().await, i64::from(commits));
    }
}
