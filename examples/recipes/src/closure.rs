//! A handler that captures an HTTP client and a setting.

use lambda_inbox::{BoxError, Handler, Inbox, Message, handler_fn, sqlx};

/// A customer's order.
#[derive(Debug, serde::Deserialize)]
pub struct Order {
    item: i64,
}

/// Returns a handler that stores each order and notifies the service at the URL `carrier`.
/// That service never forgets an idempotency key. Otherwise the request would need `once`.
pub fn ship(http: reqwest::Client, carrier: String) -> impl Handler<Order> {
    handler_fn(async move |order: &Message<Order>, tx| {
        sqlx::query("INSERT INTO sale (item) VALUES ($1)")
            .bind(order.body.item)
            .execute(&mut *tx)
            .await?;
        http.post(&carrier)
            .header("Idempotency-Key", order.idempotency_key())
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    })
}

/// Runs the function.
pub async fn run(http: reqwest::Client, carrier: String) -> Result<(), BoxError> {
    let inbox = Inbox::from_env("shipping")?;
    lambda_inbox::run(inbox.handler(ship(http, carrier))).await
}
