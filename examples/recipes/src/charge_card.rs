//! Charges each order's card once, although the card service has no idempotency keys.

use lambda_inbox::{CallError, Handler, Message, handler_fn, once, sqlx};
use reqwest::StatusCode;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a handler that charges an order's card, and stores the charge's ID.
pub fn pay(cards: Cards) -> impl Handler<Order> {
    handler_fn(async move |message: &Message<Order>, tx| {
        let order = &message.body;
        let charge_id = once("charge", order.id, cards.charge(order))
            .check(async {
                let found = cards.find(order.id).await?;
                found.ok_or_else(|| CallError::not_done("no charge found"))
            })
            .await?;
        sqlx::query("INSERT INTO charge VALUES ($1, $2) ON CONFLICT DO NOTHING")
            .bind(order.id)
            .bind(charge_id)
            .execute(tx)
            .await?;
        Ok(())
    })
}

/// A customer's order.
#[derive(Debug, serde::Deserialize, serde::Serialize)]
pub struct Order {
    id: i64,
    amount: i64,
}

/// The client of the card service.
#[derive(Clone, Debug)]
pub struct Cards {
    /// The HTTP client, which must not retry.
    pub http: reqwest::Client,
    /// The URL of the service's charges.
    pub url: String,
}

#[derive(serde::Deserialize)]
struct Charge {
    id: String,
}

impl Cards {
    /// Charges the order's card, and returns the charge's ID.
    async fn charge(&self, order: &Order) -> Result<String, CallError> {
        let request = self.http.post(&self.url).json(order);
        let response = request.timeout(TIMEOUT).send().await?;
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            return Err(CallError::not_done("the card service is busy"));
        }
        let charge: Charge = response.error_for_status()?.json().await?;
        Ok(charge.id)
    }

    /// Returns the ID of the order's charge, if it has one.
    async fn find(&self, order_id: i64) -> reqwest::Result<Option<String>> {
        let request = self.http.get(format!("{}?order={order_id}", self.url));
        let response = request.timeout(TIMEOUT).send().await?;
        let mut charges: Vec<Charge> = response.error_for_status()?.json().await?;
        Ok(charges.pop().map(|charge| charge.id))
    }
}
