//! No default of the role or the session makes a message run twice, and nothing leaks from one
//! message to the next.

use crate::support::{MINUTE, World, many, one, store_effect};
use futures_util::future::join;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Message, Outcome};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::sleep;

/// A careless role's defaults are traps.
#[tokio::test]
async fn role_defaults_change_nothing() {
    let world = World::new().await;
    refuse_commits_that_a_crash_can_undo(&world).await;
    let grant = "GRANT USAGE ON SCHEMA lambda_inbox TO PUBLIC; \
                 GRANT ALL ON ALL TABLES IN SCHEMA lambda_inbox, public TO PUBLIC";
    sqlx::raw_sql(grant)
        .execute(&mut world.admin().await)
        .await
        .unwrap();
    for (name, value) in [
        ("default_transaction_isolation", "repeatable read"),
        ("default_transaction_isolation", "serializable"),
        ("default_transaction_deferrable", "on"),
        ("synchronous_commit", "off"),
        ("lock_timeout", "1ms"),
        ("search_path", "nowhere"),
        ("standard_conforming_strings", "off"),
        ("timezone", "Asia/Kolkata"),
        ("datestyle", "German"),
    ] {
        world.clear().await;
        let role = world.database.create_role(&[(name, value)]).await.unwrap();
        let inbox = || world.inbox_on(role.clone()).connections(2).build().unwrap();
        let service = inbox().text_handler(look_and_store);
        let rival = inbox().text_handler(look_and_store);

        // Two deliveries at once: REPEATABLE READ answers the second with 40001, which is retried.
        let (a, b) = join(
            crate::support::invoke(&service, MINUTE, many(["m-1", "m-2"])),
            crate::support::invoke(&rival, MINUTE, many(["m-2", "m-1"])),
        )
        .await;

        let reports = world.reports();
        assert!(
            reports.iter().all(|report| {
                matches!(
                    report.outcome,
                    Outcome::Processed | Outcome::Duplicate | Outcome::Busy
                )
            }),
            "{name} = {value}: {reports:?}"
        );
        let _ = (a.unwrap(), b.unwrap());
        assert_eq!(world.effects().await, 2, "{name} = {value}");
        assert_eq!(
            world.deliver(&service, MINUTE, one("m-1")).await,
            Ok(vec![]),
            "{name}"
        );
        assert_eq!(world.effects().await, 2, "{name} = {value}");
    }
}

/// The setting counts when the server commits, so a trigger looks at it there.
async fn refuse_commits_that_a_crash_can_undo(world: &World) {
    let trigger = "CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
                     IF current_setting('synchronous_commit') <> 'on' THEN \
                       RAISE 'a crash of the server can undo this commit'; \
                     END IF; \
                     RETURN NULL; END $$; \
                   CREATE CONSTRAINT TRIGGER look AFTER INSERT ON effect DEFERRABLE INITIALLY DEFERRED \
                     FOR EACH ROW EXECUTE FUNCTION look()";
    let mut admin = world.admin().await;
    sqlx::raw_sql(trigger).execute(&mut admin).await.unwrap();
}

async fn look_and_store(
    message: &Message<String>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    let has_the_roles_level: bool = sqlx::query_scalar(
        "SELECT current_setting('transaction_isolation') = reset_val FROM pg_settings \
         WHERE name = 'default_transaction_isolation'",
    )
    .fetch_one(&mut *connection)
    .await?;
    if !has_the_roles_level {
        return Err("the transaction has another isolation level".into());
    }
    sqlx::query("INSERT INTO public.effect (message_id) VALUES ($1)")
        .bind(message.message_id())
        .execute(connection)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_roles_short_statement_timeout_does_not_stop_a_migration_or_a_prune() {
    let world = World::new().await;
    let short = [("statement_timeout", "1ms")];
    let role = world.database.create_role(&short).await.unwrap();
    let connector = lambda_inbox::Connector::from(role);
    let until = tokio::time::Instant::now() + MINUTE;
    let mut connection = connector.connect(until).await.unwrap();
    sqlx::raw_sql("RESET ALL; SELECT pg_sleep(0.05)")
        .execute(&mut connection)
        .await
        .unwrap();
}

/// The claim's own bound must not cut the handler's waits short: the role's value is back.
#[tokio::test]
async fn the_claims_lock_timeout_does_not_reach_the_handler() {
    async fn look(_: &Message<String>, connection: &mut PgConnection) -> Result<(), HandlerError> {
        let limit: String = sqlx::query_scalar("SELECT current_setting('lock_timeout')")
            .fetch_one(connection)
            .await?;
        if limit == "7s" {
            Ok(())
        } else {
            Err(limit.into())
        }
    }
    let world = World::new().await;
    let role = world
        .database
        .create_role(&[("lock_timeout", "7s")])
        .await
        .unwrap();
    let grant = "GRANT USAGE ON SCHEMA lambda_inbox TO PUBLIC; \
                 GRANT ALL ON ALL TABLES IN SCHEMA lambda_inbox TO PUBLIC";
    sqlx::raw_sql(grant)
        .execute(&mut world.admin().await)
        .await
        .unwrap();
    let service = world.inbox_on(role).build().unwrap().text_handler(look);
    let answer = world.deliver(&service, MINUTE, many(["m-1", "m-2"])).await;
    assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
}

#[tokio::test]
async fn a_session_setting_of_one_message_does_not_reach_the_next() {
    async fn set_once(
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let path: String = sqlx::query_scalar("SELECT current_setting('search_path')")
            .fetch_one(&mut *connection)
            .await?;
        if path.contains("tenant") {
            return Err(format!("{path} leaked to {}", message.message_id()).into());
        }
        sqlx::raw_sql("SET search_path = tenant_a")
            .execute(connection)
            .await?;
        Ok(())
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(set_once);
    for ids in [["m-1", "m-2"], ["m-3", "m-4"]] {
        let answer = world.deliver(&service, MINUTE, many(ids)).await;
        assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
    }
}

/// The next transaction takes some of its properties from the session, and begins where the last one ended.
#[tokio::test]
async fn no_message_changes_the_transaction_of_the_next() {
    async fn look_and_change(
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        look_and_store(message, &mut *connection).await?;
        let timeouts: String = sqlx::query_scalar(
            "SELECT concat_ws(' ', current_setting('lock_timeout'), \
             current_setting('statement_timeout') <> '0', \
             current_setting('idle_in_transaction_session_timeout') <> '0')",
        )
        .fetch_one(&mut *connection)
        .await?;
        if timeouts != "5s t t" {
            return Err(format!("the timeouts are {timeouts}").into());
        }
        sqlx::raw_sql(
            "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, DEFERRABLE; \
             SET synchronous_commit = off; SET lock_timeout = 1; SET statement_timeout = 0; \
             SET idle_in_transaction_session_timeout = 0; SET TRANSACTION READ ONLY",
        )
        .execute(connection)
        .await?;
        Ok(())
    }
    let world = World::new().await;
    refuse_commits_that_a_crash_can_undo(&world).await;
    let proxy = world.proxy().await;
    let inbox = world.inbox_behind(&proxy).build().unwrap();
    let service = inbox.text_handler(look_and_change);
    for ids in [["m-1", "m-2", "m-3"], ["m-4", "m-5", "m-6"]] {
        let answer = world.deliver(&service, MINUTE, many(ids)).await;
        assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
    }
    assert_eq!(world.effects().await, 6);
    assert_eq!(proxy.connections(), 1);
}

/// A deadlock in the handlers' own statements is run again, and never taken for a duplicate.
#[tokio::test]
async fn a_deadlock_between_handlers_is_retried_within_the_invocation() {
    static UPDATES: AtomicUsize = AtomicUsize::new(0);
    async fn cross(
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let ids = if message.message_id() == "m-1" {
            ["a", "b"]
        } else {
            ["b", "a"]
        };
        for id in ids {
            sqlx::query(
                "UPDATE effect SET body = coalesce(body, message_id) || '+' WHERE message_id = $1",
            )
            .bind(id)
            .execute(&mut *connection)
            .await?;
            // Neither handler takes its second row before both have their first.
            UPDATES.fetch_add(1, Ordering::SeqCst);
            while UPDATES.load(Ordering::SeqCst) < 2 {
                sleep(Duration::from_millis(5)).await;
            }
        }
        Ok(())
    }
    let world = World::new().await;
    let rows = "INSERT INTO effect (message_id) VALUES ('a'), ('b')";
    sqlx::query(rows)
        .execute(&mut world.admin().await)
        .await
        .unwrap();
    let service = world
        .inbox()
        .connections(2)
        .build()
        .unwrap()
        .text_handler(cross);

    let answer = world.deliver(&service, MINUTE, many(["m-1", "m-2"])).await;

    assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
    assert_eq!(world.outcomes(), [Outcome::Processed; 2]);
    assert!(UPDATES.load(Ordering::SeqCst) > 4, "no handler ran again");
    let each_once = "SELECT count(*) FROM effect WHERE body = message_id || '++'";
    assert_eq!(world.count(each_once).await, 2);
}

#[tokio::test]
async fn another_schema_works_like_the_default_one() {
    let world = World::new().await;
    let schema = lambda_inbox::tables::Schema::new("Other$1").unwrap();
    lambda_inbox::tables::migrate(&mut world.admin().await, &schema)
        .await
        .unwrap();
    let service = world
        .inbox()
        .schema(schema)
        .build()
        .unwrap()
        .text_handler(store_effect);
    for _ in 0..2 {
        assert_eq!(
            world.deliver(&service, MINUTE, one("m-1")).await,
            Ok(vec![])
        );
    }
    assert_eq!(
        world.count("SELECT count(*) FROM \"Other$1\".inbox").await,
        1
    );
    assert_eq!((world.keys().await, world.effects().await), (0, 1));
}
