//! Charges a card once for each payment attempt.

pub mod provider;

use lambda_inbox::key::JsonPointer;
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
        let call = provider.post("/charges", &request, &[402]);
        let charge: Charge = once_json(tx, "charge", &request, call)
            .check(async {
                let charges: Vec<Charge> = provider.search("/charges", id).await?;
                let found = charges.into_iter().find(|charge| charge.reference == *id);
                found.ok_or_else(|| CallError::not_done("no charge found"))
            })
            .await?;
        sqlx::query("INSERT INTO charge VALUES ($1, $2, $3, $4)")
            .bind(id)
            .bind(&payment.order_id)
            .bind(charge.id)
            .bind(charge.status)
            .execute(tx)
            .await?;
        Ok(())
    });
    let inbox = Inbox::builder_from_env("payments")?.key(JsonPointer::new("/attempt_id"));
    lambda_inbox::run(inbox.build()?.handler(handler)).await
}
