//! Publishing, each way to send, and what a person can decide.

use crate::emulator::Emulator;
use crate::json::{ANY, NUMBER, TEXT, assert_has};
use crate::shop::{OWN, SECOND, Shop, deliver, printed, record};
use lambda_inbox::outbox::{Outgoing, PublishError, publish};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{BoxError, Message};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::event;
use serde_json::{Value, json};

/// Publishes to the queue that the body names, and books the publication's id.
async fn invoice(message: &Message<String>, connection: &mut PgConnection) -> Result<(), BoxError> {
    let invoice = Outgoing::json(&message.body, &json!({ "total": 7 }));
    let no_group = publish(connection, invoice.clone()).await;
    assert!(matches!(no_group, Err(PublishError::NoGroup { .. })));
    let id = publish(
        connection,
        invoice
            .group(17)
            .attribute("tenant", "north")
            .attribute("lines", 3),
    )
    .await?;
    assert_eq!(id.get_version_num(), 7);
    crate::shop::insert(connection, &id.to_string()).await?;
    match message.message_id() {
        "fails" => Err("not now".into()),
        _ => Ok(()),
    }
}

async fn publish_outside_of_a_handler(shop: &Shop, message: Outgoing) -> String {
    let mut connection = shop.database.connect().await.unwrap();
    publish(&mut connection, message).await.unwrap().to_string()
}

#[tokio::test]
async fn what_has_committed_is_sent_by_each_sender() {
    let (aws, shop) = Emulator::start().await;
    let fifo = aws
        .queue("invoices.fifo", json!({ "FifoQueue": "true" }))
        .await;
    let service = shop
        .inbox()
        .send_outbox(false)
        .build()
        .unwrap()
        .text_handler(invoice);
    assert_eq!(
        deliver(&service, [record("fails", &fifo.arn)]).await,
        Invocation::failures(["fails"])
    );
    assert_eq!(
        deliver(&service, [record("m-1", &fifo.arn)]).await,
        Invocation::success()
    );
    let id = shop.bookings().await.remove(0);
    let one =
        json!({ "sent": 1, "failed": 0, "parked": 0, "all_parked": 0, "oldest_seconds": NUMBER });
    assert_has(&shop.operate("relay", json!({})).await, one.clone());
    assert_has(
        &aws.take(&fifo).await,
        json!({
            "Body": r#"{"total":7}"#, "Attributes": { "MessageGroupId": "17" },
            "MessageAttributes": {
                "inbox-id": { "StringValue": id },
                "tenant": { "DataType": "String", "StringValue": "north" },
                "lines": { "DataType": "Number", "StringValue": "3" },
            },
        }),
    );
    assert_has(
        &shop.inboxctl(&format!("explain {id}")).await["outbox"],
        json!({
            "id": id, "destination": fifo.arn, "group": "17", "status": "sent",
            "published_at": TEXT, "due_at": TEXT, "done_at": TEXT, "refusals": 0, "error": null,
        }),
    );

    let queue = aws.queue("mail", json!({})).await;
    publish_outside_of_a_handler(&shop, Outgoing::text(&queue.arn, "later").delay(SECOND)).await;
    assert_has(&shop.inboxctl("relay").await, one);
    assert_eq!(aws.take(&queue).await["Body"], "later");

    publish_outside_of_a_handler(&shop, Outgoing::text(aws.topic(&queue).await, "news")).await;
    assert_has(
        &printed(shop.command(OWN, "").env("PROGRAM", "relay"), 0).await,
        json!({ "sent": 1 }),
    );
    let notification: Value =
        serde_json::from_str(aws.take(&queue).await["Body"].as_str().unwrap()).unwrap();
    assert_eq!(notification["Message"], "news");

    shop.invoke(
        OWN,
        "LAMBDA_INBOX_SEND_OUTBOX=on",
        event([record("m-2", &queue.arn)]),
    )
    .await;
    assert_eq!(aws.take(&queue).await["Body"], "booked");
}

#[tokio::test]
async fn a_person_resends_retries_and_skips() {
    let (aws, shop) = Emulator::start().await;
    let to = aws.queue("mail", json!({})).await.arn;
    let relay = async || shop.operate("relay", json!({})).await;
    publish_outside_of_a_handler(&shop, Outgoing::text(&to, "tea")).await;
    let resent = json!({ "retried": 0, "skipped": 0, "resent": 1, "unsent": [] });
    relay().await;
    assert_has(
        &shop
            .operate("outbox", json!({ "resend": { "to": to, "since": "1h" } }))
            .await,
        resent.clone(),
    );
    relay().await;
    assert_has(
        &shop
            .inboxctl(&format!("outbox --resend-to {to} --since 1h --yes"))
            .await,
        resent,
    );
    assert_has(&relay().await, json!({ "sent": 1 }));

    let missing = format!("{to}-missing");
    let id = publish_outside_of_a_handler(&shop, Outgoing::text(&missing, "tea")).await;
    assert_has(&relay().await, json!({ "sent": 0, "failed": 1 }));
    let unsent = json!({ "id": id, "destination": missing, "group": ANY, "status": TEXT, "error": TEXT, "behind": 0 });
    assert_has(
        &shop.inboxctl("outbox").await,
        json!({ "unsent": [unsent] }),
    );
    for (flags, input) in [
        (format!("--retry {id}"), json!({ "retry": [id] })),
        ("--retry-all".into(), json!({ "retry_all": true })),
    ] {
        assert_has(
            &shop.inboxctl(&format!("outbox {flags} --yes")).await,
            json!({ "retried": 1 }),
        );
        relay().await;
        assert_has(
            &shop.operate("outbox", input).await,
            json!({ "retried": 1 }),
        );
        relay().await;
    }
    assert_has(
        &shop.inboxctl(&format!("outbox --skip {id} --yes")).await,
        json!({ "skipped": 1 }),
    );
    assert_has(
        &shop.operate("outbox", json!({ "skip": [id] })).await,
        json!({ "skipped": 0 }),
    );
}
