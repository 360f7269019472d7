//! The client of an accounting API that has no idempotency keys, but can search by reference.

use crate::invoice::Invoice;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{BoxError, CallError, HandlerError, once_json};
use lambda_inbox_edi::Party;
use reqwest::{Client, Url, redirect, retry};
use serde_json::{Value, json};
use std::time::Duration;

/// The statuses with which the API refuses a request without acting.
const REFUSED: [u16; 6] = [400, 401, 403, 404, 422, 429];
const INVALID_URL: &str = "ACCOUNTING_URL must start with https:// or http://, without credentials, \
    a query string or a fragment";

#[derive(Clone)]
pub(crate) struct Accounting {
    http: Client,
    invoices: Url,
}

impl Accounting {
    /// Returns `None` if `ACCOUNTING_URL` is not set.
    pub(crate) fn from_env() -> Result<Option<Self>, BoxError> {
        let url = std::env::var("ACCOUNTING_URL").unwrap_or_default();
        if url.is_empty() {
            return Ok(None);
        }
        let invoices = Url::parse(&format!("{}/invoices", url.trim().trim_end_matches('/')))
            .ok()
            .filter(is_plain_http_url)
            .ok_or(INVALID_URL)?;
        let http = Client::builder()
            .connect_timeout(Duration::from_secs(2))
            .timeout(Duration::from_secs(7))
            .pool_max_idle_per_host(0)
            .redirect(redirect::Policy::none())
            .retry(retry::never())
            .build()?;
        Ok(Some(Self { http, invoices }))
    }

    /// Creates the invoice unless an earlier delivery has, and returns the API's answer.
    pub(crate) async fn create_once(
        &self,
        tx: &PgConnection,
        supplier: &Party,
        buyer: &Party,
        invoice: &Invoice,
    ) -> Result<Value, HandlerError> {
        // The routing addresses are omitted, because a resend may come from another department.
        let supplier = [supplier.id(), supplier.qualifier()];
        let buyer = [buyer.id(), buyer.qualifier()];
        // Two suppliers may use the same number. JSON keeps the parts apart, whatever they contain.
        let reference = json!([supplier, buyer, invoice.number]).to_string();
        // A resend may write 119.00 as 119, which must not change the request.
        let (whole, cents) = invoice
            .amount
            .split_once('.')
            .unwrap_or((&invoice.amount, ""));
        let request = json!({
            "reference": reference,
            "supplier": supplier.join(":"),
            "number": invoice.number,
            "amount": format!("{whole}.{cents:0<2}"),
            "currency": invoice.currency,
        });
        // The key's scope also has routing addresses, which may change, so scopes share the call.
        let answer = once_json(tx, "create-invoice", &request, self.create(&request))
            .id(&reference)
            .shared()
            .check(self.find(&reference))
            .await?;
        // The check searches by reference, so it can find another invoice that had the same number.
        if number(&answer["amount"]) != invoice.amount.parse().ok()
            || answer["currency"] != invoice.currency
        {
            let reason = "the API has another total, so this invoice number was already used";
            return Err(HandlerError::permanent(reason));
        }
        Ok(answer)
    }

    async fn create(&self, invoice: &Value) -> Result<Value, CallError> {
        let request = self.http.post(self.invoices.clone()).json(invoice);
        let response = match request.send().await {
            Err(error) if error.is_connect() => return Err(CallError::not_done(error)),
            other => other?,
        };
        match response.status() {
            status if status.is_success() => Ok(response.json().await?),
            status if REFUSED.contains(&status.as_u16()) => {
                Err(CallError::not_done(format!("status {status}")))
            }
            status => Err(format!("status {status}").into()),
        }
    }

    /// Returns `not_done` only if the search succeeds without a match, because a failure proves nothing.
    async fn find(&self, reference: &str) -> Result<Value, CallError> {
        let mut url = self.invoices.clone();
        url.query_pairs_mut().append_pair("reference", reference);
        let response = self.http.get(url).send().await?.error_for_status()?;
        for found in response.json::<Vec<Value>>().await? {
            let found_reference = found["reference"].as_str();
            if found_reference.ok_or("a result's reference is not a string")? == reference {
                return Ok(found);
            }
        }
        Err(CallError::not_done("no invoice found"))
    }
}

/// After an empty host, a query string or a fragment, `/invoices` would not be part of the path.
fn is_plain_http_url(url: &Url) -> bool {
    matches!(url.scheme(), "https" | "http")
        && !url.authority().contains('@')
        && url.path().ends_with("/invoices")
        && url.query().is_none()
        && url.fragment().is_none()
}

/// Reads an amount for a comparison only. An API may return `"119.00"` as `119`.
fn number(amount: &Value) -> Option<f64> {
    amount.as_f64().or_else(|| amount.as_str()?.parse().ok())
}
