//! Only a record that has failed by itself is parked, and records that run again keep their order.

use super::due_records::with_due;
use super::parking::{BOOKING, booked, items, rows, sql, statuses, world};
use crate::support::MINUTE;
use crate::support::clock::{OnAStillClock, take};
use lambda_inbox::key::KeyStrategy;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BulkError, HandlerError, Message};
use lambda_inbox_testkit::consumer::InProcess;
use lambda_inbox_testkit::source::{Item, Mapping, Source};
use serde_json::json;
use std::time::Duration;

#[tokio::test]
async fn records_run_again_in_their_order_although_several_invocations_look_for_them() {
    let names: Vec<String> = (0..230).map(|n| format!("a{n}")).collect();
    let world = with_due(&names.join(" ")).await;
    let services = BOOKING.map(|serve| serve(world.inbox()));
    let wake = |service| crate::support::invoke(service, MINUTE, json!({"lambdaInbox": "parked"}));
    for answer in futures_util::future::join_all(services.iter().map(wake)).await {
        assert_eq!(answer, Ok(vec![]));
    }
    assert_eq!(booked(&world).await, names.join(" "));
}

#[tokio::test]
async fn records_stay_due_if_the_invocation_that_has_taken_them_dies() {
    let world = world().await;
    let wrong = BOOKING[0](world.inbox().key(KeyStrategy::json_pointer("/absent")));
    world
        .deliver(&wrong, MINUTE, Source::Kafka.event(&items("a1 a2 a3 a4")))
        .await
        .unwrap();
    // The reservation has expired, and nobody has released it.
    let die = "SELECT lambda_inbox.take_records('payments', -1, false, 300, true)";
    sql(
        &world,
        &format!("UPDATE lambda_inbox.inbox_parked SET status = 'due'; {die}"),
    )
    .await;
    let service = BOOKING[0](world.inbox());
    let wake = json!({"lambdaInbox": "parked"});
    assert_eq!(world.deliver(&service, MINUTE, wake).await, Ok(vec![]));
    assert_eq!(booked(&world).await, "a1 a2 a3 a4");
}

#[tokio::test]
async fn a_wrong_clock_reserves_no_record_for_longer_than_a_function_can_run() {
    books_a_due_record(48 * 60 * MINUTE, "< now() + interval '31 minutes'").await;
}

#[tokio::test]
async fn a_function_of_90_minutes_keeps_its_records_to_its_end() {
    let clock_behind = MINUTE / 2;
    books_a_due_record(
        90 * MINUTE + clock_behind,
        "> now() + interval '89 minutes'",
    )
    .await;
}

async fn books_a_due_record(time: Duration, reserved: &str) {
    let world = with_due("a1").await;
    let check =
        format!("ALTER TABLE lambda_inbox.inbox_parked ADD CHECK (running_until {reserved})");
    sql(&world, &check).await;
    let (service, wake) = (BOOKING[0](world.inbox()), json!({"lambdaInbox": "parked"}));
    let answer = crate::support::invoke(&service, time, wake).await;
    assert_eq!(answer, Ok(vec![]));
    assert_eq!(booked(&world).await, "a1");
}

/// It refuses any set with the number 0, and is so slow about it that the time ends before that record is found.
async fn slow_to_refuse(
    all: &[Message<u64>],
    connection: &mut PgConnection,
) -> Result<(), BulkError> {
    if all.iter().any(|it| it.body == 0) {
        take(Duration::from_millis(if all.len() > 1 { 700 } else { 0 })).await;
        return Err(BulkError::Whole(HandlerError::permanent("no zero")));
    }
    let names: Vec<String> = all.iter().map(|it| it.body.to_string()).collect();
    let insert = sqlx::query("INSERT INTO booked (name) SELECT unnest($1::text[])");
    insert.bind(names).execute(connection).await?;
    Ok(())
}

#[tokio::test]
async fn no_record_is_parked_for_the_failure_of_its_set() {
    let world = world().await;
    let service = world
        .inbox()
        .park_after(Duration::ZERO)
        .build()
        .unwrap()
        .bulk_handler(slow_to_refuse);
    let batch: Vec<_> = (0..64).map(|n| Item::new(n, n.to_string())).collect();
    let mut mapping = Mapping::new(Source::Kinesis);
    (mapping.retries, mapping.timeout) = (Some(20), Duration::from_secs(3));
    let delivered = mapping
        .deliver(&batch, &mut OnAStillClock(InProcess::new(service)))
        .await;
    assert!(
        delivered.invocations > 1 && delivered.given_up.is_empty(),
        "{delivered:?}"
    );
    assert_eq!(world.count("SELECT count(*) FROM booked").await, 63);
    assert_eq!(rows(&world).await.len(), 1);
}

#[tokio::test]
async fn the_duplicates_of_one_long_group_take_no_set_each() {
    let world = world().await;
    let proxy = world.proxy().await;
    let names: Vec<String> = (0..40).map(|n| format!("a{n}")).collect();
    let (service, event) = (
        BOOKING[2](world.inbox_behind(&proxy)),
        Source::Kafka.event(&items(&names.join(" "))),
    );
    world
        .deliver(&service, MINUTE, event.clone())
        .await
        .unwrap();
    proxy.reset_round_trips();
    world.deliver(&service, MINUTE, event).await.unwrap();
    assert_eq!(
        (proxy.round_trips(), booked(&world).await),
        (2, names.join(" "))
    );
}

#[tokio::test]
async fn a_parked_message_hides_no_other_with_the_same_id_and_body() {
    let world = world().await;
    let service = BOOKING[0](world.inbox().key(KeyStrategy::attribute("order")));
    for order in [Some("1"), Some("2"), None, None] {
        let mut item = Item::new(0, "no JSON");
        item.headers
            .extend(order.map(|it| ("order".into(), it.into())));
        world
            .deliver(&service, MINUTE, Source::RabbitMq.event(&[item]))
            .await
            .unwrap();
    }
    assert_eq!(rows(&world).await.len(), 4);
}

#[tokio::test]
async fn a_connection_on_which_the_table_could_not_be_read_is_not_kept() {
    let world = world().await;
    let proxy = world.proxy().await;
    let (service, event) = (
        BOOKING[0](world.inbox_behind(&proxy)),
        Source::Kafka.event(&items("a1")),
    );
    sql(&world, "DROP TABLE lambda_inbox.inbox_parked").await;
    for connections in 1..=2 {
        world
            .deliver(&service, MINUTE, event.clone())
            .await
            .unwrap_err();
        assert_eq!(proxy.connections(), connections);
    }
}

/// Row security refuses one row with the error of a missing grant.
#[tokio::test]
async fn a_row_that_a_statement_may_not_write_is_stored_and_is_no_outage() {
    let world = world().await;
    let role = format!("{}_writer", world.database.name());
    let secured = format!(
        "CREATE ROLE {role}; GRANT pg_read_all_data, pg_write_all_data TO {role}; ALTER TABLE booked ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY only_some ON booked USING (name <> 'b1')"
    );
    sql(&world, &secured).await;
    let inbox = world.inbox_on(world.database.options().options([("role", &role)]));
    let mut consumer = InProcess::new(BOOKING[3](inbox));
    let delivered = Mapping::new(Source::ActiveMq)
        .deliver(&items("a1 b1 c1"), &mut consumer)
        .await;
    assert_eq!(
        (delivered.given_up, booked(&world).await),
        (vec![], "a1 c1".into())
    );
    assert_eq!(statuses(&world).await, [("stored".into(), 3)]);
}
