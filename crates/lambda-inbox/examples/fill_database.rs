//! Fills the empty database at `DATABASE_URL`, so that it can be dumped as a test fixture. See
//! `../tests/formats/README.md`.

use lambda_inbox::key::KeyStrategy;
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::postgres::PgConnectOptions;
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use lambda_inbox::tables::{Layout, Schema, create_time_ordered, migrate};
use lambda_inbox::{
    BoxError, HandlerError, Inbox, InboxEvent, InboxService, Message, OutboxIds, once, once_json,
};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;
use tower::ServiceExt;

const QUEUE: &str = "arn:aws:sqs:eu-central-1:111122223333:invoices";

async fn publish_or_fail(
    message: &Message<String>,
    tx: &mut PgConnection,
) -> Result<(), HandlerError> {
    let outgoing = match message.body.as_str() {
        "fails" => return Err("the card was declined".into()),
        "redriven" => Outgoing::text(QUEUE, "paid").attribute("amount", 12),
        body => Outgoing::text(format!("{QUEUE}.fifo"), body).group("shop"),
    };
    publish(tx, outgoing).await?;
    Ok(())
}

async fn check_body(record: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
    match record.body.as_str() {
        "declined" => Err("the card was declined".into()),
        body if body.contains("poison") => Err(HandlerError::permanent("there is no such account")),
        _ => Ok(()),
    }
}

async fn check_and_publish(
    record: &Message<String>,
    tx: &mut PgConnection,
) -> Result<(), HandlerError> {
    check_body(record, tx).await?;
    publish_or_fail(record, tx).await
}

/// The call returns the order's `result`, or has an unknown outcome if that is null.
async fn charge(order: &Message<Value>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let id = order.body["id"].as_str().ok_or("the order has no ID")?;
    let result = order.body["result"].as_str().ok_or("the response was lost");
    once(tx, "charge", &json!({ "id": order.body["id"] }), async {
        Ok(result?.to_owned())
    })
    .id(id)
    .await?;
    Ok(())
}

/// The call returns the order's `result`, repeated `times` times in a text or in a JSON list.
async fn report(order: &Message<Value>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let id = order.body["id"].as_str().ok_or("the order has no ID")?;
    let times = usize::deserialize(&order.body["times"])?;
    let result = &order.body["result"];
    if order.body["json"] == true {
        once_json(tx, "report", &json!({ "id": order.body["id"] }), async {
            Ok(vec![result.clone(); times])
        })
        .id(id)
        .await?;
    } else {
        let text = String::deserialize(result)?.repeat(times);
        once(tx, "report", &json!({ "id": order.body["id"] }), async {
            Ok(text)
        })
        .id(id)
        .await?;
    }
    Ok(())
}

/// Invokes the service with `event`, and returns whether the invocation succeeded.
async fn deliver(service: InboxService, event: &str) -> Result<bool, BoxError> {
    let mut context = Context::default();
    context.deadline = (UNIX_EPOCH.elapsed()?.as_secs() + 60) * 1000;
    let event = LambdaEvent::new(InboxEvent::from_json(event)?, context);
    Ok(service.oneshot(event).await.is_ok())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let options: PgConnectOptions = std::env::var("DATABASE_URL")?.parse()?;
    let mut connection = PgConnection::connect_with(&options).await?;
    let inbox = || Inbox::builder("payments", options.clone());
    // If an event file is passed as an argument, only deliver that event.
    if let Some(file) = std::env::args().nth(1) {
        let inbox = inbox().outbox_ids(OutboxIds::Lasting).build()?;
        assert!(
            deliver(
                inbox.text_handler(check_and_publish),
                &std::fs::read_to_string(file)?
            )
            .await?
        );
        return Ok(());
    }
    migrate(&mut connection, &Schema::default()).await?;
    create_time_ordered(&mut connection, &Schema::default()).await?;
    for inbox in [
        inbox(),
        inbox().key(KeyStrategy::attribute("payment-id")),
        inbox().layout(Layout::TimeOrdered),
    ] {
        let inbox = inbox.connections(1).failure_log(true).build()?;
        let event = include_str!("../tests/formats/event.json");
        assert!(deliver(inbox.text_handler(publish_or_fail), event).await?);
    }
    let events: Vec<&RawValue> =
        serde_json::from_str(include_str!("../tests/formats/sources.json"))?;
    // The remaining events are for the Node and Python packages.
    for event in &events[..5] {
        let parking = inbox().one_flush(true).overtake(true).build()?;
        let service = parking.text_handler(check_body);
        // Retry a failed batch, as Lambda would, because the first delivery may not have attempted
        // every record.
        let succeeded =
            deliver(service.clone(), event.get()).await? || deliver(service, event.get()).await?;
        assert_eq!(succeeded, !event.get().contains("aws:kafka"));
    }
    let calls: Vec<&RawValue> = serde_json::from_str(include_str!("../tests/formats/calls.json"))?;
    assert!(deliver(inbox().build()?.handler(charge), calls[0].get()).await?);
    let results: Vec<&RawValue> =
        serde_json::from_str(include_str!("../tests/formats/results.json"))?;
    assert!(deliver(inbox().build()?.handler(report), results[0].get()).await?);
    let claim = "BEGIN; SELECT lambda_inbox.claim('payments', 'from-sql')";
    for sql in [claim, "COMMIT"] {
        sqlx::raw_sql(sql).execute(&mut connection).await?;
    }
    Ok(())
}
