//! A consumer for `inboxctl verify`. The variable `WRAPPER` selects the code around its inbox.

// This code is never edited, so it cannot follow deprecations and new lints.
#![allow(warnings, clippy::all)]

use lambda_inbox::lambda_runtime::{self, LambdaEvent, service_fn};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{BoxError, HandlerError, Inbox, Message};
use serde_json::{Value, json};
use tower::Service;

async fn refuse(_: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
    Err(HandlerError::permanent("only probes are expected"))
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let consumer = std::env::var("CONSUMER")?;
    let wrapper = std::env::var("WRAPPER").unwrap_or_default();
    let mut inboxes = vec![Inbox::from_env(&consumer)?.text_handler(refuse)];
    if wrapper == "two-inboxes" {
        inboxes.push(Inbox::from_env(&format!("{consumer}-audit"))?.text_handler(refuse));
    }

    let handler = async |invocation: LambdaEvent<Value>| -> Result<Value, BoxError> {
        let (mut event, context) = invocation.into_parts();
        let records = event["Records"].as_array_mut().ok_or("no records")?;
        if wrapper == "first-record" {
            records.truncate(1);
        }
        if wrapper == "first-receive" {
            records.retain(|record| record["attributes"]["ApproximateReceiveCount"] == "1");
        }
        let mut failures = Vec::new();
        for mut inbox in inboxes.clone() {
            let payload = serde_json::from_str(&event.to_string())?;
            let response = inbox.call(LambdaEvent::new(payload, context.clone()));
            failures.extend(response.await?.batch_item_failures);
        }
        Ok(json!({"batchItemFailures": failures}))
    };
    lambda_runtime::run(service_fn(|invocation| handler(invocation))).await
}
