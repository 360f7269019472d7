//! The server side of the Lambda Runtime API, as specified on the Lambda Developer Guide's page
//! `runtimes-api`.
//!
//! Each process gets its own server, so that a dead process's in-flight requests cannot affect its
//! successor.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use uuid::Uuid;

use crate::consumer::Invocation;

/// The maximum size of a response (Lambda Developer Guide, `gettingstarted-limits`).
const RESPONSE_BYTES_MAX: usize = 6 * 1024 * 1024;

const ERROR_TYPE_HEADER: &str = "lambda-runtime-function-error-type";

/// An invocation whose event the process has not requested yet.
#[derive(Debug)]
pub(super) struct PendingInvocation {
    pub(super) event: Vec<u8>,
    pub(super) time_left: Duration,
    pub(super) function_arn: String,
    /// Signals that the process has requested the event, which is when its timeout starts.
    pub(super) requested: oneshot::Sender<()>,
    pub(super) result: oneshot::Sender<Invocation>,
}

/// The state of the process's initialization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Init {
    Running,
    Done,
    Failed(String),
}

/// The Runtime API server for one process. Dropping this value stops the server.
#[derive(Debug)]
pub(super) struct Api {
    pub(super) address: SocketAddr,
    invocations: mpsc::UnboundedSender<PendingInvocation>,
    pub(super) init: watch::Receiver<Init>,
    server: JoinHandle<()>,
}

impl Api {
    /// Listens on a free loopback port.
    pub(super) async fn open() -> std::io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?;
        let (invocations, queue) = mpsc::unbounded_channel();
        let (init_sender, init) = watch::channel(Init::Running);
        let router = router(Arc::new(ServerState {
            queue: tokio::sync::Mutex::new(queue),
            current: Mutex::new(None),
            init: init_sender,
        }));
        let server = tokio::spawn(async move {
            // This runs until the task is aborted, because axum retries after an accept error.
            let _ = axum::serve(listener, router).await;
        });
        Ok(Self {
            address,
            invocations,
            init,
            server,
        })
    }

    pub(super) fn enqueue(&self, invocation: PendingInvocation) {
        // Sending cannot fail, because the server owns the receiver and runs until `self` is
        // dropped.
        let _ = self.invocations.send(invocation);
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// The state that the request handlers share.
struct ServerState {
    queue: tokio::sync::Mutex<mpsc::UnboundedReceiver<PendingInvocation>>,
    /// The request id of the invocation in progress, and the channel for its result.
    current: Mutex<Option<(String, oneshot::Sender<Invocation>)>>,
    init: watch::Sender<Init>,
}

impl ServerState {
    /// Completes the invocation in progress with `result`. Returns `false` if no invocation with
    /// this `request_id` is in progress.
    fn complete(&self, request_id: &str, result: Invocation) -> bool {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((_, sender)) = current.take_if(|(current_id, _)| current_id == request_id) else {
            return false;
        };
        // Sending fails if the caller has stopped waiting. That is not the process's fault, so the
        // error is ignored.
        let _ = sender.send(result);
        true
    }

    fn set_current(&self, request_id: String, result: oneshot::Sender<Invocation>) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Some((request_id, result));
    }
}

fn router(state: Arc<ServerState>) -> Router {
    Router::new()
        .route("/2018-06-01/runtime/invocation/next", get(next_invocation))
        .route(
            "/2018-06-01/runtime/invocation/{request_id}/response",
            post(invocation_response),
        )
        .route(
            "/2018-06-01/runtime/invocation/{request_id}/error",
            post(invocation_error),
        )
        .route("/2018-06-01/runtime/init/error", post(init_error))
        .layer(DefaultBodyLimit::max(RESPONSE_BYTES_MAX))
        .with_state(state)
}

async fn next_invocation(State(state): State<Arc<ServerState>>) -> Response {
    state.init.send_replace(Init::Done);
    let Some(invocation) = state.queue.lock().await.recv().await else {
        return error_response(StatusCode::FORBIDDEN, "ShuttingDown", "shutting down");
    };
    let request_id = Uuid::new_v4().to_string();
    let deadline = SystemTime::now() + invocation.time_left;
    let deadline_ms = deadline
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis();
    let headers = [
        ("lambda-runtime-aws-request-id", request_id.clone()),
        ("lambda-runtime-deadline-ms", deadline_ms.to_string()),
        (
            "lambda-runtime-invoked-function-arn",
            invocation.function_arn,
        ),
        ("lambda-runtime-trace-id", trace_header(deadline_ms)),
        (header::CONTENT_TYPE.as_str(), "application/json".to_owned()),
    ];
    state.set_current(request_id, invocation.result);
    let _ = invocation.requested.send(());
    (headers, invocation.event).into_response()
}

async fn invocation_response(
    State(state): State<Arc<ServerState>>,
    Path(request_id): Path<String>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    match body {
        Ok(body) => ack_response(state.complete(&request_id, Invocation::Response(body.to_vec()))),
        Err(rejection) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            let text = format!("response of more than {RESPONSE_BYTES_MAX} bytes");
            let error = format!("Function.ResponseSizeTooLarge: {text}");
            state.complete(&request_id, Invocation::FunctionError(error));
            error_response(
                StatusCode::PAYLOAD_TOO_LARGE,
                "RequestEntityTooLarge",
                &text,
            )
        }
        Err(rejection) => rejection.into_response(),
    }
}

async fn invocation_error(
    State(state): State<Arc<ServerState>>,
    Path(request_id): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let error = Invocation::FunctionError(error_text(&headers, &body));
    ack_response(state.complete(&request_id, error))
}

async fn init_error(
    State(state): State<Arc<ServerState>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    state
        .init
        .send_replace(Init::Failed(error_text(&headers, &body)));
    ack_response(true)
}

/// Returns 202 Accepted, or 400 Bad Request if the request id is unknown.
fn ack_response(is_known_request: bool) -> Response {
    if is_known_request {
        (StatusCode::ACCEPTED, r#"{"status":"OK"}"#).into_response()
    } else {
        error_response(
            StatusCode::BAD_REQUEST,
            "InvalidRequestID",
            "no invocation with this request id is in progress",
        )
    }
}

fn error_response(status: StatusCode, error_type: &str, message: &str) -> Response {
    let body = serde_json::json!({ "errorType": error_type, "errorMessage": message });
    (status, body.to_string()).into_response()
}

/// Returns the error that the process reported. The body is optional, so if it is empty, this falls
/// back to the error type in the header.
fn error_text(headers: &HeaderMap, body: &[u8]) -> String {
    if !body.is_empty() {
        return String::from_utf8_lossy(body).into_owned();
    }
    headers
        .get(ERROR_TYPE_HEADER)
        .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
        .unwrap_or_default()
}

/// Returns an X-Ray trace header with sampling disabled.
fn trace_header(epoch_ms: u128) -> String {
    let random = Uuid::new_v4().simple().to_string();
    let root = &random[..24];
    let parent = &random[16..];
    format!(
        "Root=1-{:08x}-{root};Parent={parent};Sampled=0",
        epoch_ms / 1000
    )
}
