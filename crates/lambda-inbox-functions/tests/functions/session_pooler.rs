//! The functions behind the real PgBouncer in session mode.

use crate::support::{World, answer, error, migrate_function_at};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use serde_json::json;

const POOLED: &str = "LAMBDA_INBOX_DB_POOLED";

/// It has one server connection, so each invocation gets the session of the one before.
async fn session_pooler(world: &World) -> PgBouncer {
    let settings = [("pool_mode", "session")];
    PgBouncer::start_with(&world.database.options(), 1, &settings)
        .await
        .unwrap()
}

#[tokio::test]
async fn the_tables_are_created_and_pruned() {
    if is_left_out("pgbouncer") {
        return;
    }
    let mut world = World::empty().await;
    let pooler = session_pooler(&world).await;
    let migrate = migrate_function_at(&pooler.url()).env(POOLED, "session");
    let mut migrate = migrate.start().await.unwrap();
    let first = answer(migrate.invoke(&json!({ "layout": "time-ordered" })).await);
    let second = answer(migrate.invoke(&json!({})).await);
    assert_eq!(
        [&first["before"], &second["before"]],
        [&json!(0), &first["after"]]
    );

    // The trigger shows whether the server would notice that the function is gone.
    world.run(
        "CREATE TABLE seen (check_interval text); \
         CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           INSERT INTO public.seen VALUES (current_setting('client_connection_check_interval')); RETURN NULL; END $$; \
         CREATE TRIGGER note AFTER DELETE ON lambda_inbox.inbox FOR EACH ROW EXECUTE FUNCTION note()",
    ).await;
    world.keys("invoices", 2, 1.0).await;
    let prune = world
        .prune_function()
        .env("DATABASE_URL", pooler.url())
        .env(POOLED, "session");
    let mut prune = prune.start().await.unwrap();
    for _ in 0..2 {
        world.keys("invoices", 3, 400.0).await;
        answer(prune.invoke(&json!({})).await);
        assert_eq!(world.count("lambda_inbox.inbox").await, 2);
    }
    assert_eq!(world.count("seen WHERE check_interval = '100ms'").await, 6);
}

#[cfg(feature = "sqs")]
#[tokio::test]
async fn the_operate_function_reads_and_changes_keys() {
    if is_left_out("pgbouncer") {
        return;
    }
    let mut world = World::migrated().await;
    world.keys("invoices", 1, 0.0).await;
    world
        .run("UPDATE lambda_inbox.inbox SET message_id = 'invoice-3'")
        .await;
    let pooler = session_pooler(&world).await;
    let operate = crate::support::operate_function_at(&pooler.url()).env(POOLED, "session");
    let mut operate = operate.start().await.unwrap();
    let facts = answer(operate.invoke(&json!({ "examine": {} })).await);
    assert_eq!(
        facts["examine"]["way"]["is_pooler_declared"], true,
        "{facts}"
    );
    let forget =
        json!({ "forget": { "consumer": "invoices", "source": "sqs", "key": "invoice-3" } });
    answer(operate.invoke(&forget).await);
    assert_eq!(world.count("lambda_inbox.inbox").await, 0);
}

#[tokio::test]
async fn every_other_declaration_is_refused_with_the_value_to_set() {
    if is_left_out("pgbouncer") {
        return;
    }
    let mut world = World::empty().await;
    let pooler = session_pooler(&world).await;
    for (parameter, value) in [
        ("", "off"),
        ("", "on"),
        ("", "tracking"),
        ("&pgbouncer=true", "session"),
    ] {
        let migrate =
            migrate_function_at(&format!("{}{parameter}", pooler.url())).env(POOLED, value);
        let text = error(migrate.start().await.unwrap().invoke(&json!({})).await);
        assert!(
            text.contains("LAMBDA_INBOX_DB_POOLED=session"),
            "{value}: {text}"
        );
    }
    assert_eq!(
        world
            .count("pg_namespace WHERE nspname = 'lambda_inbox'")
            .await,
        0
    );
}
