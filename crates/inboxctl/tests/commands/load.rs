//! The doctor on a database under load.

use crate::support::World;
use lambda_inbox_store::{Duty, Role, Schema, grant};
use lambda_inbox_testkit::postgres::{Cluster, TestDatabase};
use sqlx::{ConnectOptions, Connection, PgConnection};
use std::time::Duration;
use tokio::task::JoinSet;

/// Starts sessions that run `sql` until the set is dropped, and waits until all are at it.
async fn crowd(world: &World, sessions: i64, sql: &'static str) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for _ in 0..sessions {
        let check = [("client_connection_check_interval", "100")];
        let options = world.database.options().options(check);
        let mut connection = PgConnection::connect_with(&options).await.unwrap();
        tasks.spawn(async move { drop(sqlx::raw_sql(sql).execute(&mut connection).await) });
    }
    let mut admin = world.database.connect().await.unwrap();
    let count =
        "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query = $1";
    let at_it = || sqlx::query_scalar::<_, i64>(count).bind(sql);
    while at_it().fetch_one(&mut admin).await.unwrap() < sessions {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    tasks
}

/// Waits until `condition` returns true.
async fn until(world: &World, condition: &'static str) {
    let mut admin = world.database.connect().await.unwrap();
    let ask = || sqlx::query_scalar::<_, bool>(condition);
    while !ask().fetch_one(&mut admin).await.unwrap() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn sessions_that_wait_for_one_row_are_found_if_the_role_may_see_them() {
    let mut world = World::migrated().await;
    assert!(!world.run(&["doctor"]).good().contains("limit"));
    let role = world.database.create_role(&[]).await.unwrap();
    let name = role.get_username();
    world
        .sql(&format!(
            "CREATE TABLE stock AS SELECT 1 AS count; GRANT USAGE ON SCHEMA lambda_inbox TO {name}; \
             GRANT SELECT ON ALL TABLES IN SCHEMA lambda_inbox TO {name}"
        ))
        .await;
    let mut holder = world.database.connect().await.unwrap();
    let hold = sqlx::raw_sql("BEGIN; UPDATE stock SET count = 2");
    hold.execute(&mut holder).await.unwrap();
    let _waiting = crowd(&world, 6, "UPDATE stock SET count = 3").await;

    let mut url = role.to_url_lossy();
    url.set_query(Some("sslmode=disable"));
    let doctor = || {
        world
            .run_with(&["doctor"], &[("DATABASE_URL", url.as_str())])
            .output
    };
    let blind = doctor();
    assert!(
        blind.contains("pg_read_all_stats") && !blind.contains("near-the-limit"),
        "{blind}"
    );

    let (mut admin, role) = (
        world.database.connect().await.unwrap(),
        Role::new(name).unwrap(),
    );
    grant(&mut admin, &Schema::default(), &role, Duty::Prune)
        .await
        .unwrap();
    let report = doctor();
    assert!(
        report.contains("near-the-limit") && report.contains("pg_blocking_pids"),
        "{report}"
    );
}

#[tokio::test]
async fn a_standby_that_does_not_answer_is_found_and_not_taken_for_a_lock() {
    let cluster = Cluster::builder().setting("synchronous_commit", "local");
    let cluster = cluster.start().await.unwrap();
    let database = TestDatabase::create_on(&cluster.options()).await.unwrap();
    let mut world = World::on(database).await;
    world.run(&["migrate", "--yes"]).good();
    world.sql("CREATE TABLE stock AS SELECT 1 AS count").await;
    world
        .sql("ALTER SYSTEM SET synchronous_standby_names = 'gone'")
        .await;
    world.sql("SELECT pg_reload_conf()").await;
    until(
        &world,
        "SELECT current_setting('synchronous_standby_names') = 'gone'",
    )
    .await;
    // The setting counts once the checkpointer has read it.
    world.sql("CHECKPOINT").await;
    let _waiting = crowd(
        &world,
        6,
        "SET synchronous_commit = on; UPDATE stock SET count = 3",
    )
    .await;
    // The doctor counts a session as stalled after two seconds.
    let stalled = "SELECT EXISTS (SELECT FROM pg_stat_activity \
                   WHERE wait_event = 'SyncRep' AND query_start < now() - interval '2 s')";
    until(&world, stalled).await;
    let found = world.run(&["doctor", "--json"]).findings();
    assert!(
        found.iter().any(|code| code == "standby-does-not-answer"),
        "{found:?}"
    );
    assert!(
        !found.iter().any(|code| code == "near-the-limit"),
        "{found:?}"
    );
}
