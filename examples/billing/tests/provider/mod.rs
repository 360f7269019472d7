//! A mock payment provider, which declines the card `expired`. It never deduplicates requests, like
//! a provider that has forgotten the idempotency key, so only `once` prevents a second charge.

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::routing::post;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Notify};

const API_KEY: &str = "test-key";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fault {
    Throttle,
    FailWithoutCharging,
    /// Makes the charge, but responds with an error. The next search fails too.
    LoseResponse,
    /// Makes the charge, and never responds.
    Hang,
}

#[derive(Default)]
pub(crate) struct Provider {
    /// The fault to inject into the next charge.
    pub(crate) fault: Mutex<Option<Fault>>,
    pub(crate) hanging: Notify,
    charges: Mutex<Vec<Value>>,
    fails_next_search: Mutex<bool>,
}

impl Provider {
    pub(crate) fn serve(listener: TcpListener) -> Arc<Self> {
        let provider = Arc::new(Self::default());
        let secret = json!({ "SecretString": API_KEY }).to_string();
        let routes = Router::new()
            .route("/charges", post(charge).get(search))
            // The handler's test also uses this server as Secrets Manager.
            .route("/", post(secret))
            .with_state(provider.clone());
        tokio::spawn(axum::serve(listener, routes).into_future());
        provider
    }

    /// Returns a line such as `ch-1 visa 500 accepted` for each charge.
    pub(crate) async fn statement(&self) -> Vec<String> {
        let line = |charge: &Value| {
            let fields = ["id", "card", "amount", "status"].map(|name| charge[name].to_string());
            fields.join(" ").replace('"', "")
        };
        self.charges.lock().await.iter().map(line).collect()
    }
}

async fn charge(
    State(provider): State<Arc<Provider>>,
    headers: HeaderMap,
    body: String,
) -> Result<(StatusCode, String), StatusCode> {
    authorize(&headers)?;
    let mut charge: Value = serde_json::from_str(&body).map_err(|_| StatusCode::BAD_REQUEST)?;
    let key = headers.get("idempotency-key").map(|key| key.as_bytes());
    if key != charge["reference"].as_str().map(str::as_bytes) {
        return Err(StatusCode::BAD_REQUEST);
    }
    let fault = provider.fault.lock().await.take();
    match fault {
        Some(Fault::Throttle) => return Err(StatusCode::TOO_MANY_REQUESTS),
        Some(Fault::FailWithoutCharging) => return Err(StatusCode::INTERNAL_SERVER_ERROR),
        Some(Fault::LoseResponse | Fault::Hang) | None => {}
    }

    let (code, status) = if charge["card"] == "expired" {
        (StatusCode::PAYMENT_REQUIRED, "declined")
    } else {
        (StatusCode::OK, "accepted")
    };
    let mut charges = provider.charges.lock().await;
    charge["id"] = json!(format!("ch-{}", charges.len() + 1));
    charge["status"] = json!(status);
    charges.push(charge.clone());
    drop(charges);

    if fault == Some(Fault::LoseResponse) {
        *provider.fails_next_search.lock().await = true;
        return Err(StatusCode::GATEWAY_TIMEOUT);
    }
    if fault == Some(Fault::Hang) {
        provider.hanging.notify_one();
        std::future::pending::<()>().await;
    }
    Ok((code, charge.to_string()))
}

/// Returns an unrelated charge followed by the matching ones, to catch a `check` that uses the
/// first result without comparing its reference.
async fn search(
    State(provider): State<Arc<Provider>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<String, StatusCode> {
    authorize(&headers)?;
    if std::mem::take(&mut *provider.fails_next_search.lock().await) {
        return Err(StatusCode::SERVICE_UNAVAILABLE);
    }
    let reference = uri.query().and_then(|text| text.strip_prefix("reference="));
    let mut found = provider.charges.lock().await.clone();
    found.retain(|charge| charge["reference"].as_str() == reference);
    let other = json!({ "id": "ch-0", "reference": "other", "status": "accepted" });
    found.insert(0, other);
    Ok(json!(found).to_string())
}

fn authorize(headers: &HeaderMap) -> Result<(), StatusCode> {
    match headers.get("authorization") {
        Some(value) if *value == format!("Bearer {API_KEY}") => Ok(()),
        _ => Err(StatusCode::UNAUTHORIZED),
    }
}
