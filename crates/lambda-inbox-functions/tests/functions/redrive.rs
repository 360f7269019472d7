//! A redrive that does not fit into one invocation of the operate function.

use crate::server::{Received, Server};
use crate::support::{World, answer, operate_function_at};
use axum::http::StatusCode;
use serde_json::json;
use std::time::Duration;

/// A DLQ that never runs out of messages, and a source queue that denies every send.
fn sqs(received: &Received) -> (StatusCode, String) {
    let message = json!({
        "MessageId": "m-1", "ReceiptHandle": "receipt-1", "Body": "tea", "Attributes": { "SentTimestamp": "1797000000000" },
    });
    let (status, body) = match received.headers["x-amz-target"].to_str().unwrap() {
        "AmazonSQS.ReceiveMessage" => (StatusCode::OK, json!({ "Messages": [message] })),
        "AmazonSQS.SendMessageBatch" => {
            (StatusCode::FORBIDDEN, json!({ "__type": "AccessDenied" }))
        }
        _ => (StatusCode::OK, json!({})),
    };
    (status, body.to_string())
}

#[tokio::test]
async fn a_denied_send_is_reported_when_time_runs_out() {
    let mut world = World::migrated().await;
    world.keys("shop", 1, 1.0).await;
    let server = Server::start(sqs).await;
    let url = format!("http://{}", server.address);
    let function = operate_function_at(&world.database.url())
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", "test")
        .env("AWS_ENDPOINT_URL", &url)
        .timeout(Duration::from_secs(10));
    let event = json!({ "redrive": {
        "from": format!("{url}/1/dead"), "to": format!("{url}/1/mail"), "consumer": "shop", "older_than_keys": true,
    }});
    let report = &answer(function.start().await.unwrap().invoke(&event).await)["redrive"];
    assert_eq!(report["finished"], false);
    assert!(
        report["error"].to_string().contains("AccessDenied"),
        "{report}"
    );
}
