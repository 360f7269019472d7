//! Each fact, on a database that really has the fault.

use super::support::{LIMIT, World};
use lambda_inbox_store::inspect::{DatabaseFacts, examine};
use lambda_inbox_store::{Retention, Schema};
use lambda_inbox_testkit::postgres::TestDatabase;

async fn ask(world: &mut World) -> DatabaseFacts {
    let World {
        connection, schema, ..
    } = world;
    examine(connection, schema, &[], &Retention::default(), LIMIT)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_fresh_database_has_all_that_it_needs() {
    let mut world = World::with_partitions().await;
    let facts = ask(&mut world).await;
    assert!(facts.missing_migrations.is_empty(), "{facts:?}");
    assert!(facts.collated_columns.is_empty(), "{facts:?}");
    assert_eq!(facts.partition_days, Some(8));
    assert_eq!(facts.collation_change, None);
    assert!(facts.lacking.is_empty(), "{facts:?}");
    let tables: Vec<_> = facts
        .tables
        .iter()
        .map(|table| (table.table.as_str(), table.is_guarded))
        .collect();
    let expected = [
        ("inbox", Some(true)),
        ("inbox_by_time", Some(true)),
        ("inbox_failure", None),
        ("outbox", None),
        ("outbox_salt", None),
    ];
    assert_eq!(tables, expected);
    let connections = facts.connections;
    assert!(connections.open > 0 && connections.max > connections.reserved);
    assert!(connections.reserved > 0, "{connections:?}");
}

#[tokio::test]
async fn a_database_without_the_schema_lacks_every_migration() {
    let database = TestDatabase::create().await.unwrap();
    let mut world = World {
        connection: database.connect().await.unwrap(),
        database,
        schema: Schema::default(),
    };
    let facts = ask(&mut world).await;
    assert_eq!(facts.schema_version, None);
    assert_eq!(facts.missing_migrations[0], "1");
    assert!(facts.tables.is_empty());
}

#[tokio::test]
async fn an_old_schema_lacks_the_later_migrations() {
    let mut world = World::new().await;
    world
        .run("UPDATE lambda_inbox.migration SET version = 3; DROP TABLE lambda_inbox.outbox")
        .await;
    let facts = ask(&mut world).await;
    assert_eq!(facts.schema_version, Some(3));
    assert_eq!(facts.missing_migrations[..2], ["4", "5"]);
}

#[tokio::test]
async fn a_table_without_its_trigger_or_its_primary_key_is_not_guarded() {
    for damage in [
        "ALTER TABLE lambda_inbox.inbox DISABLE TRIGGER ALL",
        "ALTER TABLE lambda_inbox.inbox DROP CONSTRAINT inbox_pkey",
    ] {
        let mut world = World::new().await;
        world.run(damage).await;
        let facts = ask(&mut world).await;
        assert_eq!(facts.tables[0].is_guarded, Some(false), "{damage}");
    }
}

#[tokio::test]
async fn each_kind_of_change_to_a_table_is_seen_but_not_a_further_index() {
    let mut world = World::new().await;
    let harmless = "CREATE INDEX ON lambda_inbox.inbox (sent_at); ALTER INDEX lambda_inbox.inbox_processed_at RENAME TO mine";
    world.run(harmless).await;
    assert_eq!(ask(&mut world).await.differences, []);
    let changes = "DROP INDEX lambda_inbox.mine; CREATE UNIQUE INDEX ON lambda_inbox.inbox (message_id); \
                   ALTER TABLE lambda_inbox.inbox SET UNLOGGED, ALTER source TYPE varchar(9), ADD CHECK (sent_at IS NULL)";
    world.run(changes).await;
    let found = ask(&mut world).await.differences;
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(
        found[0].missing,
        [
            "COLUMN source text NOT NULL",
            "INDEX (consumer, processed_at)"
        ]
    );
    let unexpected = [
        "CHECK ((sent_at IS NULL))",
        "COLUMN source character varying(9) NOT NULL",
        "UNIQUE INDEX (message_id)",
        "UNLOGGED",
    ];
    assert_eq!(found[0].unexpected, unexpected);
}

#[tokio::test]
async fn the_days_that_have_partitions_are_counted_up_to_the_first_gap() {
    for (days_from_now, expected) in [(2, 2), (0, 0)] {
        let mut world = World::with_partitions().await;
        world
            .run(format!(
                "DO $$ BEGIN EXECUTE 'DROP TABLE lambda_inbox.inbox_by_time_' || \
                 to_char((now() AT TIME ZONE 'UTC')::date + {days_from_now}, 'YYYYMMDD'); END $$"
            ))
            .await;
        assert_eq!(ask(&mut world).await.partition_days, Some(expected));
    }
}

#[tokio::test]
async fn a_column_in_another_order_and_a_library_that_has_changed_are_seen() {
    let mut world = World::new().await;
    let name = world.database.name().to_owned();
    world
        .run("ALTER TABLE lambda_inbox.inbox ALTER message_id TYPE text COLLATE \"default\"")
        .await;
    let facts = ask(&mut world).await;
    assert_eq!(facts.collated_columns, ["inbox.message_id (default)"]);
    if facts.server_version.starts_with("14") {
        return;
    }
    world
        .run(format!(
            "UPDATE pg_database SET datcollversion = '0.1' WHERE datname = '{name}'"
        ))
        .await;
    let change = ask(&mut world).await.collation_change.unwrap();
    assert_eq!(change.recorded, "0.1");
}

#[tokio::test]
async fn an_open_transaction_is_seen_with_its_owner_and_without_its_statement() {
    let mut world = World::new().await;
    let mut other = world.database.connect().await.unwrap();
    sqlx::raw_sql(
        "SET application_name = 'report'; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 'a secret'",
    )
    .execute(&mut other)
    .await
    .unwrap();
    let facts = ask(&mut world).await;
    let open = facts.oldest_transaction.clone().unwrap();
    assert_eq!(open.application.as_deref(), Some("report"));
    assert_eq!(open.state.as_deref(), Some("idle in transaction"));
    assert!(open.user.is_some() && open.seconds > 0.0);
    let json = serde_json::to_string(&facts).unwrap();
    assert!(!json.contains("secret"), "{json}");
}

#[tokio::test]
async fn the_oldest_key_of_each_consumer_is_seen_beside_its_retention() {
    let mut world = World::new().await;
    world.key("payments", "sqs/1", None, "20 days").await;
    world.key("payments", "sqs/2", None, "1 day").await;
    let keys = ask(&mut world).await.oldest_keys;
    assert_eq!(keys.len(), 1);
    assert!(keys[0].oldest_seconds >= 20.0 * 86_400.0, "{keys:?}");
    assert_eq!(keys[0].kept_seconds, 14.5 * 86_400.0);
}

#[tokio::test]
async fn dead_rows_are_counted() {
    let mut world = World::new().await;
    world
        .run(
            "ALTER TABLE lambda_inbox.inbox SET (autovacuum_enabled = off); \
             INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint) \
             SELECT 'payments', 'sqs', n::text, '' FROM generate_series(1, 1000) AS n; \
             DELETE FROM lambda_inbox.inbox WHERE message_id <> '1'",
        )
        .await;
    // The server gathers statistics when a session ends.
    world.connection = world.database.connect().await.unwrap();
    let mut inbox = ask(&mut world).await.tables[0].clone();
    while inbox.dead_rows == 0 {
        inbox = ask(&mut world).await.tables[0].clone();
    }
    assert_eq!((inbox.rows, inbox.dead_rows), (1, 999));
}
