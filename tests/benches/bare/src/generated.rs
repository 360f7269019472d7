//! A copy of the function that `init` generates. The benchmark checks that it is current.

use lambda_inbox::key::JsonPointer;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Inbox, Message, lambda_runtime};
use serde::Deserialize;

#[derive(Deserialize)]
struct Payment {
    id: String,
    account: String,
    amount: i64,
}

/// Writes through `tx` commit exactly once. If the handler returns an error, they roll back and
/// the message is retried.
async fn save(message: &Message<Payment>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let payment = &message.body;
    if payment.amount <= 0 {
        return Err(HandlerError::permanent("the amount is not positive"));
    }
    sqlx::query("INSERT INTO payment (id, account, amount) VALUES ($1, $2, $3)")
        .bind(&payment.id)
        .bind(&payment.account)
        .bind(payment.amount)
        .execute(&mut *tx)
        .await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    // Messages with the same `id` are duplicates. Never change the consumer name: it is stored
    // with every key, and the deployment passes the same name to `prune`.
    let inbox = Inbox::builder_from_env("payments")?
        .key(JsonPointer::new("/id"))
        .build()?;
    lambda_inbox::run(inbox.handler(save)).await
}
