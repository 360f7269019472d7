//! A client for the demo's card provider, which has no idempotency keys.

use reqwest::{Client, Response, StatusCode};

#[derive(Clone)]
pub(crate) struct Cards {
    http: Client,
    url: String,
}

impl Cards {
    /// Returns `None` unless the demo runs with `--card`.
    pub(crate) fn from_env() -> Option<Self> {
        let url = std::env::var("CARD_PROVIDER_URL").ok()?;
        let http = Client::new();
        Some(Self { http, url })
    }

    /// Charges the card for a payment, and returns the charge's ID. Each request is a new charge.
    pub(crate) async fn charge(&self, payment_id: &str) -> reqwest::Result<String> {
        let response = self.http.post(self.charges_url(payment_id)).send().await?;
        body_of(response).await
    }

    /// Returns the ID of a payment's charge, if it has one.
    #[allow(dead_code, reason = "the variant without an inbox never searches")]
    pub(crate) async fn find(&self, payment_id: &str) -> reqwest::Result<Option<String>> {
        let response = self.http.get(self.charges_url(payment_id)).send().await?;
        match response.status() {
            StatusCode::NOT_FOUND => Ok(None),
            _ => body_of(response).await.map(Some),
        }
    }

    fn charges_url(&self, payment_id: &str) -> String {
        format!("{}/payments/{payment_id}/charges", self.url)
    }
}

async fn body_of(response: Response) -> reqwest::Result<String> {
    response.error_for_status()?.text().await
}
