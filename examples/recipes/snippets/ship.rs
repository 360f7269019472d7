// Tells the next service through the outbox.

use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Message};

#[derive(serde::Deserialize)]
struct Order {
    id: i64,
}

async fn ship(order: &Message<Order>, connection: &mut PgConnection) -> Result<(), HandlerError> {
    let shipped = sqlx::query("UPDATE orders SET state = 'shipped' WHERE id = $1")
        .bind(order.body.id)
        .execute(&mut *connection)
        .await?;
    if shipped.rows_affected() == 0 {
        return Err(HandlerError::retry("the order does not exist"));
    }
    let queue = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo"; // better from a variable of yours
    let invoice = Outgoing::json(queue, &serde_json::json!({ "order": order.body.id }));
    outbox::publish(connection, invoice.group(order.body.id)).await?; // a standard queue needs no group
    Ok(())
}
