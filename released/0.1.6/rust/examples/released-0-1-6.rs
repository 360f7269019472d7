//! An operate function, and a consumer with its own subscriber. The variable `PROGRAM` selects one.

// This code is never edited, so it cannot follow deprecations and new lints.
#![allow(warnings, clippy::all)]

use lambda_inbox::sqlx::{self, PgPool};
use lambda_inbox::{BoxError, HandlerError, Inbox, Message, handler_fn, second_pool_layer};
use std::time::Duration;
use tracing_subscriber::{EnvFilter, fmt, prelude::*};

fn main() -> Result<(), lambda_inbox_functions::Error> {
    match std::env::var("PROGRAM").as_deref() {
        Ok("operate") => lambda_inbox_functions::run_operate(),
        Ok("poison-retry") => consume(Some(Duration::from_secs(1))),
        _ => consume(None),
    }
}

#[tokio::main]
async fn consume(poison_delay: Option<Duration>) -> Result<(), BoxError> {
    tracing_subscriber::registry()
        .with(fmt::layer().json().with_current_span(false))
        .with(second_pool_layer(EnvFilter::new("info")))
        .init();
    let mut inbox = Inbox::builder_from_env("shop")?;
    if let Some(delay) = poison_delay {
        inbox = inbox.poison_retry(delay);
    }
    let pool = PgPool::connect_lazy(&std::env::var("DATABASE_URL")?)?;
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        println!("handling {}", message.body);
        let insert = sqlx::query("INSERT INTO booking VALUES ($1)").bind(&message.body);
        match message.body.as_str() {
            "fail" => return Err(HandlerError::retry("not now")),
            "poison" => return Err(HandlerError::permanent("never")),
            "pool" => insert.execute(&pool).await?,
            _ => insert.execute(tx).await?,
        };
        Ok(())
    });
    lambda_inbox::run(inbox.build()?.text_handler(handler)).await
}
