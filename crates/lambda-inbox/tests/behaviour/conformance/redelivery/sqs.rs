//! An SQS endpoint that returns one queue's attributes, and records the changes of visibility.

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use std::net::TcpListener;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::process::Command;

pub(super) const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(190);

#[derive(Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Queue {
    pub(super) receives_max: Option<u32>,
    retention: u32,
    denies: bool,
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            receives_max: Some(22),
            retention: 345_600,
            denies: false,
        }
    }
}

#[derive(Default)]
pub(super) struct Sqs {
    pub(super) queue: Queue,
    pub(super) requests: usize,
    /// The receipt handles, with their new visibility timeouts in seconds.
    pub(super) changes: Vec<(String, u64)>,
}

/// Serves the endpoint that this process's SQS client calls.
///
/// A test cannot change its own environment. So the first call runs the test again in a child
/// process, which gets the listening socket as its standard input, and then returns `None`.
pub(super) async fn serve() -> Option<Arc<Mutex<Sqs>>> {
    const IS_CHILD: &str = "SQS_SOCKET_IS_STDIN";
    if std::env::var_os(IS_CHILD).is_none() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", std::thread::current().name().unwrap()]);
        child.env(IS_CHILD, "on").stdin(OwnedFd::from(listener));
        child.env("AWS_ENDPOINT_URL_SQS", endpoint);
        child.env("AWS_EC2_METADATA_DISABLED", "true");
        child.env("AWS_ACCESS_KEY_ID", "test");
        child.env("AWS_SECRET_ACCESS_KEY", "test");
        let output = String::from_utf8(child.output().await.unwrap().stdout).unwrap();
        assert!(output.contains(" 1 passed"), "{output}");
        return None;
    }
    let listener = TcpListener::from(std::io::stdin().as_fd().try_clone_to_owned().unwrap());
    listener.set_nonblocking(true).unwrap();
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    let sqs = Arc::<Mutex<Sqs>>::default();
    let router = axum::Router::new().fallback(respond);
    tokio::spawn(axum::serve(listener, router.with_state(Arc::clone(&sqs))).into_future());
    Some(sqs)
}

async fn respond(
    State(sqs): State<Arc<Mutex<Sqs>>>,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    let mut sqs = sqs.lock().unwrap();
    sqs.requests += 1;
    if headers["x-amz-target"] == "AmazonSQS.GetQueueAttributes" {
        let mut attributes = json!({
            "VisibilityTimeout": VISIBILITY_TIMEOUT.as_secs().to_string(),
            "MessageRetentionPeriod": sqs.queue.retention.to_string(),
        });
        if let Some(count) = sqs.queue.receives_max {
            attributes["RedrivePolicy"] = json!({"maxReceiveCount": count}).to_string().into();
        }
        let response = json!({"Attributes": attributes});
        return (StatusCode::OK, response.to_string());
    }
    let target = &headers["x-amz-target"];
    assert_eq!(target, "AmazonSQS.ChangeMessageVisibilityBatch");
    if sqs.queue.denies {
        let response = json!({"__type": "AccessDenied", "message": "not authorized"});
        return (StatusCode::FORBIDDEN, response.to_string());
    }
    let request: Value = serde_json::from_str(&body).unwrap();
    for entry in request["Entries"].as_array().unwrap() {
        let receipt = entry["ReceiptHandle"].as_str().unwrap().to_owned();
        let timeout = entry["VisibilityTimeout"].as_u64().unwrap();
        sqs.changes.push((receipt, timeout));
    }
    let response = json!({"Successful": [], "Failed": []});
    (StatusCode::OK, response.to_string())
}
