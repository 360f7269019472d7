//! Charges a card once for each payment attempt.

pub mod provider;

use lambda_inbox::{BoxError, CallError, Inbox, Message, handler_fn, once_json, sqlx};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Deserialize)]
struct Payment {
    attempt_id: String,
    order_id: String,
    card: String,
    amount: i64,
}

#[derive(Deserialize, Serialize)]
struct Charge {
    id: String,
    reference: String,
    status: String,
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let provider = provider::Provider::from_env()?;
    let handler = handler_fn(async move |message: &Message<Payment>, tx| {
        let payment = &message.body;
        let id = &payment.attempt_id;
        let request = json!({ "reference": id, "card": payment.card, "amount": payment.amount });
        let charge: Charge = once_json("charge", id, provider.post("/charges", &request, &[402]))
            .check(async {
                let charges: Vec<Charge> = provider.search("/charges", id).await?;
                let found = charges.into_iter().find(|charge| charge.reference == *id);
                found.ok_or_else(|| CallError::not_done("no charge found"))
            })
            .await?;
        sqlx::query("INSERT INTO charge VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING")
            .bind(id)
            .bind(&payment.order_id)
            .bind(charge.id)
            .bind(charge.status)
            .execute(tx)
            .await?;
        Ok(())
    });
    lambda_inbox::run(Inbox::from_env("payments")?.handler(handler)).await
}
