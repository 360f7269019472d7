//! The stories of `tests/conformance/parking`, with each kind of handler.

use super::parking::{BOOKING, booked, items, sql, world};
use crate::support::{MINUTE, World};
use lambda_inbox::sqlx;
use lambda_inbox_testkit::source::{Item, Source};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;

const FAULTS: &str = "ALTER TABLE broken ADD code text; \
    CREATE OR REPLACE FUNCTION check_it() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
      IF NEW.name ~ (SELECT name FROM broken) THEN RAISE 'it is broken' USING ERRCODE = (SELECT code FROM broken); END IF; \
      RETURN NEW; END $$";

const EMPTY: &str = "DELETE FROM booked; DELETE FROM broken; \
    DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox_parked";

/// The tables, in the form of `expected`.
async fn found(world: &World, expected: &Value) -> Value {
    let query = "SELECT status, array_agg(name ORDER BY name) FROM lambda_inbox.inbox_parked, \
        substring(encode(decode(convert_from(record, 'UTF8')::json ->> 'data', 'base64'), 'escape'), '[a-z][0-9]!?') AS name GROUP BY 1";
    let rows: Vec<(String, Vec<String>)> = sqlx::query_as(query)
        .fetch_all(&mut *world.shared().await)
        .await
        .unwrap();
    let mut found = json!({"booked": booked(world).await});
    for (status, names) in rows {
        found[&status] = match expected[&status].is_number() {
            true => json!(names.len()),
            false => json!(names.join(" ")),
        };
    }
    found
}

async fn tell(story: &Value, kind: usize, world: &World) {
    let number = |of: &Value, default| of.as_u64().unwrap_or(default);
    let inbox = world.inbox().overtake(story["overtake"] == true);
    let service =
        BOOKING[kind](inbox.park_after(Duration::from_secs(number(&story["park_after_s"], 300))));
    let source = match story["source"] == "activemq" {
        true => Source::ActiveMq,
        false => Source::Kinesis,
    };
    let mut sent = HashMap::new();
    let mut item = |name: &str| {
        let mut item =
            Item::new(sent.len() as u64, items(name).remove(0).body.unwrap()).key(&name[..1]);
        item.sent_at -= Duration::from_secs(3600 * number(&story["hours_old"], 0));
        sent.entry(name.to_owned()).or_insert(item).clone()
    };
    for step in story["steps"].as_array().unwrap() {
        let place = format!("{}: {step}", story["name"]);
        if let Some(names) = step["deliver"].as_str() {
            let event = source.event(&names.split(' ').map(&mut item).collect::<Vec<_>>());
            let from = step["from"].as_str().unwrap_or("orders");
            let event: Value = event.to_string().replace("orders", from).parse().unwrap();
            for _ in 0..number(&step["fails"], 0) {
                let answer = world.deliver(&service, MINUTE, event.clone()).await;
                assert!(answer.is_err(), "{place}");
            }
            if step["succeeds"] != false {
                let answer = world.deliver(&service, MINUTE, event).await;
                assert_eq!(answer, Ok(vec![]), "{place}");
            }
        } else if let Some(source) = step.get("wake") {
            let event = json!({"lambdaInbox": "parked", "source": source});
            let answer = world.deliver(&service, MINUTE, event).await;
            match step["refused"].as_str() {
                Some(words) => assert!(answer.unwrap_err().contains(words), "{place}"),
                None => assert_eq!(answer, Ok(vec![]), "{place}"),
            }
        } else if let Some(pattern) = step["break"].as_str() {
            let code = step["sqlstate"].as_str().unwrap_or("P0001");
            sql(
                world,
                &format!("DELETE FROM broken; INSERT INTO broken VALUES ('{pattern}', '{code}')"),
            )
            .await;
        } else if step["mend"] == true {
            sql(world, "DELETE FROM broken").await;
        } else if let Some(seconds) = step["seconds_pass"].as_u64() {
            let back = |column| format!("{column} = {column} - interval '{seconds} s'");
            let rows = [
                "first_failed_at",
                "last_failed_at",
                "last_commit",
                "waited_until",
            ]
            .map(back)
            .join(", ");
            let keys = back("processed_at");
            sql(world, &format!("UPDATE lambda_inbox.inbox_parked SET {rows}; UPDATE lambda_inbox.inbox SET {keys}")).await;
        } else if step["retry"] == true {
            sql(
                world,
                "UPDATE lambda_inbox.inbox_parked SET status = 'due' WHERE status = 'parked'",
            )
            .await;
        } else {
            assert_eq!(
                found(world, &step["expect"]).await,
                step["expect"],
                "{place}"
            );
        }
    }
}

async fn tell_all(kind: usize) {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../tests/conformance/parking/stories.json"
    );
    let stories: Vec<Value> = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let world = world().await;
    sql(&world, FAULTS).await;
    for story in stories {
        sql(&world, EMPTY).await;
        tell(&story, kind, &world).await;
    }
}

#[tokio::test]
async fn a_handler_follows_each_story() {
    tell_all(0).await;
}

#[tokio::test]
async fn a_handler_with_one_flush_follows_each_story() {
    tell_all(1).await;
}

#[tokio::test]
async fn a_bulk_handler_follows_each_story() {
    tell_all(2).await;
}

#[tokio::test]
async fn a_statement_follows_each_story() {
    tell_all(3).await;
}

#[tokio::test]
async fn the_records_of_one_source_are_found_without_reading_those_of_another() {
    let world = world().await;
    let rows = "INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, group_id, reason, failures, record) \
        SELECT gen_random_uuid(), 'payments', 'stored', 'kafka:' || (n > 20000), nullif(n % 2 * n, 0), '', 0, '' \
        FROM generate_series(1, 20002) AS n; ANALYZE lambda_inbox.inbox_parked";
    sql(&world, rows).await;
    let mut connection = world.database.connect().await.unwrap();
    sqlx::raw_sql("BEGIN")
        .execute(&mut connection)
        .await
        .unwrap();
    for (query, allowed) in [
        (
            "SELECT count(*) FROM lambda_inbox.waiting_sources('payments')",
            2..3,
        ),
        (
            "SELECT count(*) FROM lambda_inbox.take_from('kafka:true', 'payments', 60, false, 0, true)",
            2..3,
        ),
        (
            "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'inbox_parked'",
            2..100,
        ),
    ] {
        let count: i64 = sqlx::query_scalar(query)
            .fetch_one(&mut connection)
            .await
            .unwrap();
        assert!(allowed.contains(&count), "{query}: {count}");
    }
}
