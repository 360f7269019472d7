//! A user's programs, for tests that need a process. The variable `PROGRAM` chooses one.

// This code is never edited, so it cannot follow deprecations and new lints.
#![allow(warnings, clippy::all)]

use lambda_inbox::emf::Emf;
use lambda_inbox::lambda_runtime::{self, service_fn};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::tables::Schema;
use lambda_inbox::{BoxError, Connector, HandlerError, Inbox, Message};
use lambda_inbox_functions::{FunctionSettings, OwnTables, migrate, migrate_with, operate, prune};
use std::time::Duration;
use tokio::time::Instant;
use tower::Layer;

async fn book(
    message: &Message<String>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    sqlx::query("INSERT INTO booking VALUES ($1)")
        .bind(&message.body)
        .execute(&mut *connection)
        .await?;
    match message.body.as_str() {
        "fail" => return Err(HandlerError::retry("not now")),
        "poison" => return Err(HandlerError::permanent("never")),
        "ignore an error" => drop(sqlx::query("SELECT 1 / 0").execute(connection).await),
        to if to.starts_with("arn:") => {
            outbox::publish(connection, Outgoing::text(to, "booked")).await?;
        }
        _ => {}
    }
    Ok(())
}

fn own_tables(connection: &mut PgConnection) -> OwnTables<'_> {
    Box::pin(async move {
        sqlx::query("INSERT INTO booking VALUES ('migrated')")
            .execute(connection)
            .await?;
        Ok(())
    })
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    match std::env::var("PROGRAM").as_deref() {
        Ok("own-runtime") => {
            lambda_inbox::install_log();
            let emf = Emf::install()?;
            emf.write();
            let inbox = Inbox::builder_from_env("shop")?.build()?;
            lambda_runtime::run(emf.layer(inbox.text_handler(book))).await
        }
        Ok("relay") => {
            let until = Instant::now() + Duration::from_secs(30);
            let mut connection = Connector::from_env()?.connect(until).await?;
            let relayed = outbox::relay(&mut connection, &Schema::default(), until).await?;
            println!("{}", serde_json::to_string(&relayed)?);
            Ok(())
        }
        Ok("own-tables") => {
            lambda_runtime::run(service_fn(|event| migrate_with(event, own_tables))).await
        }
        Ok("migrate") => lambda_runtime::run(service_fn(migrate)).await,
        Ok("operate") => lambda_runtime::run(service_fn(operate)).await,
        Ok("prune") => {
            FunctionSettings::from_env()?;
            lambda_runtime::run(service_fn(prune)).await
        }
        _ => lambda_inbox::run(Inbox::from_env("shop")?.text_handler(book)).await,
    }
}
