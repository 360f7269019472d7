//! What runs again publishes under the same ids, so the next service recognises it.

use crate::support::{MINUTE, World, many};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BulkError, HandlerError, Message, OutboxIds};
use lambda_inbox_testkit::event::{Record, event};
use std::collections::BTreeMap;

const INVOICES: &str = "arn:aws:sqs:eu-central-1:111122223333:invoices";
const PARCELS: &str = "arn:aws:sqs:eu-central-1:111122223333:parcels.fifo";

/// Two messages to one destination and one to another.
async fn ship(order: &Message<String>, connection: &mut PgConnection) -> Result<(), HandlerError> {
    for (to, what) in [
        (INVOICES, "invoice"),
        (PARCELS, "parcel"),
        (INVOICES, "copy"),
    ] {
        let next = Outgoing::text(to, format!("{what} of {}", order.body));
        outbox::publish(connection, next.group("g")).await?;
    }
    Ok(())
}

/// Ids by body, and how many rows still have to be sent.
async fn outbox(world: &World) -> (BTreeMap<String, String>, i64) {
    let rows = sqlx::query_as("SELECT body, id::text FROM lambda_inbox.outbox")
        .fetch_all(&mut *world.shared().await)
        .await
        .unwrap();
    let count = rows.len();
    let ids = BTreeMap::from_iter(rows);
    assert_eq!(ids.len(), count, "each body once");
    let waiting =
        "SELECT count(*) FROM lambda_inbox.outbox WHERE status = 'waiting' AND done_at IS NULL";
    (ids, world.count(waiting).await)
}

async fn run(world: &World, sql: &'static str) {
    sqlx::raw_sql(sql)
        .execute(&mut world.admin().await)
        .await
        .unwrap();
}

#[tokio::test]
async fn after_a_restore_or_a_forgotten_key_the_ids_are_the_same() {
    for ids in [OutboxIds::Lasting, OutboxIds::Dated] {
        rerun_single_messages(ids).await;
    }
}

async fn rerun_single_messages(ids: OutboxIds) {
    let world = World::new().await;
    let inbox = world.inbox().outbox_ids(ids);
    let service = inbox.build().unwrap().text_handler(ship);
    let event = many(["7", "8"]);
    let orders = || event.clone();
    assert_eq!(world.deliver(&service, MINUTE, orders()).await, Ok(vec![]));
    let first = outbox(&world).await;
    assert_eq!((first.0.len(), first.1), (6, 6));

    run(&world, "TRUNCATE lambda_inbox.inbox, lambda_inbox.outbox").await;
    assert_eq!(world.deliver(&service, MINUTE, orders()).await, Ok(vec![]));
    assert_eq!(outbox(&world).await, first);

    // What was sent is sent again, and is not there twice. What was skipped stays so.
    run(
        &world,
        "UPDATE lambda_inbox.outbox SET status = 'sent', done_at = now(); \
         UPDATE lambda_inbox.outbox SET status = 'skipped' WHERE body = 'copy of 7'; \
         DELETE FROM lambda_inbox.inbox WHERE message_id = '7'",
    )
    .await;
    assert_eq!(world.deliver(&service, MINUTE, orders()).await, Ok(vec![]));
    assert_eq!(outbox(&world).await, (first.0, 2));
}

#[tokio::test]
async fn a_role_that_cannot_read_the_outbox_publishes_and_a_missing_grant_is_named() {
    let world = World::new().await;
    let options = world.database.create_role(&[]).await.unwrap();
    let role = options.get_username().to_owned();
    let switch = format!("GRANT \"{role}\" TO CURRENT_USER; SET LOCAL ROLE \"{role}\"");
    let handler = lambda_inbox::handler_fn(async move |order: &Message<String>, tx| {
        sqlx::raw_sql(sqlx::AssertSqlSafe(switch.clone()))
            .execute(&mut *tx)
            .await?;
        ship(order, tx).await
    });
    let service = world.inbox().build().unwrap().text_handler(handler);
    for grant in [
        "USAGE ON SCHEMA lambda_inbox",
        "INSERT ON lambda_inbox.outbox",
        "USAGE ON SEQUENCE lambda_inbox.outbox_position",
    ] {
        world.deliver(&service, MINUTE, many(["7"])).await.unwrap();
        let reason = world.reports()[0].reason.clone().unwrap();
        assert!(reason.contains("grant the current role"), "{reason}");
        let grant = sqlx::AssertSqlSafe(format!("GRANT {grant} TO \"{role}\""));
        sqlx::raw_sql(grant)
            .execute(&mut world.admin().await)
            .await
            .unwrap();
    }
    // In the second run, the rows of the first are queued again.
    for _ in 0..2 {
        assert_eq!(
            world.deliver(&service, MINUTE, many(["7"])).await,
            Ok(vec![])
        );
        let (ids, waiting) = outbox(&world).await;
        assert_eq!((ids.len(), waiting), (3, 3));
        run(&world, "UPDATE lambda_inbox.outbox SET status = 'sent', done_at = now(); DELETE FROM lambda_inbox.inbox").await;
    }
}

#[tokio::test]
async fn a_skipped_message_stays_skipped_if_only_its_traceparent_differs() {
    async fn traced(_: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let random = sqlx::query_scalar("SELECT md5(random()::text)");
        let trace_id: String = random.fetch_one(&mut *tx).await?;
        let traceparent = format!("00-{trace_id}-0123456789abcdef-01");
        let invoice = Outgoing::text(INVOICES, "invoice").attribute("traceparent", traceparent);
        outbox::publish(tx, invoice).await?;
        Ok(())
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(traced);
    let event = many(["7"]);
    let orders = || event.clone();
    assert_eq!(world.deliver(&service, MINUTE, orders()).await, Ok(vec![]));
    let (ids, _) = outbox(&world).await;

    run(
        &world,
        "UPDATE lambda_inbox.outbox SET status = 'skipped', done_at = now(); \
         DELETE FROM lambda_inbox.inbox",
    )
    .await;
    assert_eq!(world.deliver(&service, MINUTE, orders()).await, Ok(vec![]));
    assert_eq!(outbox(&world).await, (ids, 0));
}

#[tokio::test]
async fn a_handler_for_many_messages_says_which_one_is_the_cause() {
    for ids in [OutboxIds::Lasting, OutboxIds::Dated] {
        rerun_in_other_batches(ids).await;
    }
}

async fn rerun_in_other_batches(ids: OutboxIds) {
    async fn ship_all(
        orders: &[Message<u32>],
        connection: &mut PgConnection,
    ) -> Result<(), BulkError> {
        for order in orders {
            let next = Outgoing::text(PARCELS, order.key().id()).group("g");
            outbox::publish(connection, next.caused_by(order)).await?;
        }
        Ok(())
    }
    let world = World::new().await;
    let inbox = world.inbox().outbox_ids(ids);
    let service = inbox.build().unwrap().bulk_handler(ship_all);
    let sent_at = std::time::SystemTime::now();
    let deliver = async |ids: &[&str]| {
        let records = ids.iter().map(|id| {
            let record = Record::new("1").message_id(*id).sent_at(sent_at);
            record.to_value()
        });
        let event = event(records);
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
        outbox(&world).await.0
    };
    let first = deliver(&["a", "b", "c"]).await;
    run(&world, "TRUNCATE lambda_inbox.inbox, lambda_inbox.outbox").await;
    // They come in other batches this time.
    deliver(&["c", "a"]).await;
    assert_eq!(deliver(&["b"]).await, first);
}

#[tokio::test]
async fn if_the_second_run_says_something_else_both_are_kept_under_one_identity() {
    let world = World::new().await;
    // Only a dated id stays the same if the incoming body changes.
    let inbox = world.inbox().outbox_ids(OutboxIds::Dated);
    let service = inbox.build().unwrap().text_handler(ship);
    let sent_at = std::time::SystemTime::now();
    for body in ["wrong", "right"] {
        let record = Record::new(body).message_id("7").sent_at(sent_at);
        assert_eq!(
            world
                .deliver(&service, MINUTE, event([record.to_value()]))
                .await,
            Ok(vec![])
        );
        run(&world, "DELETE FROM lambda_inbox.inbox").await;
    }
    assert_eq!(outbox(&world).await.1, 6);
    let identities = "SELECT count(DISTINCT coalesce(attributes ->> 'inbox-id', id::text)) FROM lambda_inbox.outbox";
    assert_eq!(world.count(identities).await, 3);
}
