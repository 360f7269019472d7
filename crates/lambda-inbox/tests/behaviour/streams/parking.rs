//! What a failure does on sources that take no single record back: its group waits, until it is parked.

use crate::support::clock::{OnAStillClock, hang};
use crate::support::handler_kinds::KINDS;
use crate::support::{Answer, MINUTE, World};
use lambda_inbox::key::KeyStrategy;
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox::{BulkError, HandlerError, InboxBuilder, InboxService, Message, Outcome};
use lambda_inbox_store::Schema;
use lambda_inbox_store::inspect::{Change, ParkedFilter, ParkedRecord, change_parked, parked};
use lambda_inbox_testkit::consumer::InProcess;
use lambda_inbox_testkit::source::{Item, Mapping, Source};
use serde_json::{Value, json};
use std::time::Duration;

/// An effect fails if its name is in the table `broken`.
pub(crate) async fn world() -> World {
    let world = World::new().await;
    let tables = "CREATE TABLE broken (name text); CREATE TABLE booked (place serial, name text); \
        CREATE FUNCTION check_it() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
          IF NEW.name IN (TABLE broken) THEN RAISE 'out of stock'; END IF; RETURN NEW; END $$; \
        CREATE TRIGGER check_it BEFORE INSERT ON booked FOR EACH ROW EXECUTE FUNCTION check_it()";
    sql(&world, tables).await;
    world
}

pub(crate) async fn clear(world: &World) {
    world.clear().await;
    sql(world, "DELETE FROM broken; DELETE FROM booked").await;
}

pub(crate) async fn sql(world: &World, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql))
        .execute(&mut *world.shared().await)
        .await
        .unwrap();
}

#[derive(serde::Deserialize)]
struct Order {
    name: String,
}

async fn book(order: &Message<Order>, connection: &mut PgConnection) -> Result<(), HandlerError> {
    if order.body.name.ends_with("hangs") {
        hang::<()>().await;
    }
    if std::env::var("DIES_AT").is_ok_and(|names| names.split(' ').any(|it| it == order.body.name))
    {
        std::process::abort();
    }
    let insert = sqlx::query("INSERT INTO booked (name) VALUES ($1)");
    insert.bind(&order.body.name).execute(connection).await?;
    Ok(())
}

/// Last to first, so that only the inbox keeps the order.
async fn book_all(
    orders: &[Message<Order>],
    connection: &mut PgConnection,
) -> Result<(), BulkError> {
    for order in orders.iter().rev() {
        book(order, connection).await.map_err(BulkError::Whole)?;
    }
    Ok(())
}

pub(crate) const BOOKING: [fn(InboxBuilder) -> InboxService; 4] = [
    |inbox| inbox.build().unwrap().handler(book),
    |inbox| {
        inbox
            .one_flush(true)
            .connections(2)
            .build()
            .unwrap()
            .handler(book)
    },
    |inbox| inbox.build().unwrap().bulk_handler(book_all),
    |inbox| {
        let sql =
            "INSERT INTO booked (name) SELECT body ->> 'name' FROM fresh ORDER BY position DESC";
        inbox.build().unwrap().statement(sql).unwrap()
    },
];

/// The first letter of a name is its group. A name with a `!` is no JSON. One that ends in `hangs` needs a still clock.
pub(crate) fn items(names: &str) -> Vec<Item> {
    let item = |(offset, name): (u64, &str)| {
        let body = match name.contains('!') {
            true => name.to_owned(),
            false => json!({"name": name}).to_string(),
        };
        Item::new(offset, body).key(&name[..1])
    };
    (0..).zip(names.split(' ')).map(item).collect()
}

/// By group, and within each in the order of booking.
pub(crate) async fn booked(world: &World) -> String {
    let sql =
        "SELECT coalesce(string_agg(name, ' ' ORDER BY left(name, 1), place), '') FROM booked";
    sqlx::query_scalar(sql)
        .fetch_one(&mut *world.shared().await)
        .await
        .unwrap()
}

pub(crate) async fn rows(world: &World) -> Vec<ParkedRecord> {
    let mut admin = world.shared().await;
    parked(
        &mut admin,
        &Schema::default(),
        ParkedFilter::default(),
        1000,
        true,
        MINUTE,
    )
    .await
    .unwrap()
}

pub(crate) async fn statuses(world: &World) -> Vec<(String, u32)> {
    rows(world)
        .await
        .into_iter()
        .map(|it| (it.status, it.failures))
        .collect()
}

pub(crate) async fn run_again(world: &World, service: &InboxService) -> Answer {
    let mut admin = world.shared().await;
    change_parked(
        &mut admin,
        &Schema::default(),
        Change::Retry,
        ParkedFilter::default(),
        None,
        MINUTE,
    )
    .await
    .unwrap();
    drop(admin);
    world
        .deliver(service, MINUTE, json!({"lambdaInbox": "parked"}))
        .await
}

#[tokio::test]
async fn a_failure_stops_its_group_and_the_invocation_until_it_succeeds() {
    let world = world().await;
    for serve in BOOKING {
        clear(&world).await;
        let (service, event) = (
            serve(world.inbox()),
            Source::Kafka.event(&items("a1 a2 b1 a3 b2 c1")),
        );
        sql(&world, "INSERT INTO broken VALUES ('a2')").await;
        for failures in 1..=4 {
            let error = world
                .deliver(&service, MINUTE, event.clone())
                .await
                .unwrap_err();
            assert!(
                error.contains("2 record(s) are not done") && error.contains("the first is 0:1:"),
                "{error}"
            );
            assert_eq!(booked(&world).await, "a1 b1 b2 c1");
            assert_eq!(statuses(&world).await, [("failing".into(), failures)]);
        }
        sql(&world, "DELETE FROM broken").await;
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
        assert_eq!(booked(&world).await, "a1 a2 a3 b1 b2 c1");
        assert_eq!(statuses(&world).await, []);
    }
}

#[tokio::test]
async fn a_record_that_goes_on_failing_is_parked_and_never_overtakes_by_itself() {
    let world = world().await;
    for serve in BOOKING {
        clear(&world).await;
        let (service, event) = (
            serve(world.inbox()),
            Source::Kinesis.event(&items("a1 a2 a3 b1")),
        );
        sql(&world, "INSERT INTO broken VALUES ('a2')").await;
        world
            .deliver(&service, MINUTE, event.clone())
            .await
            .unwrap_err();
        sql(
            &world,
            "UPDATE lambda_inbox.inbox_parked SET first_failed_at = now() - interval '301 s'",
        )
        .await;
        world
            .deliver(&service, MINUTE, event.clone())
            .await
            .unwrap_err();
        assert_eq!(
            world.deliver(&service, MINUTE, event.clone()).await,
            Ok(vec![])
        );
        assert_eq!(statuses(&world).await, [("parked".into(), 3)]);

        // The response was lost, and the record would succeed now.
        sql(&world, "DELETE FROM broken").await;
        assert_eq!(
            world.deliver(&service, MINUTE, event.clone()).await,
            Ok(vec![])
        );
        assert_eq!(booked(&world).await, "a1 a3 b1");

        assert_eq!(run_again(&world, &service).await, Ok(vec![]));
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
        assert_eq!(booked(&world).await, "a1 a3 a2 b1");
        assert_eq!(statuses(&world).await, []);
    }
}

#[tokio::test]
async fn poison_is_parked_at_once_with_its_body_and_fails_no_invocation() {
    let world = world().await;
    for serve in BOOKING {
        clear(&world).await;
        let mut batch = items("a! a1 a!! a2 b1");
        batch[2].body = Some(vec![0xff, 0]);
        let event = Source::Kafka.event(&batch);
        assert_eq!(
            world.deliver(&serve(world.inbox()), MINUTE, event).await,
            Ok(vec![])
        );
        assert_eq!(booked(&world).await, "a1 a2 b1");
        let rows = rows(&world).await;
        let data = rows
            .iter()
            .map(|it| it.record.as_ref().unwrap()["data"].clone());
        assert_eq!(data.collect::<Value>(), json!(["YSE=", "/wA="]));
        assert!(
            rows[1].reason.contains("bytes_handler"),
            "{}",
            rows[1].reason
        );
    }
}

#[tokio::test]
async fn a_broker_that_gives_up_soon_takes_no_good_message_along() {
    for source in [Source::ActiveMq, Source::RabbitMq] {
        let world = world().await;
        sql(&world, "INSERT INTO broken VALUES ('b1'), ('c1')").await;
        let batch = items("a1 b1 c1 d1")
            .into_iter()
            .map(|it| it.header("x-delivery-count", "1"));
        let mut mapping = Mapping::new(source);
        mapping.retries = Some(5);
        let mut consumer = InProcess::new(BOOKING[0](world.inbox()));
        let delivered = mapping
            .deliver(&batch.collect::<Vec<_>>(), &mut consumer)
            .await;
        assert_eq!((delivered.invocations, delivered.given_up), (3, vec![]));
        assert_eq!(booked(&world).await, "a1 d1");
        assert_eq!(
            statuses(&world).await,
            [("stored".into(), 3), ("stored".into(), 3)]
        );
    }
}

#[tokio::test]
async fn by_default_a_group_waits_for_its_failing_record_and_other_groups_continue() {
    let world = world().await;
    for booking in BOOKING {
        clear(&world).await;
        sql(&world, "INSERT INTO broken VALUES ('k-deposit')").await;
        let inbox = lambda_inbox::Inbox::builder("payments", world.database.options());
        let mut consumer = InProcess::new(booking(inbox.park_after(Duration::ZERO)));
        let mut mapping = Mapping::new(Source::Kinesis);
        mapping.retries = Some(20);
        let batch = items("k-open k-deposit k-close m-open");
        let delivered = mapping.deliver(&batch, &mut consumer).await;
        assert!(delivered.given_up.is_empty());
        assert_eq!(booked(&world).await, "k-open m-open");
        let statuses: Vec<_> = rows(&world)
            .await
            .into_iter()
            .map(|row| row.status)
            .collect();
        assert_eq!(statuses, ["stored", "stored"]);
    }
}

#[tokio::test]
async fn a_handler_that_never_ends_is_parked_too() {
    let world = world().await;
    let service = BOOKING[0](world.inbox().park_after(Duration::ZERO));
    let mut mapping = Mapping::new(Source::Kafka);
    (mapping.retries, mapping.timeout) = (Some(20), Duration::from_secs(3));
    let delivered = mapping
        .deliver(
            &items("a-hangs a1 b1"),
            &mut OnAStillClock(InProcess::new(service)),
        )
        .await;
    assert_eq!(
        (delivered.given_up, booked(&world).await),
        (vec![], "a1 b1".into())
    );
    assert!(rows(&world).await[0].reason.contains("stopped"));
}

#[tokio::test]
async fn equal_messages_without_an_id_are_each_parked_once_and_run_with_another_key() {
    let world = world().await;
    sql(&world, "INSERT INTO broken VALUES ('b1')").await;
    let mut batch = items("a1 a1 b1");
    (batch[0].id, batch[1].id) = (None, Some("00000000-0000-0000-0000-000000000000".into()));
    let batch: Vec<_> = batch
        .into_iter()
        .map(|it| it.clone().header("order", it.offset.to_string()))
        .collect();
    let mut consumer = InProcess::new(BOOKING[0](world.inbox().park_after(Duration::ZERO)));
    let delivered = Mapping::new(Source::RabbitMq)
        .deliver(&batch, &mut consumer)
        .await;
    let rows = rows(&world).await;
    assert_eq!((delivered.invocations, rows.len()), (3, 3));
    assert!(
        rows[1].reason.contains("the producer must set it"),
        "{}",
        rows[1].reason
    );

    let service = BOOKING[0](world.inbox().key(KeyStrategy::attribute("order")));
    assert_eq!(run_again(&world, &service).await, Ok(vec![]));
    assert_eq!(booked(&world).await, "a1 a1");
    assert_eq!(statuses(&world).await, [("parked".into(), 4)]);
}

#[tokio::test]
async fn another_body_under_the_same_id_is_parked_and_not_skipped() {
    let world = world().await;
    let mut batch = items("a1 a2");
    batch[1].id = batch[0].id.clone();
    let service = BOOKING[0](world.inbox());
    assert_eq!(
        world
            .deliver(&service, MINUTE, Source::RabbitMq.event(&batch))
            .await,
        Ok(vec![])
    );
    assert_eq!(world.outcomes(), [Outcome::Processed, Outcome::Mismatch]);
    let ids = [rows(&world).await.remove(0).id];
    let which = ParkedFilter {
        ids: &ids,
        ..ParkedFilter::default()
    };
    let mut admin = world.admin().await;
    let schema = Schema::default();
    let dropped = change_parked(&mut admin, &schema, Change::Drop, which, None, MINUTE).await;
    assert_eq!(dropped.unwrap().count, 1);
    assert_eq!(statuses(&world).await, []);
}

#[tokio::test]
async fn a_group_does_not_go_on_if_its_record_could_not_be_parked() {
    for serve in BOOKING {
        let world = world().await;
        let (service, event) = (
            serve(world.inbox()),
            Source::Kafka.event(&items("a! a1 b1")),
        );
        sql(
            &world,
            "ALTER TABLE lambda_inbox.inbox_parked ADD CHECK (false)",
        )
        .await;
        world
            .deliver(&service, MINUTE, event.clone())
            .await
            .unwrap_err();
        assert_eq!(booked(&world).await, "b1");
        sql(&world, "DROP TABLE lambda_inbox.inbox_parked").await;
        let error = world.deliver(&service, MINUTE, event).await.unwrap_err();
        assert!(error.contains("run the migrations"), "{error}");
    }
}

#[tokio::test]
async fn a_record_whose_key_stays_busy_is_stored_before_its_broker_gives_up() {
    let world = world().await;
    let mut other = world.admin().await;
    let claim = "BEGIN; SELECT lambda_inbox.claim('payments', 'm-0', 'activemq')";
    sqlx::raw_sql(claim).execute(&mut other).await.unwrap();
    let mut consumer = InProcess::new(BOOKING[0](
        world.inbox().claim_wait(Duration::from_millis(5)),
    ));
    let delivered = Mapping::new(Source::ActiveMq)
        .deliver(&items("a1"), &mut consumer)
        .await;
    assert_eq!(
        (delivered.invocations, statuses(&world).await),
        (5, vec![("stored".into(), 5)])
    );
}

#[tokio::test]
async fn a_batch_takes_one_round_trip_more_than_on_sqs_and_survives_a_dead_connection() {
    let world = World::new().await;
    let proxy = world.proxy().await;
    let service = KINDS[0].1(world.inbox_behind(&proxy));
    let event = |from: u64| {
        Source::Kinesis.event(
            &(from..from + 9)
                .map(|n| Item::new(n, "1"))
                .collect::<Vec<_>>(),
        )
    };
    world.deliver(&service, MINUTE, event(0)).await.unwrap();
    proxy.reset_round_trips();
    world.deliver(&service, MINUTE, event(10)).await.unwrap();
    let on_a_stream = proxy.round_trips();
    proxy.reset_round_trips();
    let on_sqs = crate::support::many("1 2 3 4 5 6 7 8 9".split(' '));
    world.deliver(&service, MINUTE, on_sqs).await.unwrap();
    assert_eq!(on_a_stream, proxy.round_trips() + 1);
    proxy.cut();
    assert_eq!(world.deliver(&service, MINUTE, event(20)).await, Ok(vec![]));
    assert_eq!(world.effects().await, 36);
}
