//! A database of each release opens whole. The dumps are in `tests/formats`.

use crate::support::{MINUTE, World, ask, store_id};
use lambda_inbox::Outcome::{Duplicate, Poison, Processed};
use lambda_inbox::key::KeyStrategy;
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, AssertSqlSafe, Connection, PgConnection};
use lambda_inbox::tables::{Layout, Schema, create_time_ordered, migrate};
use lambda_inbox::{HandlerError, Message, OutboxIds, once, once_json};
use lambda_inbox_store::inspect::{Change, ParkedFilter, change_parked, examine};
use lambda_inbox_store::{LATEST_VERSION, Pruner, Retention};
use lambda_inbox_testkit::postgres::TestDatabase;
use serde_json::{Value, json};
use tokio::time::Instant;

const WITHOUT_PARTITIONS: &str = include_str!("../../formats/2-without-partitions.sql");
const VERSION_10: &str = include_str!("../../formats/10.sql");
const VERSION_18: &str = include_str!("../../formats/18.sql");
const VERSION_23: &str = include_str!("../../formats/23.sql");
const VERSION_24: &str = include_str!("../../formats/24.sql");
const VERSION_25: &str = include_str!("../../formats/25.sql");
const VERSION_26: &str = include_str!("../../formats/26.sql");
const VERSION_27: &str = include_str!("../../formats/27.sql");
const VERSION_28: &str = include_str!("../../formats/28.sql");
const VERSION_32: &str = include_str!("../../formats/32.sql");
const VERSION_35: &str = include_str!("../../formats/35.sql");
const VERSION_40: &str = include_str!("../../formats/40.sql");
const INVOICES: &str = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo";
const TABLES: [&str; 9] = [
    "inbox",
    "inbox_by_time",
    "inbox_failure",
    "outbox",
    "inbox_reader",
    "inbox_parked",
    "outbox_salt",
    "inbox_retention",
    "inbox_call",
];

#[tokio::test]
async fn a_database_of_version_2_opens_whole() {
    opens_whole(include_str!("../../formats/2.sql"), &TABLES[..3]).await;
}

#[tokio::test]
async fn a_database_of_version_2_without_partitions_opens_whole() {
    opens_whole(WITHOUT_PARTITIONS, &TABLES[..3]).await;
}

#[tokio::test]
async fn a_database_of_version_5_opens_whole() {
    opens_whole(include_str!("../../formats/5.sql"), &TABLES[..4]).await;
}

#[tokio::test]
async fn a_database_of_version_10_opens_whole() {
    opens_whole(VERSION_10, &TABLES[..6]).await;
}

#[tokio::test]
async fn a_database_of_version_18_opens_whole() {
    opens_whole(VERSION_18, &TABLES[..7]).await;
}

#[tokio::test]
async fn a_database_of_version_23_opens_whole() {
    opens_whole(VERSION_23, &TABLES[..8]).await;
}

#[tokio::test]
async fn a_database_of_version_24_opens_whole() {
    opens_whole(VERSION_24, &TABLES[..8]).await;
}

#[tokio::test]
async fn a_database_of_version_25_opens_whole() {
    opens_whole(VERSION_25, &TABLES[..8]).await;
}

#[tokio::test]
async fn a_database_of_version_26_opens_whole() {
    opens_whole(VERSION_26, &TABLES).await;
}

#[tokio::test]
async fn a_database_of_version_27_opens_whole() {
    opens_whole(VERSION_27, &TABLES).await;
}

#[tokio::test]
async fn a_database_of_version_28_opens_whole() {
    opens_whole(VERSION_28, &TABLES).await;
}

#[tokio::test]
async fn a_database_of_version_32_opens_whole() {
    opens_whole(VERSION_32, &TABLES).await;
}

#[tokio::test]
async fn a_database_of_version_35_opens_whole() {
    opens_whole(VERSION_35, &TABLES).await;
}

#[tokio::test]
async fn a_database_of_version_40_opens_whole() {
    opens_whole(VERSION_40, &TABLES).await;
}

#[tokio::test]
async fn each_record_that_version_10_has_kept_runs_once() {
    each_record_runs_once(&World::on(restore(VERSION_10).await).await, &[]).await;
}

#[tokio::test]
async fn each_record_that_version_18_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_18).await;
}

#[tokio::test]
async fn each_record_that_version_23_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_23).await;
}

#[tokio::test]
async fn each_record_that_version_24_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_24).await;
}

#[tokio::test]
async fn each_record_that_version_25_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_25).await;
}

#[tokio::test]
async fn each_record_that_version_26_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_26).await;
}

#[tokio::test]
async fn each_record_that_version_27_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_27).await;
}

#[tokio::test]
async fn each_record_that_version_28_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_28).await;
}

#[tokio::test]
async fn each_record_that_version_32_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_32).await;
}

#[tokio::test]
async fn each_record_that_version_35_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_35).await;
}

#[tokio::test]
async fn each_record_that_version_40_has_kept_runs_once_and_in_order() {
    each_record_runs_once_and_in_order(VERSION_40).await;
}

async fn each_record_runs_once_and_in_order(dump: &str) {
    let world = World::on(restore(dump).await).await;
    run(
        &mut world.admin().await,
        "ALTER TABLE effect ADD place serial",
    )
    .await;
    each_record_runs_once(&world, &stored_events()).await;
    let in_order = "SELECT count(*) FROM effect AS bad JOIN effect AS behind \
                    ON behind.message_id = replace(bad.message_id, ':52:', ':53:') \
                    WHERE bad.message_id LIKE '%:52:%' AND behind.place > bad.place";
    assert_eq!(world.count(in_order).await, 3);
}

#[tokio::test]
async fn what_version_18_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_18).await;
}

/// The packages have published with a `traceparent`, which is no part of a lasting id.
#[tokio::test]
async fn what_version_23_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_23).await;
}

#[tokio::test]
async fn what_version_24_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_24).await;
}

#[tokio::test]
async fn what_version_25_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_25).await;
}

#[tokio::test]
async fn what_version_26_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_26).await;
}

#[tokio::test]
async fn what_version_27_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_27).await;
}

#[tokio::test]
async fn what_version_28_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_28).await;
}

#[tokio::test]
async fn what_version_32_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_32).await;
}

#[tokio::test]
async fn what_version_35_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_35).await;
}

#[tokio::test]
async fn what_version_40_has_published_is_sent_in_order_and_keeps_its_ids() {
    published_messages_keep_their_order_and_ids(VERSION_40).await;
}

async fn published_messages_keep_their_order_and_ids(dump: &str) {
    async fn invoice(record: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        publish(tx, Outgoing::text(INVOICES, &record.body).group("shop")).await?;
        Ok(())
    }
    let world = World::on(restore(dump).await).await;
    let mut admin = world.admin().await;
    let group =
        "SELECT id::text FROM lambda_inbox.outbox WHERE group_id = 'shop' ORDER BY published_at";
    let old: Vec<String> = sqlx::query_scalar(group)
        .fetch_all(&mut admin)
        .await
        .unwrap();
    // The records run again, as after a restore.
    run(
        &mut admin,
        "TRUNCATE lambda_inbox.inbox, lambda_inbox.inbox_parked",
    )
    .await;
    let inbox = world.inbox().outbox_ids(OutboxIds::Lasting);
    let service = inbox.build().unwrap().text_handler(invoice);
    for event in stored_events() {
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
    }
    let ids = "SELECT count(DISTINCT coalesce(attributes ->> 'inbox-id', id::text)) FROM lambda_inbox.outbox WHERE body = 'thé'";
    assert_eq!(world.count(ids).await, 3, "one of each language");

    let lock = format!(
        "SELECT lambda_inbox.lock_unsent('{{{}}}', '{{}}', '1 min')",
        old[0]
    );
    let locked: Value = serde_json::from_str(&ask(&mut admin, &lock).await.unwrap()).unwrap();
    for (place, id) in old.iter().enumerate() {
        assert_eq!(locked["groups"][0][place]["id"], *id);
    }
}

#[tokio::test]
async fn the_results_of_version_26_are_replayed_and_its_unknown_calls_are_not_repeated() {
    results_are_replayed_and_unknown_calls_are_not_repeated(VERSION_26).await;
}

#[tokio::test]
async fn the_results_of_version_27_are_replayed_and_its_unknown_calls_are_not_repeated() {
    results_are_replayed_and_unknown_calls_are_not_repeated(VERSION_27).await;
}

#[tokio::test]
async fn the_results_of_version_28_are_replayed_and_its_unknown_calls_are_not_repeated() {
    results_are_replayed_and_unknown_calls_are_not_repeated(VERSION_28).await;
}

#[tokio::test]
async fn the_results_of_version_32_are_replayed_and_its_unknown_calls_are_not_repeated() {
    results_are_replayed_and_unknown_calls_are_not_repeated(VERSION_32).await;
}

#[tokio::test]
async fn the_results_of_version_35_are_replayed_and_its_unknown_calls_are_not_repeated() {
    results_are_replayed_and_unknown_calls_are_not_repeated(VERSION_35).await;
}

#[tokio::test]
async fn the_results_of_version_40_are_replayed_and_its_unknown_calls_are_not_repeated() {
    results_are_replayed_and_unknown_calls_are_not_repeated(VERSION_40).await;
}

async fn results_are_replayed_and_unknown_calls_are_not_repeated(dump: &str) {
    async fn replay(order: &Message<Value>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let id = order.body["id"].as_str().unwrap();
        let result = once(tx, "charge", &json!({ "id": order.body["id"] }), async {
            Ok("repeated".into())
        })
        .id(id)
        .await?;
        if order.body["result"] != result {
            return Err(format!("the result is {result:?}").into());
        }
        Ok(())
    }
    let world = World::on(restore(dump).await).await;
    let service = world.inbox().build().unwrap().handler(replay);
    // There is one event for each language, and the outcome of its last call is unknown.
    let events: Vec<Value> =
        serde_json::from_str(include_str!("../../formats/calls.json")).unwrap();
    for outcome in [Duplicate, Processed] {
        for event in &events {
            world
                .deliver(&service, MINUTE, event.clone())
                .await
                .unwrap();
            assert_eq!(world.outcomes(), [outcome, outcome, outcome, Poison]);
        }
        // Without their keys, the messages reach the handler.
        run(&mut world.admin().await, "TRUNCATE lambda_inbox.inbox").await;
    }
    let unknown =
        "SELECT count(*) FROM lambda_inbox.unknown_calls() WHERE started_at < '2025-01-01'";
    assert_eq!(world.count(unknown).await, 3);
}

#[tokio::test]
async fn the_long_results_of_version_27_are_replayed() {
    long_results_are_replayed(VERSION_27).await;
}

#[tokio::test]
async fn the_long_results_of_version_28_are_replayed() {
    long_results_are_replayed(VERSION_28).await;
}

#[tokio::test]
async fn the_long_results_of_version_32_are_replayed() {
    long_results_are_replayed(VERSION_32).await;
}

#[tokio::test]
async fn the_long_results_of_version_35_are_replayed() {
    long_results_are_replayed(VERSION_35).await;
}

#[tokio::test]
async fn the_long_results_of_version_40_are_replayed() {
    long_results_are_replayed(VERSION_40).await;
}

async fn long_results_are_replayed(dump: &str) {
    async fn replay(order: &Message<Value>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let id = order.body["id"].as_str().unwrap();
        let times = usize::try_from(order.body["times"].as_u64().unwrap()).unwrap();
        let part = &order.body["result"];
        if order.body["json"] == true {
            let list: Vec<Value> =
                once_json(tx, "report", &json!({ "id": order.body["id"] }), async {
                    Ok(vec![])
                })
                .id(id)
                .await?;
            assert_eq!(list, vec![part.clone(); times]);
        } else {
            let text = once(tx, "report", &json!({ "id": order.body["id"] }), async {
                Ok("repeated".into())
            })
            .id(id)
            .await?;
            assert_eq!(text, part.as_str().unwrap().repeat(times));
        }
        Ok(())
    }
    let world = World::on(restore(dump).await).await;
    // Without their keys, the messages reach the handler.
    run(&mut world.admin().await, "TRUNCATE lambda_inbox.inbox").await;
    let service = world.inbox().build().unwrap().handler(replay);
    // There is one event for each language.
    let events: Vec<Value> =
        serde_json::from_str(include_str!("../../formats/results.json")).unwrap();
    for event in events {
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
        assert_eq!(world.outcomes(), [Processed, Processed]);
    }
}

/// Of each event, the release has processed the first record and stored the other two.
fn stored_events() -> Vec<Value> {
    serde_json::from_str(include_str!("../../formats/stored.json")).unwrap()
}

async fn each_record_runs_once(world: &World, stored_events: &[Value]) {
    let stored = 2 * i64::try_from(stored_events.len()).unwrap();
    let service = world
        .inbox()
        .build()
        .unwrap()
        .text_handler(store_id::<String>);
    let deliver = async |events: &[Value]| {
        for event in events {
            let answer = world.deliver(&service, MINUTE, event.clone()).await;
            assert_eq!(answer, Ok(vec![]));
        }
        world.effects().await
    };
    let sources: Vec<Value> =
        serde_json::from_str(include_str!("../../formats/sources.json")).unwrap();
    let names = "activemq:orders dynamodb:orders kafka:node kafka:orders kafka:python kinesis:orders rabbitmq:orders";
    // A record whose invocation has died runs alone.
    let wake = Vec::from_iter(
        names
            .split(' ')
            .flat_map(|it| vec![json!({"lambdaInbox": "parked", "source": it}); 2]),
    );

    assert_eq!(
        deliver(&wake).await,
        stored + 2,
        "the stored, due and running records"
    );
    assert_eq!(deliver(&sources).await, stored + 3, "also the failing one");
    let (mut admin, schema) = (world.admin().await, Schema::default());
    let all = ParkedFilter::default();
    let retried = change_parked(&mut admin, &schema, Change::Retry, all, None, MINUTE).await;
    assert_eq!(retried.unwrap().count, 7);
    assert_eq!(deliver(&wake).await, stored + 10, "also the parked ones");
    assert_eq!(deliver(&sources).await, stored + 10);
    assert_eq!(deliver(stored_events).await, stored + 10);
    let left = "SELECT count(*) FROM lambda_inbox.inbox_parked";
    assert_eq!(world.count(left).await, 0);
}

#[tokio::test]
async fn a_reader_that_version_10_has_noted_is_named_to_the_next() {
    let world = World::on(restore(VERSION_10).await).await;
    let recently = "UPDATE lambda_inbox.inbox_reader SET last_seen = now()";
    run(&mut world.admin().await, recently).await;
    let warned = "SELECT count(*) WHERE lambda_inbox.note_reader('payments', 'receipts', 'copies') LIKE '%till reads arn:%'";
    assert_eq!(world.count(warned).await, 1);
}

#[tokio::test]
async fn a_prune_of_all_consumers_keeps_the_retention_that_version_23_has_declared() {
    let world = World::on(restore(VERSION_23).await).await;
    let mut admin = world.admin().await;
    // The dump declares 28 days, and the default is 14.
    let age = "UPDATE lambda_inbox.inbox SET processed_at = now() - interval '20 days' WHERE message_id = 'from-sql'";
    assert_eq!(run(&mut admin, age).await, 1);
    let pruner = Pruner::builder(Schema::default(), Retention::default());
    let deadline = Instant::now() + MINUTE;
    pruner
        .build()
        .unwrap()
        .run(&mut admin, deadline)
        .await
        .unwrap();
    assert_eq!(world.keys().await, 1);
}

#[tokio::test]
async fn a_session_keeps_its_rights_and_statements_if_its_table_gets_partitions() {
    let database = restore(WITHOUT_PARTITIONS).await;
    let role = database.create_role(&[]).await.unwrap();
    let mut admin = database.connect().await.unwrap();
    let grants = format!(
        "GRANT USAGE ON SCHEMA lambda_inbox TO PUBLIC; GRANT SELECT ON lambda_inbox.inbox_by_time TO PUBLIC; \
         GRANT UPDATE (processed_at) ON lambda_inbox.inbox_by_time TO \"{}\"",
        role.get_username()
    );
    run(&mut admin, &grants).await;
    let mut session = PgConnection::connect_with(&role).await.unwrap();
    for _ in 0..2 {
        let keys = sqlx::query("SELECT FROM lambda_inbox.inbox_by_time FOR UPDATE");
        assert_eq!(keys.fetch_all(&mut session).await.unwrap().len(), 3);
        migrate(&mut admin, &Schema::default()).await.unwrap();
    }
}

async fn opens_whole(dump: &str, tables: &[&str]) {
    let database = restore(dump).await;
    let mut admin = database.connect().await.unwrap();
    for table in tables {
        let copy = format!("CREATE TEMP TABLE old_{table} AS TABLE lambda_inbox.{table}");
        assert_ne!(run(&mut admin, &copy).await, 0, "{table}");
    }
    // This migrates.
    let world = World::on(database).await;
    let schema = Schema::default();
    create_time_ordered(&mut admin, &schema).await.unwrap();
    for table in tables {
        let lost = format!(
            "SELECT FROM old_{table} AS o WHERE NOT EXISTS (SELECT FROM lambda_inbox.{table} AS n WHERE to_jsonb(n) @> to_jsonb(o))"
        );
        assert_eq!(run(&mut admin, &lost).await, 0, "{table}");
    }
    has_the_latest_shape(&world).await;
    knows_its_duplicates(&world).await;

    let pruner = Pruner::builder(schema, Retention::default())
        .build()
        .unwrap();
    pruner
        .run(&mut admin, Instant::now() + MINUTE)
        .await
        .unwrap();
    assert_eq!(world.keys().await, 2, "the keys of the dump are years old");
}

async fn has_the_latest_shape(world: &World) {
    let (schema, retention) = (Schema::default(), Retention::default());
    let mut admin = world.admin().await;
    let facts = examine(&mut admin, &schema, &[], &retention, MINUTE)
        .await
        .unwrap();
    assert_eq!(facts.schema_version, Some(LATEST_VERSION));
    // No migration builds the primary key again.
    for it in facts.differences {
        assert_eq!(it.missing, ["PRIMARY KEY (message_id, source, consumer)"]);
        assert_eq!(
            it.unexpected,
            ["PRIMARY KEY (consumer, source, message_id)"]
        );
    }
    // In partitions too.
    let checks = "SELECT count(*) FROM pg_constraint WHERE connamespace = 'lambda_inbox'::regnamespace AND contype = 'c' \
                  AND conrelid <> 'lambda_inbox.outbox_salt'::regclass";
    assert_eq!(world.count(checks).await, 0);
    let unguarded = "SELECT count(*) FROM pg_partition_tree('lambda_inbox.inbox_by_time') \
                     WHERE NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = relid AND tgenabled = 'A')";
    assert_eq!(world.count(unguarded).await, 0);
}

/// The release has booked the first three messages of the event. The last one failed.
async fn knows_its_duplicates(world: &World) {
    for inbox in [
        world.inbox(),
        world.inbox().key(KeyStrategy::attribute("payment-id")),
        world.inbox().layout(Layout::TimeOrdered),
    ] {
        let service = inbox.build().unwrap().text_handler(store_id::<String>);
        let event = serde_json::from_str(include_str!("../../formats/event.json")).unwrap();
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
        assert_eq!(
            world.outcomes(),
            [Duplicate, Duplicate, Duplicate, Processed]
        );
    }
    assert_eq!(world.effects().await, 3);
    let new = "BEGIN; SELECT WHERE lambda_inbox.claim('payments', 'p-1', 'payment-id'); ROLLBACK";
    assert_eq!(run(&mut world.admin().await, new).await, 0);
}

async fn restore(dump: &str) -> TestDatabase {
    let database = TestDatabase::create().await.unwrap();
    // On a connection of its own, because a dump changes the settings of its session.
    run(&mut database.connect().await.unwrap(), dump).await;
    database
}

/// Returns the number of rows.
async fn run(connection: &mut PgConnection, sql: &str) -> u64 {
    let done = sqlx::raw_sql(AssertSqlSafe(sql)).execute(connection).await;
    done.unwrap().rows_affected()
}
