//! Effects on other servers. Citus is a stand-in for its catalogue, and `postgres_fdw` is real.

use crate::support::handler_kinds::{KINDS, one_effect};
use crate::support::{MINUTE, World, ask};
use lambda_inbox::sqlx::{self, AssertSqlSafe};
use lambda_inbox::{Connector, tables::Layout};
use lambda_inbox_store::{Duty, Role, Schema, citus_script, create_time_ordered, grant};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::is_left_out;
use serde_json::Value;

const STAND_IN: &str = include_str!("../../../../../tests/citus/stand_in.sql");

fn many<'a>(ids: impl IntoIterator<Item = &'a str>) -> Value {
    let record = |id| Record::new("{}").message_id(id);
    event(ids.into_iter().map(|id| record(id).to_value()))
}

fn one(id: &str) -> Value {
    many([id])
}

async fn run(world: &World, sql: &str) {
    let statements = sqlx::raw_sql(AssertSqlSafe(sql));
    statements.execute(&mut world.admin().await).await.unwrap();
}

async fn on_citus() -> World {
    let (world, schema) = (World::new().await, Schema::default());
    create_time_ordered(&mut world.admin().await, &schema)
        .await
        .unwrap();
    run(&world, STAND_IN).await;
    run(&world, &citus_script(&schema)).await;
    world
}

/// Refuses the COMMIT of an effect unless its transaction has written the table that Citus knows, and waits for the disk.
const WATCH: &str = "
    CREATE FUNCTION watch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        ASSERT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock'
            AND relation = 'lambda_inbox.inbox_two_phase'::regclass);
        ASSERT current_setting('synchronous_commit') = 'on';
        RETURN NULL;
    END $$;
    CREATE CONSTRAINT TRIGGER watch AFTER INSERT ON effect INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION watch();
    GRANT INSERT ON effect TO PUBLIC;
    CREATE PUBLICATION changes FOR TABLE lambda_inbox.inbox_two_phase";

#[tokio::test]
async fn with_the_script_each_claim_writes_a_table_of_citus_and_waits_for_the_disk() {
    let world = on_citus().await;
    run(&world, WATCH).await;
    let consumer = world.database.create_role(&[]).await.unwrap();
    let role = Role::new(consumer.get_username()).unwrap();
    grant(
        &mut world.admin().await,
        &Schema::default(),
        &role,
        Duty::Consumer,
    )
    .await
    .unwrap();
    let inbox = || {
        world
            .inbox_on(consumer.clone())
            .connections(1)
            .one_flush(true)
    };
    for layout in [Layout::Keyed, Layout::TimeOrdered] {
        for (kind, serve) in KINDS {
            let service = serve(inbox().layout(layout));
            let ids = [1, 2, 3].map(|n| format!("{layout:?} {kind} {n}"));
            let event = many(ids.iter().map(String::as_str));
            for event in [event.clone(), event] {
                assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
            }
        }
    }
    assert_eq!(world.effects().await, 18);

    // Each half of the script is needed.
    for half in [
        "set_config('inbox.has_published', 'yes', true)",
        "1; DELETE FROM lambda_inbox.inbox_two_phase",
    ] {
        let function = format!(
            "CREATE OR REPLACE FUNCTION lambda_inbox.commit_in_two_phases() RETURNS trigger LANGUAGE plpgsql \
             SECURITY DEFINER AS $$ BEGIN PERFORM {half}; RETURN NULL; END $$"
        );
        run(&world, &function).await;
        let service = inbox().build().unwrap().handler(one_effect);
        let answer = world.deliver(&service, MINUTE, many(["a", "b", "c"])).await;
        assert_ne!(answer, Ok(vec![]), "{half}");
    }
}

#[tokio::test]
async fn a_statement_is_refused_as_soon_as_it_names_a_table_of_citus() {
    let world = on_citus().await;
    run(&world, "CREATE VIEW seen AS TABLE effect").await;
    let direct = || Connector::from(world.database.options());
    for (connector, table) in [(direct(), "effect"), (direct().pooled(), "seen")] {
        let sql = format!("INSERT INTO {table} (message_id) SELECT message_id FROM fresh -- all");
        let inbox = world.inbox_on(connector).build().unwrap();
        let service = inbox.statement(&sql).unwrap();
        assert_eq!(
            world.deliver(&service, MINUTE, one(table)).await,
            Ok(vec![])
        );

        run(&world, "INSERT INTO pg_dist_partition VALUES ('effect')").await;
        let error = world
            .deliver(&service, MINUTE, one("late"))
            .await
            .unwrap_err();
        for part in ["tables of Citus", "it names effect", "bulk_handler"] {
            assert!(error.contains(part), "{error}");
        }
        run(
            &world,
            "DELETE FROM pg_dist_partition WHERE logicalrelid = 'effect'::regclass",
        )
        .await;
    }
    assert_eq!((world.keys().await, world.effects().await), (2, 2));
}

#[tokio::test]
async fn an_effect_in_a_foreign_table_happens_twice_if_the_session_ends_between_the_commits() {
    let (near, far) = (World::new().await, World::new().await);
    let can_run = "SELECT count(*) FROM pg_available_extensions WHERE name = 'postgres_fdw' AND current_setting('is_superuser')::bool";
    if near.count(can_run).await == 0 && is_left_out("postgres_fdw and a superuser") {
        return;
    }
    // While the far server commits its first row, it ends the near session.
    let fault = format!(
        "CREATE FUNCTION fault() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             PERFORM pg_advisory_xact_lock(1);
             IF nextval('public.commits') = 1 THEN
                 PERFORM pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE datname = '{}' AND backend_xid IS NOT NULL;
             END IF;
             RETURN NULL;
         END $$;
         CREATE SEQUENCE commits;
         CREATE CONSTRAINT TRIGGER fault AFTER INSERT ON effect INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fault()",
        near.database.name()
    );
    run(&far, &fault).await;
    let url = sqlx::ConnectOptions::to_url_lossy(&far.database.options());
    let port = ask(&mut far.admin().await, "SELECT current_setting('port')")
        .await
        .unwrap();
    let (name, password) = (far.database.name(), url.password().unwrap_or_default());
    let user = url.username();
    let foreign = format!(
        "CREATE EXTENSION postgres_fdw;
         CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '{port}', dbname '{name}');
         CREATE USER MAPPING FOR CURRENT_USER SERVER far OPTIONS (user '{user}', password '{password}');
         CREATE FOREIGN TABLE far_effect (message_id text) SERVER far OPTIONS (table_name 'effect');
         CREATE RULE copy AS ON INSERT TO effect DO ALSO INSERT INTO far_effect VALUES (NEW.message_id)"
    );
    run(&near, &foreign).await;

    let service = near.inbox().build().unwrap().handler(one_effect);
    _ = near.deliver(&service, MINUTE, one("m-1")).await;
    assert_eq!(near.deliver(&service, MINUTE, one("m-1")).await, Ok(vec![]));
    assert_eq!((near.keys().await, near.effects().await), (1, 1));
    assert_eq!(far.effects().await, 2);
}
