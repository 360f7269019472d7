//! Sends each user one welcome email through SES.

use aws_sdk_sesv2::Client;
use aws_sdk_sesv2::config::retry::RetryConfig;
use aws_sdk_sesv2::config::timeout::TimeoutConfig;
use aws_sdk_sesv2::config::{Builder, http::HttpResponse};
use aws_sdk_sesv2::error::BuildError;
use aws_sdk_sesv2::operation::send_email::builders::SendEmailFluentBuilder;
use aws_sdk_sesv2::types::{Body, Content, Destination, EmailContent};
use lambda_inbox::{CallError, Handler, Message, handler_fn, once};
use std::time::Duration;

/// The sender's address, which must be verified in SES.
pub const SENDER: &str = "hello@example.com";

/// A user who has signed up.
#[derive(Debug, serde::Deserialize)]
pub struct User {
    id: i64,
    email: String,
}

/// Returns a handler that sends the email. Create `config` from your `SdkConfig`, with
/// `Builder::from`.
pub fn welcome(config: Builder) -> impl Handler<User> {
    let timeout = TimeoutConfig::builder().operation_timeout(Duration::from_secs(10));
    let config = config.timeout_config(timeout.build());
    let ses = Client::from_conf(config.retry_config(RetryConfig::disabled()).build());
    handler_fn(async move |user: &Message<User>, _tx| {
        let email = welcome_email(&ses, &user.body)?;
        once("welcome", user.body.id, async {
            match email.send().await {
                Ok(sent) => Ok(sent.message_id.unwrap_or_default()),
                Err(error) if is_4xx(error.raw_response()) => Err(CallError::not_done(error)),
                Err(error) => Err(error.into()),
            }
        })
        .await?;
        Ok(())
    })
}

fn welcome_email(ses: &Client, user: &User) -> Result<SendEmailFluentBuilder, BuildError> {
    let subject = Content::builder().data("Welcome").build()?;
    let text = Content::builder()
        .data("Thank you for signing up.")
        .build()?;
    let message = aws_sdk_sesv2::types::Message::builder()
        .subject(subject)
        .body(Body::builder().text(text).build())
        .build();
    Ok(ses
        .send_email()
        .from_email_address(SENDER)
        .destination(Destination::builder().to_addresses(&user.email).build())
        .content(EmailContent::builder().simple(message).build()))
}

fn is_4xx(response: Option<&HttpResponse>) -> bool {
    response.is_some_and(|response| response.status().is_client_error())
}
