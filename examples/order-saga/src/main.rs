//! An order that three services work on. Each has a queue, a consumer and tables of its own, and tells the next one by its
//! outbox.
//!
//! ```text
//! placed --> order --charge--> payment --reserve--> stock --confirmed--> order
//!                                 ^                   |
//!                                 |                   | nothing left
//!                                 +------refund-------+
//!                                 |
//!                                 +-----cancelled----> order
//! ```
//!
//! No transaction spans two services, so the customer has paid before the stock is known to be empty. The way back is a message
//! as well: payment returns the money, then the order is cancelled. Each step has its effect exactly once, and its message
//! goes out if and only if the effect has committed. So no order stays halfway.
//!
//! # Running it
//!
//! Deploy the binary three times, with `STEP` = `order`, `payment` or `stock`, and with the queues' ARNs in `ORDER_QUEUE`,
//! `PAYMENT_QUEUE` and `STOCK_QUEUE`. The rest of the environment is that of every consumer. With `LAMBDA_INBOX_SEND_OUTBOX=on`
//! each step sends its messages at once. `lambda-inbox-operate` sends the rest.

mod messages;
mod order;
mod payment;
mod stock;

use lambda_inbox::{Inbox, OutboxIds};
use std::env::var;

/// Where each service is reached.
struct Queues {
    order: String,
    payment: String,
    stock: String,
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let queues = Queues {
        order: var("ORDER_QUEUE")?,
        payment: var("PAYMENT_QUEUE")?,
        stock: var("STOCK_QUEUE")?,
    };
    let step = var("STEP")?;
    // The name is part of every key, so it stays the same for ever.
    let inbox = Inbox::builder_from_env(format!("saga-{step}"))?
        .outbox_ids(OutboxIds::Lasting)
        .build()?;
    let service = match step.as_str() {
        "order" => inbox.handler(order::Orders(queues)),
        "payment" => inbox.handler(payment::Payments(queues)),
        "stock" => inbox.handler(stock::Stock(queues)),
        _ => return Err("STEP must be order, payment or stock".into()),
    };
    lambda_inbox::run(service).await
}
