//! The SQL in `migrations/` is edited in place. These tests hold the rules of its README.

use crate::dumps::{self, dump};
use lambda_inbox_store::{LATEST_VERSION, Schema, citus_script, create_time_ordered, migrate};
use lambda_inbox_testkit::postgres::TestDatabase;
use sha2::{Digest, Sha256};
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection};
use std::collections::BTreeSet;
use std::fs;

/// The hash of the SQL of the released versions and of the current one. Never change an entry: a new
/// version gets its own.
const HASHES: &[(i64, &str)] = &[
    (
        32,
        "71ec1c87fce3be06083999a902afd91a6d7d5186744524bdc1e84ac301a3b0a2",
    ),
    (
        35,
        "c9ebeca4e14a0774bef6473cc1d4f6c77790e1a9853f8ed12d690666fb8ada62",
    ),
    (
        40,
        "d9d920e9e1bebf288df7466a39c24c9486f31cdf4abf225da7e194331953f469",
    ),
];

/// The schema version of the last release, whose functions keep running during a deployment.
const LAST_RELEASE: &str = "35";

/// The owner and the privileges of each object, without the partitions, whose names differ.
const PRIVILEGES: &str = "SELECT concat_ws(' ', name, pg_get_userbyid(owner), ARRAY(\
      SELECT item::text FROM unnest(coalesce(acl, acldefault(kind::\"char\", owner))) AS item ORDER BY 1)) FROM (\
      SELECT oid, nspname::text, 'n', nspowner, nspacl FROM pg_namespace \
      UNION ALL SELECT pronamespace, oid::regprocedure::text, 'f', proowner, proacl FROM pg_proc \
      UNION ALL SELECT relnamespace, relname, CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, relowner, relacl \
        FROM pg_class WHERE relkind IN ('r', 'p', 'S') AND NOT relispartition \
      UNION ALL SELECT relnamespace, relname || '.' || attname, 'c', relowner, attacl \
        FROM pg_class JOIN pg_attribute ON attrelid = oid WHERE attacl IS NOT NULL\
    ) AS objects (schema, name, kind, owner, acl) WHERE schema = 'lambda_inbox'::regnamespace";

/// The name, the arguments and the result type of each function.
const SIGNATURES: &str = "SELECT proname::text, pg_get_function_arguments(oid), pg_get_function_result(oid) \
    FROM pg_proc WHERE pronamespace = 'lambda_inbox'::regnamespace";

/// An intact database of the same version is never migrated again, so it would miss the change.
#[test]
fn the_sql_never_changes_without_a_new_version() {
    let folder = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../migrations")).unwrap();
    let paths = BTreeSet::from_iter(folder.map(|entry| entry.unwrap().path()));
    let files = paths
        .iter()
        .filter(|path| path.extension() == Some("sql".as_ref()));
    let mut sql = String::from_iter(files.map(|path| fs::read_to_string(path).unwrap()));
    sql += &citus_script(&Schema::default());
    // A comment between two statements never reaches the database.
    let statements = sql
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with("--"));
    let hash = hex::encode(Sha256::digest(Vec::from_iter(statements).join("\n")));
    assert_eq!(
        HASHES.last(),
        Some(&(LATEST_VERSION, hash.as_str())),
        "the SQL has changed, so follow \"Changing the SQL\" in migrations/README.md"
    );
    assert!(HASHES.is_sorted_by(|earlier, later| earlier.0 < later.0));
}

#[test]
fn each_version_has_a_dump() {
    for (version, _) in HASHES {
        let row = format!("INSERT INTO lambda_inbox.migration VALUES ({version}, ");
        assert!(dump(&version.to_string()).contains(&row), "{version}");
    }
}

#[tokio::test]
async fn each_dump_becomes_equal_to_a_new_database() {
    let expected = describe_after_migration(None).await;
    let mut compared = 0;
    for entry in fs::read_dir(dumps::FOLDER).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        let Some(name) = file.strip_suffix(".sql") else {
            continue;
        };
        let found = describe_after_migration(Some(name)).await;
        let differences = Vec::from_iter(found.symmetric_difference(&expected));
        assert!(differences.is_empty(), "{name}: {differences:#?}");
        compared += 1;
    }
    assert!(compared > 10);
}

/// Returns the definitions, owners and privileges of a migrated schema. An ordinary role restores
/// the dump and a superuser migrates it. Without a dump, the role creates the schema itself.
async fn describe_after_migration(dump_name: Option<&str>) -> BTreeSet<String> {
    let database = TestDatabase::create().await.unwrap();
    let login = database.create_role(&[]).await.unwrap();
    let role = login.get_username();
    let mut superuser = database.connect().await.unwrap();
    let mut owner = PgConnection::connect_with(&login).await.unwrap();
    let migrator = match dump_name {
        Some(name) => {
            run(
                &mut superuser,
                format!("GRANT ALL ON SCHEMA public TO {role}"),
            )
            .await;
            run(&mut owner, dump(name)).await;
            &mut superuser
        }
        None => &mut owner,
    };
    let schema = Schema::default();
    migrate(migrator, &schema).await.unwrap();
    create_time_ordered(migrator, &schema).await.unwrap();

    let query = sqlx::query_scalar(include_str!("describe.sql"));
    let definitions: String = query.fetch_one(&mut superuser).await.unwrap();
    // No migration rebuilds the primary key, whose columns had another order up to version 5.
    let definitions = definitions.replace(
        "PRIMARY KEY (consumer, source, message_id)",
        "PRIMARY KEY (message_id, source, consumer)",
    );
    let query = sqlx::query_scalar(PRIVILEGES);
    let privileges: Vec<String> = query.fetch_all(&mut superuser).await.unwrap();
    let privileges = privileges.iter().map(|line| line.replace(role, "owner"));
    let definitions = definitions.split("\n\n").map(str::to_owned);
    definitions.chain(privileges).collect()
}

#[tokio::test]
async fn each_call_of_the_last_release_finds_exactly_one_function() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    run(&mut connection, dump(LAST_RELEASE)).await;
    let before = signatures(&mut connection).await;
    migrate(&mut connection, &Schema::default()).await.unwrap();
    let after = signatures(&mut connection).await;

    assert!(!before.is_empty());
    for (name, old_arguments, old_result) in before {
        let found = Vec::from_iter(after.iter().filter(|function| function.0 == name));
        let [(_, arguments, result)] = found[..] else {
            panic!("{name} must exist exactly once: {found:?}");
        };
        // A table may get more columns, because the callers select theirs by name.
        assert!(
            result.starts_with(old_result.trim_end_matches(')')),
            "{name}"
        );
        let added = arguments.strip_prefix(&old_arguments).expect(&name);
        let mut added = added.split(", ").filter(|argument| !argument.is_empty());
        assert!(
            added.all(|argument| argument.contains(" DEFAULT ")),
            "{name}"
        );
    }
}

#[tokio::test]
async fn a_warm_consumer_of_the_last_release_keeps_writing_the_failure_log() {
    let database = TestDatabase::create().await.unwrap();
    let mut admin = database.connect().await.unwrap();
    let login = database.create_role(&[]).await.unwrap();
    let role = login.get_username();
    run(&mut admin, dump(LAST_RELEASE)).await;
    let grants = format!(
        "ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC; \
         GRANT USAGE ON SCHEMA lambda_inbox TO {role}; GRANT INSERT ON lambda_inbox.inbox_failure TO {role}"
    );
    run(&mut admin, grants).await;
    let mut consumer = PgConnection::connect_with(&login).await.unwrap();
    let log = "SELECT lambda_inbox.log_failed_attempt('warm', 'sqs', 'm-1', 'm-1', 'failed', NULL, 'no', 1, NULL)";
    consumer.execute(log).await.unwrap();
    migrate(&mut admin, &Schema::default()).await.unwrap();
    consumer.execute(log).await.unwrap();
    let rows = "SELECT FROM lambda_inbox.inbox_failure WHERE consumer = 'warm'";
    assert_eq!(admin.execute(rows).await.unwrap().rows_affected(), 2);
}

async fn signatures(connection: &mut PgConnection) -> Vec<(String, String, String)> {
    let query = sqlx::query_as(SIGNATURES);
    query.fetch_all(connection).await.unwrap()
}

async fn run(connection: &mut PgConnection, sql: String) {
    connection.execute(AssertSqlSafe(sql)).await.unwrap();
}
