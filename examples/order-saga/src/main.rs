//! A saga in which three services process an order. Each service has its own queue, consumer and
//! tables, and notifies the next service through its outbox.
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
//! No transaction spans two services, so the customer has already paid when an item turns out to be
//! sold out. Compensation also uses messages: the payment service refunds the money, and then the
//! order is cancelled. Each step takes effect exactly once, and its message is sent if and only if
//! that effect has committed, so no order is left half finished.
//!
//! # Deploying the example
//!
//! Deploy the binary three times, with `STEP` set to `order`, `payment` or `stock`, and with the
//! queues' ARNs in `ORDER_QUEUE`, `PAYMENT_QUEUE` and `STOCK_QUEUE`. The other environment
//! variables are the same as for any consumer. With `LAMBDA_INBOX_SEND_OUTBOX=on`, each step sends
//! its own messages right after it commits. `lambda-inbox-operate` sends any that remain.

mod messages;
mod order;
mod payment;
mod stock;

use lambda_inbox::Inbox;
use std::env::var;

/// The ARN of each service's queue.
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
    // The consumer name is part of every key, so it must never change.
    let inbox = Inbox::builder_from_env(format!("saga-{step}"))?.build()?;
    let service = match step.as_str() {
        "order" => inbox.handler(order::Orders(queues)),
        "payment" => inbox.handler(payment::Payments(queues)),
        "stock" => inbox.handler(stock::Stock(queues)),
        _ => return Err("STEP must be order, payment or stock".into()),
    };
    lambda_inbox::run(service).await
}
