//! The payment provider's client. Adapt the paths, fields and statuses to your provider.

use aws_config::{BehaviorVersion, timeout::TimeoutConfig};
use aws_smithy_http_client::tls::{self, rustls_provider::CryptoMode};
use lambda_inbox::{BoxError, CallError};
use reqwest::{Client, redirect, retry};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// At most a quarter of the function's `Timeout` in template.yaml.
const TIMEOUT: Duration = Duration::from_secs(7);

#[derive(Serialize)]
pub(crate) struct ChargeRequest<'a> {
    /// A UUID that is the same in every attempt of this charge.
    pub(crate) reference: String,
    pub(crate) card: &'a str,
    pub(crate) amount: i64,
}

/// `once` stores this as JSON, so a new field needs `#[serde(default)]` to read older results.
#[derive(Deserialize, Serialize)]
pub(crate) struct Charge {
    pub(crate) id: String,
    pub(crate) status: Status,
    reference: String,
}

/// List only final statuses. Any other, such as `pending`, fails to deserialize, so `once` treats
/// the outcome as unknown and calls `find_charge` on a later delivery.
#[derive(Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    Accepted,
    Declined,
}

pub(crate) struct Provider {
    http: Client,
    charges_url: String,
    api_key: String,
}

impl Provider {
    pub(crate) async fn new(url: String, secret_arn: String) -> Result<Self, BoxError> {
        // Disable retries and redirects, which would send a second request without `once` knowing.
        // Disable pooling, because an idle connection can die while Lambda freezes the function.
        let http = Client::builder()
            .timeout(TIMEOUT)
            .retry(retry::never())
            .redirect(redirect::Policy::none())
            .pool_max_idle_per_host(0)
            .build()?;
        Ok(Self {
            http,
            charges_url: format!("{}/charges", url.trim_end_matches('/')),
            api_key: read_secret(secret_arn).await?,
        })
    }

    /// Returns `not_done` only if the card has certainly not been charged.
    pub(crate) async fn charge(&self, request: &ChargeRequest<'_>) -> Result<Charge, CallError> {
        let post = self
            .http
            .post(&self.charges_url)
            .bearer_auth(&self.api_key)
            .header("Idempotency-Key", &request.reference)
            .json(request);
        let response = match post.send().await {
            Err(error) if error.is_connect() => return Err(CallError::not_done(error)),
            other => other?,
        };
        match response.status().as_u16() {
            // With 402, the provider returns a declined charge.
            200 | 201 | 402 => Ok(response.json().await?),
            status @ (400 | 401 | 403 | 404 | 422 | 429) => Err(CallError::not_done(format!(
                "the provider refused the charge with status {status}"
            ))),
            status => Err(format!("the provider responded with status {status}").into()),
        }
    }

    /// Returns `not_done` only if the search succeeds and finds nothing. Unlike in `charge`, a
    /// connection error must not return it, or the card can be charged twice. If your provider
    /// paginates its results, read every page.
    pub(crate) async fn find_charge(&self, reference: &str) -> Result<Charge, CallError> {
        let url = format!("{}?reference={reference}", self.charges_url);
        let response = self.http.get(url).bearer_auth(&self.api_key).send().await?;
        let charges: Vec<Charge> = response.error_for_status()?.json().await?;
        charges
            .into_iter()
            .find(|charge| charge.reference == reference)
            .ok_or_else(|| CallError::not_done("the provider has no such charge"))
    }
}

async fn read_secret(arn: String) -> Result<String, BoxError> {
    let https = aws_smithy_http_client::Builder::new()
        .tls_provider(tls::Provider::Rustls(CryptoMode::Ring))
        .build_https();
    let config = aws_config::defaults(BehaviorVersion::latest())
        .http_client(https)
        .timeout_config(TimeoutConfig::builder().operation_timeout(TIMEOUT).build());
    let secrets = aws_sdk_secretsmanager::Client::new(&config.load().await);
    let secret = secrets.get_secret_value().secret_id(arn).send().await?;
    let key = secret.secret_string().ok_or("store the API key as text")?;
    Ok(key.trim().to_owned())
}
