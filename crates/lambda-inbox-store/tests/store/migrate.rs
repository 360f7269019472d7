//! Creating and upgrading the schema.

use crate::dumps::dump;
use lambda_inbox_connect::is_behind_pooler;
use lambda_inbox_store::{LATEST_VERSION, Migrated, Schema, create_time_ordered, migrate};
use lambda_inbox_testkit::postgres::{PgBouncer, TestDatabase, is_left_out};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::process::Command;
use std::time::Duration;
use tokio::time::timeout;

/// Twenty environments migrate an empty database at once.
#[tokio::test]
async fn twenty_at_once_migrate_an_empty_database_once() {
    let database = TestDatabase::create().await.unwrap();
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let mut connection = database.connect().await.unwrap();
        tasks.spawn(async move { migrate(&mut connection, &Schema::default()).await.unwrap() });
    }
    let results = tasks.join_all().await;
    assert!(
        results
            .iter()
            .all(|migrated| migrated.after == LATEST_VERSION),
        "{results:?}"
    );
    let again = migrate(&mut database.connect().await.unwrap(), &Schema::default())
        .await
        .unwrap();
    assert_eq!(
        again,
        Migrated {
            before: LATEST_VERSION,
            after: LATEST_VERSION
        }
    );
}

#[tokio::test]
async fn the_bookkeeping_stays_out_of_the_users_own() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let schema = Schema::new("inbox_x").unwrap();
    let migrated = migrate(&mut connection, &schema).await.unwrap();
    assert_eq!(
        migrated,
        Migrated {
            before: 0,
            after: LATEST_VERSION
        }
    );
    let tables: Vec<String> = sqlx::query_scalar(
        "SELECT schemaname || '.' || tablename FROM pg_tables \
         WHERE schemaname NOT IN ('pg_catalog', 'information_schema') ORDER BY 1",
    )
    .fetch_all(&mut connection)
    .await
    .unwrap();
    assert_eq!(
        tables,
        [
            "inbox_x.inbox",
            "inbox_x.inbox_call",
            "inbox_x.inbox_failure",
            "inbox_x.inbox_parked",
            "inbox_x.inbox_reader",
            "inbox_x.inbox_retention",
            "inbox_x.migration",
            "inbox_x.outbox",
            "inbox_x.outbox_salt"
        ]
    );
}

/// A C library upgrade must not change what the unique index considers equal.
#[tokio::test]
async fn every_part_of_the_key_is_bytes_to_the_index_and_never_null() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    migrate(&mut connection, &Schema::default()).await.unwrap();
    let columns: Vec<String> = sqlx::query_scalar(
        "SELECT a.attname || ' ' || c.collname || ' ' || a.attnotnull FROM pg_index i \
         JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey) \
         JOIN pg_collation c ON c.oid = a.attcollation \
         WHERE i.indrelid = 'lambda_inbox.inbox'::regclass AND i.indisprimary \
         ORDER BY array_position(i.indkey, a.attnum)",
    )
    .fetch_all(&mut connection)
    .await
    .unwrap();
    assert_eq!(
        columns,
        ["message_id C true", "source C true", "consumer C true"]
    );
}

/// A table that only grows and is then cut needs settings of its own.
#[tokio::test]
async fn the_table_has_its_own_autovacuum_settings() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    migrate(&mut connection, &Schema::default()).await.unwrap();
    let options: Vec<String> = sqlx::query_scalar(
        "SELECT unnest(reloptions) FROM pg_class WHERE oid = 'lambda_inbox.inbox'::regclass",
    )
    .fetch_all(&mut connection)
    .await
    .unwrap();
    assert!(
        options
            .iter()
            .any(|o| o.starts_with("autovacuum_vacuum_scale_factor=")),
        "{options:?}"
    );
}

/// Such a schema has no table `migration`, so its version is inferred from its objects.
#[tokio::test]
async fn an_early_schema_from_the_users_own_tool_is_upgraded() {
    let version_2 = "DROP TABLE lambda_inbox.outbox; DROP SEQUENCE lambda_inbox.outbox_position;";
    let version_1 = format!("{version_2} DROP TABLE lambda_inbox.inbox_failure");
    for (name, change, before) in [
        ("4-by-hand", version_1.as_str(), 1),
        ("4-by-hand", version_2, 2),
        ("4-by-hand", "", 4),
        ("5", "DROP TABLE lambda_inbox.migration", 5),
    ] {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let sql = AssertSqlSafe(dump(name) + change);
        sqlx::raw_sql(sql).execute(&mut connection).await.unwrap();
        for before in [before, LATEST_VERSION] {
            let migrated = migrate(&mut connection, &Schema::default()).await.unwrap();
            assert_eq!((migrated.before, migrated.after), (before, LATEST_VERSION));
        }
    }
}

#[tokio::test]
async fn a_dropped_outbox_or_failure_log_is_made_again() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let all = "inbox_failure, outbox";
    for tables in ["outbox", "inbox_failure, migration", all, all] {
        migrate(&mut connection, &Schema::default()).await.unwrap();
        let sql = AssertSqlSafe(format!(
            "SET search_path = lambda_inbox; DROP TABLE {tables}"
        ));
        sqlx::raw_sql(sql)
            .execute(&mut connection)
            .await
            .expect(tables);
    }
}

#[tokio::test]
async fn a_table_of_the_users_is_not_taken_for_the_inbox() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let sql = "CREATE TABLE inbox (message_id text PRIMARY KEY)";
    sqlx::raw_sql(sql).execute(&mut connection).await.unwrap();
    let public = Schema::new("public").unwrap();
    let error = migrate(&mut connection, &public).await.unwrap_err();
    assert!(format!("{error:?}").contains("already exists"), "{error:?}");
}

#[tokio::test]
async fn with_nothing_to_do_a_migration_locks_no_table_that_consumers_use() {
    let database = TestDatabase::create().await.unwrap();
    let mut other = database.connect().await.unwrap();
    let schema = Schema::default();
    migrate(&mut other, &schema).await.unwrap();
    create_time_ordered(&mut other, &schema).await.unwrap();
    let sql = "BEGIN; LOCK lambda_inbox.inbox, lambda_inbox.inbox_by_time, lambda_inbox.inbox_failure, lambda_inbox.outbox";
    sqlx::raw_sql(sql).execute(&mut other).await.unwrap();
    let mut connection = database.connect().await.unwrap();
    migrate(&mut connection, &schema).await.unwrap();
}

/// A deployment that is rolled back runs the release before on the tables of the one after.
#[tokio::test]
async fn a_version_from_a_later_release_is_left_alone() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let schema = Schema::default();
    migrate(&mut connection, &schema).await.unwrap();
    sqlx::raw_sql("INSERT INTO lambda_inbox.migration (version, description) VALUES (99, 'later')")
        .execute(&mut connection)
        .await
        .unwrap();
    let migrated = migrate(&mut connection, &schema).await.unwrap();
    assert_eq!((migrated.before, migrated.after), (99, 99));
}

/// A copy of the tables has neither functions nor triggers.
#[tokio::test]
async fn each_migration_brings_back_the_functions_and_the_trigger_that_lets_only_the_inbox_commit()
{
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let schema = Schema::default();
    migrate(&mut connection, &schema).await.unwrap();
    create_time_ordered(&mut connection, &schema).await.unwrap();
    for damage in [
        "DROP FUNCTION lambda_inbox.refuse_other_commits() CASCADE; \
         DROP FUNCTION lambda_inbox.let_only_the_inbox_commit(regclass)",
        "DROP FUNCTION lambda_inbox.claim, lambda_inbox.has_committed",
        "ALTER TABLE lambda_inbox.inbox DISABLE TRIGGER ALL",
        "SELECT",
    ] {
        sqlx::raw_sql(damage)
            .execute(&mut connection)
            .await
            .unwrap();
        migrate(&mut connection, &schema).await.unwrap();
        let enabled: i64 = sqlx::query_scalar(
            "SELECT count(*) FROM pg_trigger WHERE tgenabled = 'A' AND tgname LIKE 'inbox%\\_commit' \
             AND tgrelid IN ('lambda_inbox.inbox'::regclass, 'lambda_inbox.inbox_by_time'::regclass)",
        )
        .fetch_one(&mut connection)
        .await
        .unwrap();
        assert_eq!(enabled, 2, "{damage}");
        sqlx::raw_sql("BEGIN; SELECT lambda_inbox.claim('payments', 'm-1'); ROLLBACK")
            .execute(&mut connection)
            .await
            .unwrap();
    }
}

/// `inbox_call` and `inbox_failure` may get new columns, because no message's transaction uses them.
#[tokio::test]
async fn an_upgrade_from_the_last_release_does_not_wait_for_running_handlers() {
    let database = TestDatabase::create().await.unwrap();
    let mut consumer = database.connect().await.unwrap();
    let writing = "COMMIT; BEGIN; SET LOCAL search_path = lambda_inbox; \
        LOCK inbox, inbox_by_time, inbox_parked, inbox_reader, outbox IN ROW EXCLUSIVE MODE";
    let sql = AssertSqlSafe(format!("BEGIN; {} {writing}", dump("35")));
    sqlx::raw_sql(sql).execute(&mut consumer).await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let migrated = migrate(&mut connection, &Schema::default()).await.unwrap();
    assert_eq!((migrated.before, migrated.after), (35, LATEST_VERSION));
}

/// A database's administrator may create the schema and keep CREATE on the database.
#[tokio::test]
async fn a_role_needs_create_on_the_database_only_if_there_is_no_schema() {
    let database = TestDatabase::create().await.unwrap();
    let mut admin = database.connect().await.unwrap();
    let role = database.create_role(&[]).await.unwrap();
    let (name, user) = (database.name(), role.get_username());
    let sql = format!("REVOKE ALL ON DATABASE \"{name}\" FROM \"{user}\"");
    sqlx::raw_sql(AssertSqlSafe(sql))
        .execute(&mut admin)
        .await
        .unwrap();
    let mut connection = PgConnection::connect_with(&role).await.unwrap();
    let schema = Schema::default();
    let error = migrate(&mut connection, &schema).await.unwrap_err();
    assert!(
        error.to_string().contains("CREATE on the database"),
        "{error}"
    );

    let sql = format!("CREATE SCHEMA lambda_inbox AUTHORIZATION \"{user}\"");
    sqlx::raw_sql(AssertSqlSafe(sql))
        .execute(&mut admin)
        .await
        .unwrap();
    let migrated = migrate(&mut connection, &schema).await.unwrap();
    assert_eq!((migrated.before, migrated.after), (0, LATEST_VERSION));
}

/// Only a missing privilege is one.
#[tokio::test]
async fn any_other_refusal_shows_the_servers_answer_and_leaves_nothing() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let in_the_way = "CREATE SCHEMA lambda_inbox; CREATE TABLE lambda_inbox.inbox_failure ()";
    sqlx::raw_sql(in_the_way)
        .execute(&mut connection)
        .await
        .unwrap();
    let error = migrate(&mut connection, &Schema::default())
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "schema lambda_inbox could not be migrated"
    );
    let answer = std::error::Error::source(&error).unwrap().to_string();
    assert!(
        answer.contains("\"inbox_failure\" already exists"),
        "{answer}"
    );
    let tables: i64 =
        sqlx::query_scalar("SELECT count(*) FROM pg_tables WHERE schemaname = 'lambda_inbox'")
            .fetch_one(&mut connection)
            .await
            .unwrap();
    assert_eq!(tables, 1);
}

async fn advisory_locks(connection: &mut PgConnection) -> i64 {
    sqlx::query_scalar(
        "SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database \
         WHERE locktype = 'advisory' AND datname = current_database()",
    )
    .fetch_one(connection)
    .await
    .unwrap()
}

/// The pooler keeps its sessions, and with them every lock that belongs to a session.
#[tokio::test]
async fn a_migration_through_an_undeclared_pooler_leaves_no_lock_behind() {
    if is_left_out("pgbouncer") {
        return;
    }
    let database = TestDatabase::create().await.unwrap();
    let pooler = PgBouncer::start_unnoticed(&database, 2).await.unwrap();
    let schema = Schema::default();
    let mut direct = database.connect().await.unwrap();
    for before in [0, LATEST_VERSION] {
        let mut pooled = PgConnection::connect_with(&pooler.options()).await.unwrap();
        let migrated = migrate(&mut pooled, &schema).await.unwrap();
        assert_eq!((migrated.before, migrated.after), (before, LATEST_VERSION));
        create_time_ordered(&mut pooled, &schema).await.unwrap();
        assert_eq!(advisory_locks(&mut direct).await, 0);
        let at_once = timeout(Duration::from_secs(60), migrate(&mut direct, &schema));
        assert_eq!(at_once.await.unwrap().unwrap().after, LATEST_VERSION);
    }
}

#[tokio::test]
async fn many_at_once_through_a_pooler_wait_for_each_other() {
    if is_left_out("pgbouncer") {
        return;
    }
    let database = TestDatabase::create().await.unwrap();
    let pooler = PgBouncer::start_unnoticed(&database, 3).await.unwrap();
    let mut tasks = tokio::task::JoinSet::new();
    for options in [pooler.options(), database.options()]
        .into_iter()
        .cycle()
        .take(10)
    {
        tasks.spawn(async move {
            let mut connection = PgConnection::connect_with(&options).await.unwrap();
            migrate(&mut connection, &Schema::default()).await.unwrap()
        });
    }
    let results = tasks.join_all().await;
    let first = results.iter().filter(|migrated| migrated.before == 0);
    assert_eq!(first.count(), 1, "{results:?}");
}

#[tokio::test]
async fn a_pooler_that_nobody_declared_is_noticed() {
    if is_left_out("pgbouncer") {
        return;
    }
    let database = TestDatabase::create().await.unwrap();
    let pooler = PgBouncer::start_unnoticed(&database, 1).await.unwrap();
    for (options, expected) in [(pooler.options(), true), (database.options(), false)] {
        let mut connection = PgConnection::connect_with(&options).await.unwrap();
        assert_eq!(is_behind_pooler(&mut connection).await.unwrap(), expected);
    }
}

#[test]
fn the_migrations_are_in_the_crates_package() {
    let output = Command::new(env!("CARGO"))
        .args(["package", "--list", "--allow-dirty", "--offline"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    let listed = String::from_utf8(output.stdout).unwrap();
    assert!(
        listed.lines().any(|line| line == "migrations.sql"),
        "{listed}"
    );
}
