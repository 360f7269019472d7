//! Added to the generated project. The database is private, so the checks read these log lines.

use crate::Payment;
use lambda_inbox::lambda_runtime::LambdaEvent;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, InboxEvent, Message};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;

/// Logs each payment of a batch as `ID:RECEIVE_COUNT`, before the inbox sees it.
pub fn log_batch(event: LambdaEvent<InboxEvent>) -> LambdaEvent<InboxEvent> {
    let json = json!(event.payload);
    let records = json["Records"].as_array().into_iter().flatten();
    let deliveries = records.filter_map(|record| {
        let body: Value = serde_json::from_str(record["body"].as_str()?).ok()?;
        let count = record["attributes"]["ApproximateReceiveCount"].as_str()?;
        Some(format!("{}:{count}", body["id"].as_str()?))
    });
    log("batch", deliveries.collect());
    event
}

/// Runs the generated handler, and logs the payment's ID followed by all rows of the table. A flaky
/// payment fails on its first delivery, after it has written its row. `blocked` always fails.
pub async fn save(message: &Message<Payment>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    crate::save(message, tx).await?;
    let id = &message.body.id;
    if id.starts_with("flaky") && message.receive_count().get() == 1 {
        return Err(std::io::Error::other("this payment fails once on purpose").into());
    }
    if id == "blocked" {
        return Err(std::io::Error::other("this payment always fails on purpose").into());
    }
    let query = sqlx::query_scalar("SELECT id FROM payment ORDER BY position");
    let rows: Vec<String> = query.fetch_all(tx).await?;
    log("handled", [vec![id.clone()], rows].concat());
    Ok(())
}

fn log(kind: &str, items: Vec<String>) {
    let time = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
    println!("EVIDENCE {time} {kind} {}", items.join(","));
}
