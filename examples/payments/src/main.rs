//! Moves money between accounts. Every source delivers a payment at least once; it is booked exactly once.

mod dynamodb;
mod payment;

use dynamodb::Body;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Inbox, Message};
use payment::Payment;

async fn handle(message: &Message<Body>, conn: &mut PgConnection) -> Result<(), HandlerError> {
    match &message.body {
        Body::Payment(payment) => book(payment, conn).await,
        Body::Change => match dynamodb::payment(message, conn).await? {
            Some(payment) => book(&payment, conn).await,
            None => Ok(()),
        },
    }
}

/// All of it commits together with the message's key, or none of it does.
async fn book(payment: &Payment, conn: &mut PgConnection) -> Result<(), HandlerError> {
    if payment.amount <= 0 {
        return Err(HandlerError::permanent("the amount is not positive"));
    }
    if payment.from == payment.to {
        return Err(HandlerError::permanent("both accounts are the same"));
    }

    let mut changes = [
        (&payment.from, -payment.amount),
        (&payment.to, payment.amount),
    ];
    // Everyone locks in the same order, so that payments in opposite directions cannot deadlock.
    changes.sort();
    for (account, change) in changes {
        let changed = sqlx::query(
            "UPDATE account SET balance = balance + $1 WHERE id = $2 AND balance + $1 >= 0",
        )
        .bind(change)
        .bind(account)
        .execute(&mut *conn)
        .await?;
        if changed.rows_affected() == 0 {
            // The account may be open or hold enough tomorrow, so retry the message.
            return Err("an account is not open or does not hold enough".into());
        }
    }

    sqlx::query(
        "INSERT INTO payment (payment_id, from_account, to_account, amount) VALUES ($1, $2, $3, $4)",
    )
    .bind(&payment.payment_id)
    .bind(&payment.from)
    .bind(&payment.to)
    .bind(payment.amount)
    .execute(&mut *conn)
    .await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let inbox = Inbox::from_env("payments")?;
    lambda_inbox::run(inbox.handler(handle)).await
}
