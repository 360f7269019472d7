//! The HTTP server, which serves the UI's static files and its API.
//!
//! The static files contain no data and need no token, so a link without the token can be shared.
//! All data goes through `POST /api`, which requires the token.

use super::actions::Action;
use super::queries::Question;
use super::{App, advice};
use crate::call::Error;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, ORIGIN};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use lambda_inbox_connect::chain;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use subtle::ConstantTimeEq;
use tokio::net::TcpListener;
use tokio::runtime::Handle;

macro_rules! files {
    ($($name:literal),+) => { [$(($name, include_str!(concat!("page/", $name)))),+] };
}

const FILES: [(&str, &str); 19] = files!(
    "index.html",
    "page.css",
    "icon.svg",
    "main.mjs",
    "api.mjs",
    "dom.mjs",
    "words.mjs",
    "action.mjs",
    "chart.mjs",
    "now.mjs",
    "doctor.mjs",
    "message.mjs",
    "search.mjs",
    "calls.mjs",
    "dlq.mjs",
    "examples.mjs",
    "story.mjs",
    "failures.mjs",
    "outbox.mjs"
);

/// The security headers for every response. The policy enables Trusted Types, so the browser
/// refuses to interpret any string as HTML.
const SECURITY_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// Enough for the 2,000 errors of 2,000 characters that the page may send to be grouped.
const REQUEST_BYTES_MAX: usize = 32 << 20;

/// The body of a request to `POST /api`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum ApiRequest {
    /// Reads data.
    Ask(Question),
    /// Describes what an action would do, without running it.
    Preview(Action),
    /// Runs an action.
    Act(Action),
}

/// Generates a random 128-bit token.
pub(super) fn new_token() -> Result<String, getrandom::Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)?;
    Ok(format!("{:032x}", u128::from_ne_bytes(bytes)))
}

pub(super) async fn serve(
    listener: TcpListener,
    app: Arc<App>,
    token: String,
) -> std::io::Result<()> {
    let api = post(api).layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX));
    let mut router = Router::new().route("/api", api);
    for (name, content) in FILES {
        let (path, content_type) = match name.rsplit('.').next() {
            Some("html") => ("", "text/html; charset=utf-8"),
            Some("css") => (name, "text/css; charset=utf-8"),
            Some("svg") => (name, "image/svg+xml"),
            _ => (name, "text/javascript; charset=utf-8"),
        };
        let file = move || async move { ([(CONTENT_TYPE, content_type)], content) };
        router = router.route(&format!("/{path}"), get(file));
    }
    let state = Arc::new((app, format!("Bearer {token}")));
    axum::serve(listener, router.layer(from_fn(guard)).with_state(state)).await
}

/// The middleware that rejects requests from other sites, and adds the security headers.
async fn guard(request: Request, next: Next) -> Response {
    let mut response = match is_local_same_origin(request.headers()) {
        true => next.run(request).await,
        false => error_response(
            StatusCode::FORBIDDEN,
            "requests are accepted only from the page itself, at 127.0.0.1 or localhost",
        ),
    };
    for (name, value) in SECURITY_HEADERS {
        let name = HeaderName::from_static(name);
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}

/// Returns whether the `Host` header names `127.0.0.1` or `localhost`, and any `Origin` header
/// matches it. The host is checked because another site can point its own name at 127.0.0.1 (DNS
/// rebinding). Any port is accepted, so that SSH tunnels work.
fn is_local_same_origin(headers: &HeaderMap) -> bool {
    let host = headers.get(HOST).and_then(|value| value.to_str().ok());
    let host = host.unwrap_or_default();
    let (name, port) = host.split_once(':').unwrap_or((host, "80"));
    let mut origins = headers.get_all(ORIGIN).iter();
    ["127.0.0.1", "localhost"].contains(&name)
        && port.parse::<u16>().is_ok()
        && origins.all(|origin| *origin == format!("http://{host}"))
}

/// Handles `POST /api`. The string in `state` is the expected `Authorization` header.
async fn api(
    State(state): State<Arc<(Arc<App>, String)>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let (app, authorization) = &*state;
    let given = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
    if !bool::from(given.unwrap_or_default().ct_eq(authorization.as_bytes())) {
        return error_response(
            StatusCode::UNAUTHORIZED,
            "the token is missing or from an earlier run: open the address that `inboxctl ui` \
             printed, with its token",
        );
    }
    let request: ApiRequest = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return error_response(StatusCode::BAD_REQUEST, &error.to_string()),
    };
    match &request {
        ApiRequest::Act(_) if app.options.read_only => {
            return error_response(
                StatusCode::FORBIDDEN,
                "the page was started with --read-only",
            );
        }
        ApiRequest::Ask(question) if question.reads_body() && !app.options.show_body => {
            return error_response(
                StatusCode::FORBIDDEN,
                "the page was started without --show-body",
            );
        }
        ApiRequest::Ask(_) | ApiRequest::Preview(_) | ApiRequest::Act(_) => {}
    }
    // Run the request on its own thread, which continues if the browser disconnects. Otherwise an
    // action could stop halfway, or DLQ messages could be left invisible.
    let shared = Arc::clone(app);
    let work = move || Handle::current().block_on(dispatch(&shared, request));
    let result = tokio::task::spawn_blocking(work).await;
    match result.unwrap_or_else(|panic| Err(panic.into())) {
        Ok(body) => json_response(StatusCode::OK, &body),
        Err(error) => {
            let message = advice::for_page(&app.common, &chain(&*error));
            error_response(StatusCode::BAD_GATEWAY, &message)
        }
    }
}

/// Handles a request. The futures are boxed, because the SDK's futures are large.
async fn dispatch(app: &App, request: ApiRequest) -> Result<Value, Error> {
    Ok(match request {
        ApiRequest::Ask(question) => Box::pin(question.answer(app)).await?,
        ApiRequest::Preview(action) => json!(Box::pin(action.preview(app)).await?),
        ApiRequest::Act(action) => json!(Box::pin(action.run(app)).await?),
    })
}

fn error_response(status: StatusCode, message: &str) -> Response {
    json_response(status, &json!({ "error": message }))
}

fn json_response(status: StatusCode, body: &Value) -> Response {
    (
        status,
        [(CONTENT_TYPE, "application/json")],
        body.to_string(),
    )
        .into_response()
}
