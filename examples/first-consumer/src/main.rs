//! Charges the card of each confirmed order, exactly once.

use lambda_inbox::key::JsonPointer;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{CallError, Handler, Inbox, Message, OnceError, Permanent, once_json};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The two types of message in the queue.
#[derive(Deserialize)]
#[serde(tag = "type")]
enum Event {
    #[serde(rename = "order.confirmed")]
    Confirmed { order: Order },
    #[serde(rename = "order.cancelled")]
    Cancelled { order: Cancelled },
}

#[derive(Deserialize)]
struct Order {
    id: String,
    card: String,
    amount: i64,
}

#[derive(Deserialize)]
struct Cancelled {
    id: String,
}

#[derive(Deserialize, Serialize)]
struct Charge {
    is_paid: bool,
}

/// The reason why a message failed. SQS redelivers a failed message, and moves it to the
/// dead-letter queue after several attempts.
#[derive(Debug, thiserror::Error)]
enum OrderError {
    #[error("the card was declined")]
    Declined(#[source] Permanent),
    #[error("order {0} is not confirmed yet")]
    Unconfirmed(String),
    #[error("the card service failed")]
    CardService(#[from] OnceError),
    #[error("the database failed")]
    Database(#[from] sqlx::Error),
}

/// The handler, with the HTTP client and the URL that it needs to call the card service.
struct Orders {
    http: reqwest::Client,
    card_service: String,
}

impl Handler<Event> for Orders {
    type Error = OrderError;

    async fn handle(
        &self,
        event: &Message<Event>,
        connection: &mut PgConnection,
    ) -> Result<(), OrderError> {
        match &event.body {
            Event::Confirmed { order } => {
                sqlx::query("INSERT INTO orders (id, amount) VALUES ($1, $2)")
                    .bind(&order.id)
                    .bind(order.amount)
                    .execute(&mut *connection)
                    .await?;
                // Charge last, so that no card is charged for an order that the database rejects.
                let request = json!({ "card": order.card, "amount": order.amount });
                let charge = || self.charge(&request, event.idempotency_key());
                let call = once_json(connection, "charge", &request, charge());
                if !call.check_by_repeating(charge()).await?.is_paid {
                    return Err(OrderError::Declined(Permanent));
                }
            }
            Event::Cancelled { order } => {
                let cancelled = sqlx::query("UPDATE orders SET cancelled = true WHERE id = $1")
                    .bind(&order.id)
                    .execute(&mut *connection)
                    .await?;
                // A real shop would also refund the payment here.
                if cancelled.rows_affected() == 0 {
                    return Err(OrderError::Unconfirmed(order.id.clone()));
                }
            }
        }
        Ok(())
    }
}

impl Orders {
    /// Charges a card. This is also the call's check, because the card service answers a repeated
    /// idempotency key with its first result.
    async fn charge(&self, request: &Value, idempotency_key: String) -> Result<Charge, CallError> {
        let response = self
            .http
            .post(&self.card_service)
            .header("Idempotency-Key", idempotency_key)
            .json(request)
            .send()
            .await?;
        if response.status() == reqwest::StatusCode::PAYMENT_REQUIRED {
            return Ok(Charge { is_paid: false });
        }
        response.error_for_status()?;
        Ok(Charge { is_paid: true })
    }
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let orders = Orders {
        http: reqwest::Client::builder()
            .timeout(Duration::from_secs(5))
            .build()?,
        card_service: std::env::var("CARD_SERVICE").map_err(|_| "CARD_SERVICE is not set")?,
    };
    let inbox = Inbox::builder_from_env("orders")?
        .key(JsonPointer::new("/order/id").scope_at("/type"))
        .may_differ(["/sentAt"])
        .build()?;
    lambda_inbox::run(inbox.handler(orders)).await
}
