//! A shop publishes an invoice for each order, and the next service books it. No restore, resend or upgrade may lose one.

use crate::support::{MINUTE, World, ask, bytea, claim_message, store_id};
use lambda_inbox::OutboxIds::Dated;
use lambda_inbox::Outcome::{self, Duplicate, Failed, Mismatch, Poison, Processed};
use lambda_inbox::key::JsonPointer;
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::tables::{Layout, Schema, create_time_ordered, migrate};
use lambda_inbox::{BulkError, HandlerError, InboxBuilder, Message, Report};
use lambda_inbox_store::{Fingerprint, Ignored, Pruner, Retention, reopen_day};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use uuid::{Builder, Uuid};

const INVOICES: &str = "arn:aws:sqs:eu-central-1:111122223333:invoices";
const DAY: Duration = Duration::from_secs(86_400);
const RESTORE: &str = "TRUNCATE lambda_inbox.inbox, lambda_inbox.outbox";

/// The invoice names the order, and repeats its field `at`, which may differ, if the order says `echo`.
async fn invoice(
    order: &Message<Value>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    let at = order.body.get("echo").map(|_| &order.body["at"]);
    let mut invoice = Outgoing::json(INVOICES, &json!([order.body["id"], at]));
    if order.body.get("fresh").is_some() {
        invoice = invoice.fresh_id();
    }
    outbox::publish(connection, invoice).await?;
    Ok(())
}

/// A consumer with a key from the body and no other option.
fn plain_shop(world: &World) -> InboxBuilder {
    world.inbox().key(JsonPointer::new("/id").scope("shop"))
}

fn shop(world: &World) -> InboxBuilder {
    plain_shop(world).may_differ(["/at"])
}

fn order(amount: u32) -> Record {
    Record::new(json!({ "id": 7, "amount": amount }).to_string())
}

async fn run(world: &World, sql: &str) {
    ask(&mut world.admin().await, sql).await.unwrap();
}

/// Marks what waits as sent. Returns the ids and bodies.
async fn send(world: &World) -> Vec<(String, String)> {
    let sql = "WITH sent AS (UPDATE lambda_inbox.outbox SET status = 'sent', done_at = now() WHERE done_at IS NULL RETURNING *) \
               SELECT coalesce(attributes ->> 'inbox-id', id::text), body FROM sent ORDER BY body";
    sqlx::query_as(sql)
        .fetch_all(&mut *world.shared().await)
        .await
        .unwrap()
}

/// Delivers an order, and returns its invoice as SQS would deliver it.
async fn sell(world: &World, inbox: InboxBuilder, order: Record) -> Record {
    let service = inbox.build().unwrap().handler(invoice);
    world
        .deliver(&service, MINUTE, event([order.to_value()]))
        .await
        .unwrap();
    let report = world.reports().remove(0);
    assert_eq!(report.outcome, Processed, "{:?}", report.reason);
    let [(id, body)] = send(world).await.try_into().unwrap();
    Record::new(body).attribute("inbox-id", "String", id)
}

fn id_of(invoice: &Record) -> String {
    let record = invoice.to_value();
    record["messageAttributes"]["inbox-id"]["stringValue"]
        .as_str()
        .unwrap()
        .to_owned()
}

async fn receive(next: &World, layout: Layout, invoice: &Record) -> Report {
    let service = next
        .inbox()
        .layout(layout)
        .build()
        .unwrap()
        .handler(store_id::<Value>);
    next.deliver(&service, MINUTE, event([invoice.to_value()]))
        .await
        .unwrap();
    next.reports().remove(0)
}

async fn book(next: &World, invoice: Record) -> Outcome {
    receive(next, Layout::Keyed, &invoice).await.outcome
}

/// A database as release 0.1.2 has left it, without its keys and messages.
async fn of_version_10() -> TestDatabase {
    let database = TestDatabase::create().await.unwrap();
    let dump = format!("{}; {RESTORE}", include_str!("../../formats/10.sql"));
    ask(&mut database.connect().await.unwrap(), &dump)
        .await
        .unwrap();
    database
}

#[tokio::test]
async fn a_resend_after_a_restore_is_booked_once_on_any_day_and_by_any_queue() {
    let (world, next) = tokio::join!(World::new(), World::new());
    // A Monday lies between any two times that are a week apart.
    let last_week = SystemTime::now() - 7 * DAY;
    for (amount, is_dated, outcome) in [(1, false, Duplicate), (2, true, Processed)] {
        let inbox = || match is_dated {
            true => plain_shop(&world).outbox_ids(Dated),
            false => plain_shop(&world),
        };
        run(&world, RESTORE).await;
        let first = sell(&world, inbox(), order(amount).sent_at(last_week)).await;
        assert_eq!(book(&next, first).await, Processed);
        for resend in [
            order(amount),
            order(amount).sent_at(last_week).queue("replay"),
        ] {
            run(&world, RESTORE).await;
            let again = sell(&world, inbox(), resend).await;
            assert_eq!(book(&next, again).await, outcome, "dated: {is_dated}");
        }
    }
    let untrue = "SELECT count(*) FROM lambda_inbox.inbox WHERE message_id LIKE 'ffff%' \
                  AND (sent_at BETWEEN now() - interval '1 hour' AND now()) IS NOT TRUE";
    assert_eq!(
        next.count(untrue).await,
        0,
        "the key has the time at which SQS took the message"
    );
}

#[tokio::test]
async fn a_field_that_may_differ_keeps_the_id_and_another_invoice_is_a_mismatch() {
    let (world, next) = tokio::join!(World::new(), World::new());
    // The mark for one flush must not count either.
    for (at, one_flush, outcome) in [
        (1, false, Processed),
        (1, true, Duplicate),
        (2, false, Mismatch),
    ] {
        run(&world, "DELETE FROM lambda_inbox.inbox").await;
        let order = Record::new(json!({ "id": 7, "echo": true, "at": at }).to_string());
        let invoice = sell(&world, shop(&world).one_flush(one_flush), order).await;
        let report = receive(&next, Layout::Keyed, &invoice).await;
        assert_eq!(report.outcome, outcome);
        let warns = report.reason.is_some_and(|it| it.contains("do not resend"));
        assert_eq!(warns, outcome == Mismatch);
    }
}

#[tokio::test]
async fn the_on_call_query_finds_the_invoice_whose_rerun_got_another_id() {
    let (world, next) = tokio::join!(World::new(), World::new());
    let sells = async |body: Value| {
        let invoice = sell(&world, shop(&world), Record::new(body.to_string())).await;
        (id_of(&invoice), book(&next, invoice).await)
    };
    // The prune has deleted this one's row from the outbox before the backup.
    sells(json!({ "id": 1 })).await;
    let backup = ask(&mut next.admin().await, "SELECT now()::text")
        .await
        .unwrap();
    sells(json!({ "id": 2 })).await;
    let (first_id, _) = sells(json!({ "id": 3, "attempt": 1 })).await;
    run(&world, RESTORE).await;
    assert_eq!(sells(json!({ "id": 2 })).await.1, Duplicate);
    assert_eq!(sells(json!({ "id": 3, "attempt": 2 })).await.1, Processed);

    // The test carries the ids over, which psql does through a file.
    let queries = include_str!("../../../../../scripts/on-call.sql");
    let (before, after) = queries.split_once(") TO 'published.tsv'").unwrap();
    let (_, export) = before.rsplit_once("\\copy (").unwrap();
    let ids = format!("SELECT string_agg(format('(%L)', id), ',') FROM ({export}) AS it (id)");
    let ids = ask(&mut world.admin().await, &ids).await.unwrap();
    let check = after
        .split_once("\n\n")
        .unwrap()
        .0
        .replace(
            "\\copy published FROM 'published.tsv'",
            &format!("INSERT INTO published VALUES {ids};"),
        )
        .replace("<the time of the backup>", &backup);
    let (import, check) = check.trim_end_matches(';').rsplit_once(';').unwrap();
    let mut receiver = next.admin().await;
    ask(&mut receiver, import).await.unwrap();
    let found = format!("SELECT string_agg(message_id, ',') FROM ({check}) AS it");
    assert_eq!(ask(&mut receiver, &found).await.unwrap(), first_id);
}

#[tokio::test]
async fn two_schemas_that_were_installed_at_the_same_time_get_different_salts() {
    let world = World::new().await;
    let (mut admin, other) = (world.admin().await, Schema::new("other").unwrap());
    migrate(&mut admin, &other).await.unwrap();
    let as_in_one_transaction = "DELETE FROM other.outbox_salt; \
        UPDATE other.migration SET installed_on = (SELECT min(installed_on) FROM lambda_inbox.migration)";
    run(&world, as_in_one_transaction).await;
    migrate(&mut admin, &other).await.unwrap();
    let salts = "SELECT count(*) FROM (TABLE lambda_inbox.outbox_salt UNION TABLE other.outbox_salt) AS salts";
    assert_eq!(world.count(salts).await, 2);
}

#[tokio::test]
async fn a_key_that_is_used_again_after_its_prune_is_booked_again() {
    let (world, next) = tokio::join!(World::new(), World::new());
    let pruner = Pruner::builder(Schema::default(), Retention::new(14 * DAY))
        .build()
        .unwrap();
    // The invoices are equal, so no receiver could tell them apart by their bodies.
    for (amount, outcome) in [(10, Processed), (11, Processed), (11, Duplicate)] {
        let invoice = sell(&world, shop(&world), order(amount)).await;
        assert_eq!(book(&next, invoice).await, outcome);
        run(
            &world,
            "UPDATE lambda_inbox.inbox SET processed_at = now() - interval '30 days'",
        )
        .await;
        pruner
            .run(&mut world.admin().await, Instant::now() + MINUTE)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_backup_from_before_the_upgrade_keeps_the_ids_and_a_clone_gets_its_own_with_a_new_salt() {
    let (world, copy) = (
        World::on(of_version_10().await).await,
        World::on(of_version_10().await).await,
    );
    let (next, stranger) = tokio::join!(World::new(), World::new());
    let sells = async |world: &World, amount| {
        run(world, RESTORE).await;
        book(&next, sell(world, shop(world), order(amount)).await).await
    };
    assert_eq!(sells(&world, 10).await, Processed);
    assert_eq!(sells(&copy, 10).await, Duplicate, "as a restore");
    assert_eq!(
        sells(&copy, 11).await,
        Processed,
        "another order of a clone under the same key"
    );
    assert_eq!(
        sells(&stranger, 10).await,
        Processed,
        "another installation"
    );

    run(&copy, &crate::marked::marked("outbox-new-salt")).await;
    migrate(&mut copy.admin().await, &Schema::default())
        .await
        .unwrap();
    assert_eq!(sells(&copy, 10).await, Processed, "as a clone");
}

#[tokio::test]
async fn dated_ids_are_those_of_earlier_releases_and_a_change_to_the_default_changes_them() {
    let (world, next) = (World::on(of_version_10().await).await, World::new().await);
    let order = order(10);
    let dated = || plain_shop(&world).outbox_ids(Dated);
    let first = sell(&world, dated(), order.clone()).await;
    // The rule of release 0.1.2, without its time, which the tests of `dated.rs` hold.
    let service = dated().build().unwrap().handler(
        async |order: &Message<Value>, connection: &mut PgConnection| {
            let queue = order.record().event_source_arn.clone().unwrap();
            let name = Uuid::new_v5(&order.idempotency_key().parse()?, queue.as_bytes());
            let named = Uuid::new_v5(&name, b"named");
            let invoice = Outgoing::text(INVOICES, "x");
            for (invoice, name) in [(invoice.clone(), name), (invoice.caused_by(order), named)] {
                let hash = Uuid::new_v5(&name, format!("1 {INVOICES}").as_bytes());
                let released =
                    Builder::from_unix_timestamp_millis(0, hash.as_bytes()[..10].try_into()?);
                let id = outbox::publish(connection, invoice).await?;
                assert_eq!(id.as_bytes()[6..], released.into_uuid().as_bytes()[6..]);
            }
            Ok::<_, HandlerError>(())
        },
    );
    run(&world, RESTORE).await;
    world
        .deliver(&service, MINUTE, event([order.to_value()]))
        .await
        .unwrap();
    assert_eq!(world.outcomes(), [Processed]);
    assert_eq!(book(&next, first).await, Processed);

    run(&world, RESTORE).await;
    assert_eq!(
        book(&next, sell(&world, dated(), order.clone()).await).await,
        Duplicate
    );
    // The documentation of `OutboxIds` warns of this.
    run(&world, RESTORE).await;
    assert_eq!(
        book(&next, sell(&world, plain_shop(&world), order).await).await,
        Processed
    );
}

#[tokio::test]
async fn a_time_ordered_receiver_refuses_a_lasting_id_and_takes_a_fresh_or_dated_one() {
    let (world, next) = tokio::join!(World::new(), World::new());
    let (mut admin, schema) = (next.admin().await, Schema::default());
    create_time_ordered(&mut admin, &schema).await.unwrap();
    let lasting = sell(&world, shop(&world), order(10)).await;
    let report = receive(&next, Layout::TimeOrdered, &lasting).await;
    assert_eq!(report.outcome, Poison);
    assert!(report.reason.unwrap().contains("publish with a fresh id"));

    // The earlier releases take the id's time for the send time. Today's does that only with a stamp.
    let time = Uuid::parse_str(&id_of(&lasting))
        .unwrap()
        .get_timestamp()
        .unwrap();
    let stamp = format!("v1;m-1;{}000", time.to_unix().0);
    let as_released = Record::new("1").attribute("inbox-redrive", "String", stamp);
    let report = receive(&next, Layout::TimeOrdered, &as_released).await;
    assert_eq!(report.outcome, Failed);
    assert!(report.reason.unwrap().contains("no partition"));
    let day = format!("SELECT to_timestamp({})::date::text", time.to_unix().0);
    let day = ask(&mut admin, &day).await.unwrap();
    assert!(reopen_day(&mut admin, &schema, &day).await.is_err());
    assert_eq!(next.effects().await, 0);

    let fresh = Record::new(r#"{"id":8,"fresh":true}"#);
    let fresh = sell(&world, shop(&world), fresh).await;
    let copy = fresh
        .clone()
        .message_id("copy")
        .sent_at(SystemTime::now() - DAY);
    let dated = Record::new(r#"{"id":9}"#);
    let dated = sell(&world, shop(&world).outbox_ids(Dated), dated).await;
    for (invoice, outcome) in [(fresh, Processed), (copy, Duplicate), (dated, Processed)] {
        assert_eq!(
            receive(&next, Layout::TimeOrdered, &invoice).await.outcome,
            outcome
        );
    }
}

#[tokio::test]
async fn dated_ids_that_follow_from_a_lasting_id_are_the_same_for_each_copy() {
    let world = World::new().await;
    let invoice = sell(&world, shop(&world), order(10)).await;
    let mut ids = Vec::new();
    for days in [0, 12] {
        run(&world, RESTORE).await;
        let copy = invoice.clone().sent_at(SystemTime::now() - days * DAY);
        ids.push(id_of(
            &sell(&world, world.inbox().outbox_ids(Dated), copy).await,
        ));
    }
    assert_eq!(ids[0], ids[1]);
}

/// A message may run again under a later release, or in another language.
#[tokio::test]
async fn each_kind_of_handler_and_sql_give_these_ids() {
    const ORDER: &str = r#"{"id":7,"amount":10}"#;
    let expected = [
        ("ffffa001-2e97-7ecc-82d8-18d72c0f1f69", "1"),
        ("ffffccc7-32dc-717a-847c-29bcf88a4e5b", "2"),
    ];
    let expected = expected.map(|(id, body)| (id.to_owned(), body.to_owned()));
    async fn one(_: &Message<Value>, connection: &mut PgConnection) -> Result<(), HandlerError> {
        outbox::publish(connection, Outgoing::text(INVOICES, "1")).await?;
        outbox::publish(connection, Outgoing::text(INVOICES, "fresh").fresh_id()).await?;
        outbox::publish(connection, Outgoing::text(format!("{INVOICES}2"), "other")).await?;
        outbox::publish(connection, Outgoing::text(INVOICES, "2")).await?;
        Ok(())
    }
    async fn many(
        orders: &[Message<Value>],
        connection: &mut PgConnection,
    ) -> Result<(), BulkError> {
        outbox::publish(connection, Outgoing::text(INVOICES, "summary")).await?;
        for body in ["1", "2"] {
            outbox::publish(
                connection,
                Outgoing::text(INVOICES, body).caused_by(&orders[0]),
            )
            .await?;
        }
        Ok(())
    }
    let world = World::new().await;
    run(&world, "UPDATE lambda_inbox.outbox_salt SET salt = 'salt'").await;
    let inbox = || shop(&world).may_differ([""; 0]).build().unwrap();
    for service in [inbox().handler(one), inbox().bulk_handler(many)] {
        let event = event([Record::new(ORDER).to_value()]);
        assert_eq!(world.deliver(&service, MINUTE, event).await, Ok(vec![]));
        assert_eq!(send(&world).await[..2], expected);
        run(&world, RESTORE).await;
    }

    let mut connection = world.admin().await;
    let by_sql = async |connection: &mut PgConnection, fingerprint: Fingerprint| {
        let claim = claim_message("7", &bytea(fingerprint.as_bytes()), true);
        ask(connection, &claim).await.unwrap();
        let publish = format!(
            "SELECT lambda_inbox.publish('{INVOICES}', '1'); SELECT lambda_inbox.publish('{INVOICES}', 'fresh', fresh_id => true); \
             SELECT lambda_inbox.publish('{INVOICES}2', 'other'); SELECT lambda_inbox.publish('{INVOICES}', '2'); COMMIT"
        );
        ask(connection, &publish).await.unwrap();
        let sent = send(&world).await;
        run(&world, RESTORE).await;
        sent
    };
    assert_eq!(
        by_sql(&mut connection, Fingerprint::of_body(ORDER)).await[..2],
        expected
    );
    // On the same connection the numbers begin anew.
    let without = Fingerprint::of_body_without(ORDER, &Ignored::new(vec![vec!["at".to_owned()]]));
    let sent = by_sql(&mut connection, without).await;
    assert_eq!(
        sent[0].0,
        id_of(&sell(&world, shop(&world), order(10)).await)
    );
}
