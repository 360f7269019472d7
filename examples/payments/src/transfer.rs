//! The effect of a payment.

use crate::payment::Payment;
use lambda_inbox::HandlerError;
use lambda_inbox::sqlx::{self, PgConnection};

/// Updates both balances and records the payment, in the same transaction as the message's key.
pub(crate) async fn transfer(
    payment: &Payment,
    conn: &mut PgConnection,
) -> Result<(), HandlerError> {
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
    // Always lock accounts in the same order, so that opposite payments cannot deadlock.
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
            // The account may be opened or funded later, so retry the message.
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
