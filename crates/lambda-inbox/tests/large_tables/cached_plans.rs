//! A session that has first looked up keys in a tiny table still reads only a few rows after the table has grown.

use crate::claims::{RUNS, deliver};
use crate::handler_kinds::KINDS;
use crate::tables::Tables;
use lambda_inbox::Inbox;
use lambda_inbox::tables::Layout;
use lambda_inbox_testkit::event::Record;
use sqlx::{AssertSqlSafe, PgConnection};
use std::time::SystemTime;

/// The number of keys that are added.
const GROWTH: i64 = 20_000;

const OLD_PRIMARY_KEY: &str =
    "ALTER TABLE inbox DROP CONSTRAINT inbox_pkey, ADD PRIMARY KEY (consumer, source, message_id)";

fn add_keys_sql(table: &str, count: i64) -> String {
    format!(
        "INSERT INTO lambda_inbox.{table} (consumer, source, message_id, sent_at, fingerprint) \
         SELECT 'payments', 'sqs', gen_random_uuid(), now(), decode('00', 'hex') FROM generate_series(1, {count})"
    )
}

async fn run(connection: &mut PgConnection, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql))
        .execute(connection)
        .await
        .unwrap();
}

#[tokio::test]
async fn the_sql_functions_keep_to_the_primary_key() {
    let look_ups = r#"SELECT lambda_inbox.has_committed('payments', id), lambda_inbox.look_up('payments', id, 'sqs', '\x00'),
           lambda_inbox.look_up_set('payments', jsonb_build_array(jsonb_build_array(id, 'sqs', '00')))
         FROM unnest(ARRAY['stored', 'unknown']) AS id, generate_series(1, 8)"#;
    let store = "SELECT lambda_inbox.claim('payments', 'stored')";
    let rows_read = "SELECT sum(pg_stat_get_xact_tuples_returned(oid))::int8 FROM pg_class WHERE relname LIKE 'inbox%'";
    let tables = Tables::new().await;
    for primary_key in ["", OLD_PRIMARY_KEY] {
        tables.run(primary_key).await;
        for keys in [0, 40] {
            tables
                .run(&format!(
                    "TRUNCATE inbox; {}; ANALYZE inbox",
                    add_keys_sql("inbox", keys)
                ))
                .await;
            let mut warm = tables.database.connect().await.unwrap();
            for sql in ["BEGIN", store, "COMMIT", look_ups] {
                run(&mut warm, sql).await;
            }
            // Store the key again after the others, because a scan would stop at the first match.
            tables.run(&format!("{}; UPDATE inbox SET processed_at = clock_timestamp() WHERE message_id = 'stored'", add_keys_sql("inbox", GROWTH))).await;
            run(&mut warm, &format!("BEGIN; {look_ups}")).await;
            let rows: i64 = sqlx::query_scalar(rows_read)
                .fetch_one(&mut warm)
                .await
                .unwrap();
            assert!(
                (1..GROWTH).contains(&rows),
                "{rows} rows, from {keys} keys {primary_key}"
            );
        }
    }
}

#[tokio::test]
async fn each_kind_of_handler_keeps_to_the_primary_key() {
    for (layout, table, primary_key) in [
        (Layout::Keyed, "inbox", ""),
        (Layout::Keyed, "inbox", OLD_PRIMARY_KEY),
        (Layout::TimeOrdered, "inbox_by_time", ""),
    ] {
        let mut tables = Tables::new().await;
        tables
            .run(&format!(
                "{primary_key}; {}; ANALYZE {table}",
                add_keys_sql(table, 40)
            ))
            .await;
        let options = tables.database.options();
        let what = format!("{layout:?} {primary_key}");
        // Adding a key reads up to six index pages.
        tables
            .measure(&what, &[(table, 6 * GROWTH)], async |connection| {
                let services = KINDS.map(|(_, serve)| {
                    serve(
                        Inbox::builder("payments", options.clone())
                            .layout(layout)
                            .connections(1),
                    )
                });
                for added_keys in [0, GROWTH] {
                    run(connection, &add_keys_sql(table, added_keys)).await;
                    for (kind, service) in services.iter().enumerate() {
                        let record = |n| {
                            Record::new("{}")
                                .message_id(format!("{added_keys}-{kind}-{n}"))
                                .sent_at(SystemTime::now())
                                .to_value()
                        };
                        let records = Vec::from_iter((0..=RUNS).map(record));
                        // Each batch has a duplicate and a new message.
                        for batch in records.windows(2) {
                            deliver(service, batch).await;
                        }
                    }
                }
            })
            .await;
        assert!(tables.too_much.is_empty(), "{:#?}", tables.too_much);
    }
}

/// Postgres prefers a generic plan for sets of a thousand or more.
#[tokio::test]
async fn large_sets_keep_to_the_primary_key_after_an_empty_table_was_analyzed() {
    let sent_at = SystemTime::now();
    let set = |name: &str, size: usize| {
        let record = |n| {
            Record::new("{}")
                .message_id(format!("{name}-{n}"))
                .sent_at(sent_at)
                .to_value()
        };
        Vec::from_iter((0..size).map(record))
    };
    for (layout, table) in [
        (Layout::Keyed, "inbox"),
        (Layout::TimeOrdered, "inbox_by_time"),
    ] {
        let mut tables = Tables::new().await;
        for (kind, serve) in &KINDS[1..] {
            let service = serve(
                Inbox::builder("payments", tables.database.options())
                    .layout(layout)
                    .connections(1),
            );
            tables
                .measure(kind, &[(table, 10 * GROWTH)], async move |connection| {
                    // After the first duplicate, the sets are claimed with ON CONFLICT.
                    for number in [0, 0, 1, 2, 3, 4, 5] {
                        deliver(&service, &set(&format!("{kind}-{number}"), 1_500)).await;
                    }
                    run(
                        connection,
                        &format!("TRUNCATE lambda_inbox.{table}; ANALYZE lambda_inbox.{table}"),
                    )
                    .await;
                    deliver(&service, &set("later", 2)).await;
                    run(connection, &add_keys_sql(table, GROWTH / 4)).await;
                    deliver(&service, &set("later", 100)).await;
                })
                .await;
        }
        assert!(tables.too_much.is_empty(), "{:#?}", tables.too_much);
    }
}
