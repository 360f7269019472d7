// Takes an order from SNS, saves it once, and asks the next service for its payment.

use lambda_inbox::envelope::Envelope;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BuildError, HandlerError, InboxBuilder, InboxService, Message};
use serde_json::json;

const PAYMENTS_QUEUE: &str = "arn:aws:sqs:us-east-1:123456789012:payments";

#[derive(serde::Deserialize)]
struct OrderPlaced {
    order: Order,
}

#[derive(serde::Deserialize)]
struct Order {
    id: String,
    amount: i32,
}

async fn save(message: &Message<OrderPlaced>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let Order { id, amount } = &message.body.order;
    sqlx::query("INSERT INTO orders (id, amount) VALUES ($1, $2)")
        .bind(id)
        .bind(amount)
        .execute(&mut *tx)
        .await?;
    let payment = json!({ "payment_id": id, "amount": amount });
    outbox::publish(tx, Outgoing::json(PAYMENTS_QUEUE, &payment)).await?;
    Ok(())
}

/// `main` calls `lambda_inbox::run(service(Inbox::builder_from_env("orders")?)?).await`.
fn service(builder: InboxBuilder) -> Result<InboxService, BuildError> {
    let inbox = builder
        .unwrap([Envelope::Sns])
        .key(JsonPointer::new("/order/id"))
        .build()?;
    Ok(inbox.handler(save))
}
