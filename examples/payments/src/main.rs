//! Moves money between accounts. Every event source delivers a payment at least once, and the inbox
//! ensures that it is processed exactly once.

mod dynamodb;
mod payment;
mod transfer;

use dynamodb::Body;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{HandlerError, Inbox, Message};
use transfer::transfer;

async fn handle(message: &Message<Body>, conn: &mut PgConnection) -> Result<(), HandlerError> {
    match &message.body {
        Body::Payment(payment) => transfer(payment, conn).await,
        Body::Change => match dynamodb::payment(message, conn).await? {
            Some(payment) => transfer(&payment, conn).await,
            None => Ok(()),
        },
    }
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let inbox = Inbox::from_env("payments")?;
    lambda_inbox::run(inbox.handler(handle)).await
}
