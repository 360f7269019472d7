//! A wrapper that reads each event before the inbox does.
//!
//! It needs tower's `util` feature. Start it with
//! `lambda_inbox::run(service_fn(move |event| route(event, service.clone()))).await`.

use lambda_inbox::aws_lambda_events::sqs::SqsBatchResponse;
use lambda_inbox::lambda_runtime::LambdaEvent;
use lambda_inbox::{InboxError, InboxEvent, InboxService};
use tower::ServiceExt;

/// Answers a scheduled event itself, and passes every other event to the inbox.
pub async fn route(
    event: LambdaEvent<InboxEvent>,
    service: InboxService,
) -> Result<SqsBatchResponse, InboxError> {
    let json = serde_json::to_value(&event.payload).unwrap_or_default();
    if json["detail-type"] == "Scheduled Event" {
        return Ok(SqsBatchResponse::default());
    }
    let records = json["Records"].as_array().map(Vec::len);
    tracing::info!(records, "received a batch");
    service.oneshot(event).await
}
