//! Sends each user one welcome email through SES.

use aws_config::{BehaviorVersion, retry::RetryConfig, timeout::TimeoutConfig};
use aws_sdk_sesv2::types::{self, Body, Content, Destination, EmailContent};
use aws_sdk_sesv2::{Client, error::SdkError, operation::send_email::SendEmailError};
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
use hyper_util::client::legacy::Error as HttpError;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::{BoxError, CallError, Inbox, Message, handler_fn, once, sqlx};
use std::{error::Error, iter::successors, time::Duration};

#[derive(serde::Deserialize)]
struct User {
    id: String,
    email: String,
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let sender = std::env::var("SENDER").map_err(|_| "set SENDER")?;
    let ses = ses_client().await;
    let handler = handler_fn(async move |message: &Message<User>, tx| {
        let user = &message.body;
        let text = |data: &str| Content::builder().data(data).build();
        let body = Body::builder().text(text("Thank you for signing up.")?);
        let content = types::Message::builder()
            .subject(text("Welcome")?)
            .body(body.build());
        let email = ses
            .send_email()
            .from_email_address(&sender)
            .destination(Destination::builder().to_addresses(&user.email).build())
            .content(EmailContent::builder().simple(content.build()).build());
        let email_id = once(tx, "welcome", &[&user.email], async {
            match email.send().await {
                Ok(sent) => Ok(sent.message_id.unwrap_or_default()),
                Err(error) if was_not_sent(&error) => Err(CallError::not_done(error)),
                Err(error) => Err(error.into()),
            }
        })
        .await?;
        sqlx::query("INSERT INTO welcome_email VALUES ($1, $2) ON CONFLICT DO NOTHING")
            .bind(&user.id)
            .bind(email_id)
            .execute(tx)
            .await?;
        Ok(())
    });
    let inbox = Inbox::builder_from_env("emails")?.key(JsonPointer::new("/id"));
    lambda_inbox::run(inbox.build()?.handler(handler)).await
}

/// Returns a client that never retries, and opens a new connection for each email.
async fn ses_client() -> Client {
    let http = aws_smithy_http_client::Builder::new()
        .pool_max_idle_per_host(0)
        .tls_provider(Provider::Rustls(CryptoMode::Ring));
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(Duration::from_secs(2))
        .operation_timeout(Duration::from_secs(7));
    let config = aws_config::defaults(BehaviorVersion::latest())
        .http_client(http.build_https())
        .timeout_config(timeouts.build())
        .retry_config(RetryConfig::disabled());
    Client::new(&config.load().await)
}

fn was_not_sent(error: &SdkError<SendEmailError>) -> bool {
    if let Some(response) = error.raw_response() {
        return response.status().is_client_error();
    }
    // The SDK's own `is_io` and `is_timeout` are also true for a lost response.
    successors(error.source(), |&cause| cause.source())
        .any(|cause| cause.downcast_ref().is_some_and(HttpError::is_connect))
}
