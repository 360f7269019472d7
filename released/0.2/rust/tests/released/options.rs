//! One flush, and the other new options and variables.

use crate::json::assert_has;
use crate::shop::{OWN, Shop, booking, deliver, record};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BulkError, Message, Outcome};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::event;
use serde_json::json;

#[tokio::test]
async fn keys_of_one_flush_count_for_everybody() {
    let shop = Shop::open().await;
    let records = || {
        [
            record("m-1", "tea"),
            record("m-2", "fail"),
            record("m-3", "jam"),
            record("m-4", "milk"),
        ]
    };
    deliver(
        &booking(shop.inbox().one_flush(true)),
        records().into_iter().take(3),
    )
    .await;
    let mut function = shop.function(OWN, "LAMBDA_INBOX_ONE_FLUSH=on").await;
    let ended = function.invoke(&event(records())).await;
    let Invocation::Response(bytes) = &ended else {
        panic!("{ended:?}")
    };
    assert_has(
        &serde_json::from_slice(bytes).unwrap(),
        json!({ "batchItemFailures": [{ "itemIdentifier": "m-2" }] }),
    );
    assert_eq!(shop.bookings().await, ["jam", "milk", "tea"]);

    assert_eq!(
        shop.outcome(shop.inbox(), record("m-1", "tea")).await,
        Outcome::Duplicate
    );
    assert_eq!(
        shop.outcome(shop.inbox(), record("m-1", "salt")).await,
        Outcome::Mismatch
    );
    let question =
        sqlx::query_scalar::<_, bool>("SELECT lambda_inbox.has_committed('shop', 'm-1')");
    assert!(
        question
            .fetch_one(&mut shop.database.connect().await.unwrap())
            .await
            .unwrap()
    );
}

#[tokio::test]
async fn an_event_file_runs_without_lambda() {
    let (shop, file) = (Shop::open().await, tempfile::NamedTempFile::new().unwrap());
    for (id, body, is_done) in [
        ("m-1", "tea", true),
        ("m-1", "tea", true),
        ("m-2", "fail", false),
    ] {
        std::fs::write(
            &file,
            json!({ "Records": [{ "messageId": id, "body": body }] }).to_string(),
        )
        .unwrap();
        let output = shop
            .command(OWN, "")
            .env("LAMBDA_INBOX_EVENT_FILE", file.path())
            .output()
            .await
            .unwrap();
        assert_eq!(output.status.success(), is_done, "{output:?}");
    }
    assert_eq!(shop.bookings().await, ["tea"]);
}

#[tokio::test]
async fn an_id_of_zeros_is_no_key() {
    let name = "lambda_inbox.inbox.weak_ids";
    assert_eq!(lambda_inbox::metrics::WEAK_IDS, name);
    let shop = Shop::open().await;
    let inbox = || {
        shop.inbox()
            .key(lambda_inbox::key::KeyStrategy::attribute("ref"))
    };
    for (id, body) in [("m-1", "tea"), ("m-2", "jam")] {
        let record =
            record(id, body).attribute("ref", "String", "00000000-0000-0000-0000-000000000000");
        assert_eq!(shop.outcome(inbox(), record).await, Outcome::Processed);
    }
}

#[tokio::test]
async fn a_handler_of_many_messages_names_the_cause_of_what_it_publishes() {
    async fn ship(orders: &[Message<u8>], connection: &mut PgConnection) -> Result<(), BulkError> {
        let queue = "arn:aws:sqs:eu-central-1:111122223333:parcels";
        for order in orders {
            let large = Outgoing::text(queue, "x".repeat(2_000)).maximum_message_size(1_024);
            assert!(publish(connection, large).await.is_err());
            publish(
                connection,
                Outgoing::json(queue, &order.body).caused_by(order),
            )
            .await?;
        }
        Ok(())
    }
    let shop = Shop::open().await;
    let service = shop.inbox().build().unwrap().bulk_handler(ship);
    deliver(&service, [record("m-1", 1), record("m-2", 2)]).await;
    let count = sqlx::query_scalar::<_, i64>("SELECT count(*) FROM lambda_inbox.outbox");
    assert_eq!(
        count
            .fetch_one(&mut shop.database.connect().await.unwrap())
            .await
            .unwrap(),
        2
    );
}

#[tokio::test]
async fn a_function_is_told_that_another_has_its_name() {
    let shop = Shop::open().await;
    let mut function = shop.function(OWN, "").await;
    function
        .invoke(&event([record("m-1", "tea").queue("orders")]))
        .await;
    let note = sqlx::query_scalar::<_, Option<String>>(
        "SELECT lambda_inbox.note_reader('shop', 'receipts', 'copies')",
    );
    let warning = note
        .fetch_one(&mut shop.database.connect().await.unwrap())
        .await
        .unwrap();
    assert!(warning.unwrap().contains("till"));
}
