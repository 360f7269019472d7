//! Messages run at the isolation level that the user chooses, or else at the session's.

use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, ask, invoke};
use futures_util::future::{join, join3};
use lambda_inbox::IsolationLevel::{ReadCommitted, RepeatableRead, Serializable};
use lambda_inbox::key::Custom;
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, AssertSqlSafe, Connection, PgConnection};
use lambda_inbox::tables::{Layout, Schema, create_time_ordered};
use lambda_inbox::{Connector, InboxBuilder, Message, Outcome, handler_fn, once};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use serde_json::Value;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// Each effect records its isolation level, and adds 1 to the stock by reading and then writing it.
/// Between the two, it waits for whoever has called [`close_gate`].
const STOCK: &str = "CREATE TABLE stock AS SELECT 0 AS units; \
    ALTER TABLE effect ADD level text DEFAULT current_setting('transaction_isolation'); \
    CREATE FUNCTION restock() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS $$ \
    DECLARE seen int := (SELECT units FROM stock); \
    BEGIN PERFORM pg_advisory_lock(7), pg_advisory_unlock(7); UPDATE stock SET units = seen + 1; RETURN NEW; END $$; \
    CREATE TRIGGER restock BEFORE INSERT ON effect FOR EACH ROW EXECUTE FUNCTION restock()";

async fn world() -> World {
    let world = World::new().await;
    run(&world, STOCK).await;
    world
}

async fn run(world: &World, sql: &str) {
    let sql = sqlx::raw_sql(AssertSqlSafe(sql));
    sql.execute(&mut *world.shared().await).await.unwrap();
}

/// Applies to the sessions that are opened afterwards.
async fn set_default(world: &World, setting: &str) {
    let name = world.database.name();
    run(world, &format!("ALTER DATABASE \"{name}\" SET {setting}")).await;
}

/// Returns an open transaction that makes effects wait until it ends.
async fn close_gate(world: &World) -> PgConnection {
    let mut rival = world.admin().await;
    let lock = sqlx::raw_sql("BEGIN; SELECT pg_advisory_xact_lock(7)");
    lock.execute(&mut rival).await.unwrap();
    rival
}

/// Waits for an effect that has read the stock, and then adds 100 before that effect can write.
async fn overtake(world: &World, mut rival: PgConnection) {
    world.until_someone_waits_for_a_lock().await;
    let update = sqlx::raw_sql("UPDATE stock SET units = units + 100; COMMIT");
    update.execute(&mut rival).await.unwrap();
}

/// Returns the stock and the levels of the effects, and resets both.
async fn take_result(world: &World) -> String {
    let sql = "SELECT (TABLE stock) || ' at ' || string_agg(DISTINCT level, ', ') FROM effect";
    let result = ask(&mut *world.shared().await, sql).await.unwrap();
    run(world, "UPDATE stock SET units = 0; DELETE FROM effect").await;
    result
}

fn new_messages(count: usize) -> Value {
    event((0..count).map(|_| Record::new("1")))
}

async fn assert_each_level_and_kind(world: &World, inbox: impl Fn() -> InboxBuilder) {
    for (level, expected) in [
        (ReadCommitted, "6 at read committed"),
        (RepeatableRead, "106 at repeatable read"),
        (Serializable, "106 at serializable"),
    ] {
        for (kind, serve) in KINDS {
            let service = serve(inbox().isolation_level(level));
            let rival = close_gate(world).await;
            let first = invoke(&service, MINUTE, new_messages(3));
            let (first, ()) = join(first, overtake(world, rival)).await;
            let second = world.deliver(&service, MINUTE, new_messages(3)).await;
            assert_eq!((first, second), (Ok(vec![]), Ok(vec![])), "{kind}");
            assert_eq!(take_result(world).await, expected, "{kind}");
        }
    }
}

#[tokio::test]
async fn a_strict_level_prevents_a_lost_update_with_each_handler_layout_and_flush() {
    let world = world().await;
    let mut admin = world.admin().await;
    create_time_ordered(&mut admin, &Schema::default())
        .await
        .unwrap();
    assert_each_level_and_kind(&world, || world.inbox()).await;
    assert_each_level_and_kind(&world, || world.inbox().one_flush(true)).await;
    assert_each_level_and_kind(&world, || world.inbox().layout(Layout::TimeOrdered)).await;
}

#[tokio::test]
async fn a_strict_level_prevents_a_lost_update_behind_a_pooler() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = world().await;
    let pooler = PgBouncer::start(&world.database, 2).await.unwrap();
    let inbox = || world.inbox_on(Connector::from(pooler.options()).pooled());
    assert_each_level_and_kind(&world, inbox).await;
}

#[tokio::test]
async fn a_delivery_that_waits_for_another_is_a_duplicate_at_a_strict_level() {
    let world = world().await;
    let waiting = "SELECT count(*) FROM pg_stat_activity \
                   WHERE datname = current_database() AND wait_event_type = 'Lock'";
    for (kind, serve) in KINDS {
        let inbox = || world.inbox().isolation_level(Serializable);
        let [first, second] = [(); 2].map(|()| serve(inbox().claim_wait(MINUTE / 2)));
        let message = new_messages(1);
        let gate = close_gate(&world).await;
        let open_gate = async {
            while world.count(waiting).await < 2 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            drop(gate);
        };
        let (first, second, ()) = join3(
            invoke(&first, 5 * MINUTE, message.clone()),
            invoke(&second, 5 * MINUTE, message),
            open_gate,
        )
        .await;
        assert_eq!((first, second), (Ok(vec![]), Ok(vec![])), "{kind}");
        assert!(world.outcomes().contains(&Outcome::Duplicate), "{kind}");
        assert_eq!(take_result(&world).await, "1 at serializable", "{kind}");
    }
}

#[tokio::test]
async fn the_retry_after_a_serialization_failure_repeats_no_call_and_no_published_message() {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    let handler = handler_fn(async |message: &Message<Value>, tx| {
        let call = async { Ok(CALLS.fetch_add(1, Relaxed).to_string()) };
        once(tx, "order", &(), call).await?;
        let queue = "arn:aws:sqs:eu-central-1:111122223333:restocked.fifo";
        outbox::publish(tx, Outgoing::text(queue, "restocked").group("stock")).await?;
        crate::support::handler_kinds::one_effect(message, tx).await
    });
    let world = world().await;
    let key = Custom::new(|_| Ok(("orders".to_owned(), "o-1".to_owned())));
    let inbox = world.inbox().key(key).isolation_level(Serializable);
    let service = inbox.build().unwrap().handler(handler);
    let rival = close_gate(&world).await;
    let delivery = invoke(&service, MINUTE, new_messages(1));

    let (answer, ()) = join(delivery, overtake(&world, rival)).await;

    assert_eq!(answer, Ok(vec![]));
    assert_eq!(take_result(&world).await, "101 at serializable");
    let published = "SELECT count(*) FROM lambda_inbox.outbox WHERE position > 0";
    assert_eq!((CALLS.load(Relaxed), world.count(published).await), (1, 1));
}

#[tokio::test]
async fn no_level_takes_a_round_trip() {
    let world = world().await;
    let mut counts = Vec::new();
    for level in [None, Some(ReadCommitted), Some(Serializable)] {
        let proxy = world.proxy().await;
        let mut inbox = world.inbox_behind(&proxy);
        if let Some(level) = level {
            inbox = inbox.isolation_level(level);
        }
        let service = KINDS[0].1(inbox);
        for _ in 0..2 {
            let answer = world.deliver(&service, MINUTE, new_messages(3)).await;
            assert_eq!(answer, Ok(vec![]));
        }
        counts.push(proxy.round_trips());
    }
    assert_eq!(counts, [counts[0]; 3]);
}

#[tokio::test]
async fn without_a_chosen_level_handlers_run_at_the_sessions_default() {
    let world = world().await;
    let pooled = || world.inbox_on(Connector::from(world.database.options()).pooled());
    for default in ["repeatable read", "serializable"] {
        let setting = format!("default_transaction_isolation = '{default}'");
        set_default(&world, &setting).await;
        for (kind, serve) in KINDS {
            for (inbox, expected) in [
                (world.inbox(), format!("103 at {default}")),
                (pooled(), format!("103 at {default}")),
                (
                    world.inbox().isolation_level(ReadCommitted),
                    "3 at read committed".to_owned(),
                ),
            ] {
                let service = serve(inbox);
                let rival = close_gate(&world).await;
                let delivery = invoke(&service, MINUTE, new_messages(3));
                let (answer, ()) = join(delivery, overtake(&world, rival)).await;
                assert_eq!(answer, Ok(vec![]), "{kind}");
                assert_eq!(take_result(&world).await, expected, "{kind}");
            }
        }
    }
}

#[tokio::test]
async fn a_handler_that_sets_its_own_level_fails_with_the_name_of_the_option() {
    #[derive(Debug, thiserror::Error)]
    #[error(transparent)]
    struct ServiceError(#[from] sqlx::Error);

    async fn send(message: &Message<String>, tx: &mut PgConnection) -> Result<(), ServiceError> {
        let sql = AssertSqlSafe(message.body.clone());
        if message.body.starts_with("BEGIN") {
            tx.begin_with(sql).await?.commit().await?;
        } else {
            sqlx::raw_sql(sql).execute(tx).await?;
        }
        Ok(())
    }
    let world = World::new().await;
    let set = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE";
    let service = world.inbox().build().unwrap().text_handler(send);
    for (sql, names_the_option) in [
        (set, true),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE", true),
        // This has the same SQLSTATE as the SET.
        ("VACUUM effect", false),
    ] {
        let answer = world.deliver(&service, MINUTE, event([Record::new(sql)]));
        assert_eq!(answer.await.unwrap().len(), 1, "{sql}");
        let reason = world.reports().remove(0).reason.unwrap();
        let has_option = reason.contains("InboxBuilder::isolation_level");
        assert_eq!(has_option, names_the_option, "{reason}");
    }

    let inbox = world.inbox().isolation_level(Serializable);
    let service = inbox.build().unwrap().text_handler(send);
    let answer = world.deliver(&service, MINUTE, event([Record::new(set)]));
    assert_eq!(answer.await, Ok(vec![]));
}

/// A read-only transaction that is serializable and deferrable waits for all serializable writers.
#[tokio::test]
async fn a_deferrable_default_does_not_make_the_inbox_wait_for_an_unrelated_transaction() {
    let world = World::new().await;
    set_default(&world, "default_transaction_isolation = serializable").await;
    set_default(&world, "default_transaction_deferrable = on").await;
    let mut writer = world.admin().await;
    let write = sqlx::raw_sql("BEGIN; INSERT INTO effect (message_id) VALUES ('unrelated')");
    write.execute(&mut writer).await.unwrap();
    for (kind, serve) in KINDS {
        let proxy = world.proxy().await;
        let service = serve(world.inbox_behind(&proxy));
        for _ in 0..2 {
            let answer = invoke(&service, MINUTE, new_messages(2)).await;
            assert_eq!(answer, Ok(vec![]), "{kind}");
        }
        assert_eq!(proxy.connections(), 1, "{kind}");
    }
}

#[tokio::test]
async fn no_kind_of_handler_lowers_remote_apply() {
    let world = World::new().await;
    let column = "ALTER TABLE effect ADD mode text DEFAULT current_setting('synchronous_commit')";
    run(&world, column).await;
    set_default(&world, "synchronous_commit = remote_apply").await;
    for (kind, serve) in KINDS {
        let service = serve(world.inbox());
        for _ in 0..2 {
            let answer = world.deliver(&service, MINUTE, new_messages(1)).await;
            assert_eq!(answer, Ok(vec![]), "{kind}");
        }
    }
    let applied = "SELECT count(*) FROM effect WHERE mode = 'remote_apply'";
    assert_eq!(world.count(applied).await, 6);
}
