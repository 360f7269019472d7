//! Fills the empty database of `DATABASE_URL` for a dump: see `tests/formats/README.md`.

use lambda_inbox::key::KeyStrategy;
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::postgres::PgConnectOptions;
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use lambda_inbox::tables::{Layout, Schema, create_time_ordered, migrate};
use lambda_inbox::{BoxError, HandlerError, Inbox, InboxEvent, Message};
use std::time::UNIX_EPOCH;
use tower::ServiceExt;

const QUEUE: &str = "arn:aws:sqs:eu-central-1:111122223333:invoices";

async fn handle(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let outgoing = match message.body.as_str() {
        "fails" => return Err("the card was declined".into()),
        "redriven" => Outgoing::text(QUEUE, "paid").attribute("amount", 12),
        body => Outgoing::text(format!("{QUEUE}.fifo"), body).group("shop"),
    };
    publish(tx, outgoing).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let options: PgConnectOptions = std::env::var("DATABASE_URL")?.parse()?;
    let mut connection = PgConnection::connect_with(&options).await?;
    migrate(&mut connection, &Schema::default()).await?;
    create_time_ordered(&mut connection, &Schema::default()).await?;
    let inbox = || Inbox::builder("payments", options.clone());
    for inbox in [
        inbox(),
        inbox().key(KeyStrategy::attribute("payment-id")),
        inbox().layout(Layout::TimeOrdered),
    ] {
        let inbox = inbox.connections(1).failure_log(true).build()?;
        let event = InboxEvent::from_json(include_str!("../tests/formats/event.json"))?;
        let mut context = Context::default();
        context.deadline = (UNIX_EPOCH.elapsed()?.as_secs() + 60) * 1000;
        let event = LambdaEvent::new(event, context);
        inbox.text_handler(handle).oneshot(event).await?;
    }
    let claim = "BEGIN; SELECT lambda_inbox.claim('payments', 'from-sql')";
    for sql in [claim, "COMMIT"] {
        sqlx::raw_sql(sql).execute(&mut connection).await?;
    }
    Ok(())
}
