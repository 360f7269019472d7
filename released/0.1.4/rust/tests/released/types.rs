//! Signatures that the tests do not call. It is enough that they compile.

use lambda_inbox::connect::DatabaseEnvError;
use lambda_inbox::{Connector, HandlerError, HandlerFn, Message, dynamodb, redis};

fn on_dynamodb(table: String) -> impl dynamodb::Handler<String> {
    dynamodb::handler_fn(async move |message: &Message<String>, reads| {
        let _: (&str, &dynamodb::Client) = (&table, reads);
        Ok(vec![])
    })
}

fn on_redis(sender: String) -> impl redis::Handler<String> {
    redis::handler_fn(async move |message: &Message<String>| {
        println!("{sender} writes to {}", message.body);
        Ok(())
    })
}

async fn call(
    function: impl HandlerFn<(u8,), Result<(), HandlerError>>,
) -> Result<(), HandlerError> {
    function.start((1,)).await
}

fn behind_pgbouncer(connector: Connector) -> Connector {
    connector.pooled_with_tracking()
}

fn is_wrong_url(error: DatabaseEnvError) -> bool {
    matches!(error, DatabaseEnvError::UrlPart { .. })
}

const ITEM_ATTRIBUTES: [&str; 2] = [dynamodb::item::FUNCTION_NAME, dynamodb::item::QUEUE];
