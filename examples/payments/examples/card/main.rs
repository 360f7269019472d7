//! The payments function for the demo's `--card` option. It also charges a card for each payment,
//! and uses `once` because a rollback cannot undo a charge.

mod client;
#[path = "../../src/payment.rs"]
mod payment;
#[path = "../../src/transfer.rs"]
mod transfer;

use std::time::Duration;

use client::Cards;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::{CallError, Inbox, Message, handler_fn, once};
use payment::Payment;
use transfer::transfer;

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let cards = Cards::from_env().ok_or("CARD_PROVIDER_URL is not set")?;
    let check_after = Duration::from_millis(std::env::var("CHECK_AFTER_MS")?.parse()?);
    let pay = handler_fn(async move |message: &Message<Payment>, conn| {
        transfer(&message.body, conn).await?;
        let id = &message.body.payment_id;
        once(conn, "charge", &[id], async { Ok(cards.charge(id).await?) })
            .check(async {
                let found = cards.find(id).await?;
                found.ok_or_else(|| CallError::not_done("the payment has no charge"))
            })
            .check_after(check_after)
            .await?;
        Ok(())
    });
    let inbox = Inbox::builder_from_env("payments")?.key(JsonPointer::new("/payment_id"));
    lambda_inbox::run(inbox.build()?.handler(pay)).await
}
