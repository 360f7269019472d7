//! The consumer behind the tests of `inboxctl ui`. It books an order under its number, and tells the parcel service.
//! Its argument is the consumer's name.

use lambda_inbox::key::JsonPointer;
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BoxError, HandlerError, Inbox, Message, once};
use serde::Deserialize;
use serde_json::json;
use std::time::Duration;

#[derive(Deserialize)]
struct Order {
    id: String,
    item: String,
    /// The names of the calls to make first. The one named `lost` gets no response.
    #[serde(default)]
    calls: Vec<String>,
}

/// Retries after a second, so that a failing message reaches the DLQ quickly.
async fn handle(message: &Message<Order>, conn: &mut PgConnection) -> Result<(), HandlerError> {
    let booked = book(&message.body, conn).await;
    booked.map_err(|error| HandlerError::retry_after(Duration::from_secs(1), error))
}

async fn book(order: &Order, conn: &mut PgConnection) -> Result<(), BoxError> {
    let Order { id, item, calls } = order;
    for name in calls {
        let call = async {
            match name.as_str() {
                "lost" => Err("the response was lost".into()),
                _ => Ok("accepted".to_owned()),
            }
        };
        once(conn, name, &json!({ "order": id }), call)
            .check_after(Duration::ZERO)
            .await?;
    }
    let sql = "INSERT INTO orders (id, price) SELECT $1, price FROM prices WHERE item = $2";
    let booked = sqlx::query(sql).bind(id).bind(item).execute(&mut *conn);
    if booked.await?.rows_affected() == 0 {
        return Err(format!("the price list has no item {item}").into());
    }
    let parcels = "arn:aws:sqs:eu-central-1:000000000000:parcels";
    outbox::publish(conn, Outgoing::json(parcels, id)).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let consumer = std::env::args().nth(1).ok_or("pass the consumer's name")?;
    let inbox = Inbox::builder_from_env(&consumer)?.key(JsonPointer::new("/id").scope("shop"));
    lambda_inbox::run(inbox.build()?.handler(handle)).await
}
