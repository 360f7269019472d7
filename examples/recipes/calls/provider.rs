//! The client of a provider that has no idempotency keys.

use lambda_inbox::{BoxError, CallError};
use reqwest::{Client, Url, redirect, retry};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;

/// The statuses with which your provider refuses a request without acting.
const REFUSED: [u16; 6] = [400, 401, 403, 404, 422, 429];
const INVALID_URL: &str = "PROVIDER_URL must start with https:// or http://, without credentials, \
    a query string or a fragment";

/// Opens a new connection for each request.
#[derive(Clone)]
pub struct Provider {
    http: Client,
    url: String,
}

impl Provider {
    /// Creates a client for `PROVIDER_URL`.
    pub fn from_env() -> Result<Self, BoxError> {
        let url = Url::parse(&std::env::var("PROVIDER_URL").unwrap_or_default())
            .ok()
            .filter(is_base_url)
            .ok_or(INVALID_URL)?;
        let url = url.as_str().trim_end_matches('/').to_owned();
        let http = Client::builder()
            .connect_timeout(Duration::from_secs(2))
            .timeout(Duration::from_secs(7))
            .pool_max_idle_per_host(0)
            .redirect(redirect::Policy::none())
            .retry(retry::never())
            .build()?;
        Ok(Self { http, url })
    }

    /// Returns the JSON body if the status is 2xx or in `accepted`.
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &Value,
        accepted: &[u16],
    ) -> Result<T, CallError> {
        let request = self.http.post(format!("{}{path}", self.url)).json(body);
        let response = match request.send().await {
            Err(error) if error.is_connect() || error.is_builder() => {
                return Err(CallError::not_done(error));
            }
            other => other?,
        };
        let status = response.status();
        if status.is_success() || accepted.contains(&status.as_u16()) {
            let body = response.text().await?;
            let json = if body.is_empty() { "null" } else { &body };
            Ok(serde_json::from_str(json)?)
        } else if REFUSED.contains(&status.as_u16()) {
            Err(CallError::not_done(format!("status {status}")))
        } else {
            Err(format!("status {status}").into())
        }
    }

    /// Never returns `not_done`, because a failed search proves nothing.
    pub async fn search<T: DeserializeOwned>(
        &self,
        path: &str,
        reference: &str,
    ) -> Result<Vec<T>, BoxError> {
        let query = [("reference", reference)];
        let url = Url::parse_with_params(&format!("{}{path}", self.url), query)?;
        let response = self.http.get(url).send().await?;
        Ok(response.error_for_status()?.json().await?)
    }
}

fn is_base_url(url: &Url) -> bool {
    matches!(url.scheme(), "https" | "http")
        && !url.authority().contains('@')
        && url.query().is_none()
        && url.fragment().is_none()
}
