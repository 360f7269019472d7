//! Processes one event from a file, so that developers can try their function without a queue.

use crate::process;
use crate::source::event::InboxEvent;
use crate::source::system::System;
use aws_lambda_events::sqs::SqsBatchResponse;
use lambda_runtime::{Context, LambdaEvent};
use serde_json::Value;
use std::fmt::Debug;
use tower::{Service, ServiceExt};

const EXAMPLE_EVENT: &str =
    r#"an event looks like {"Records": [{"messageId": "m-1", "body": "..."}]}"#;

/// Invokes the service once with the event in the file at `path`, and fails if any message would be
/// redelivered.
pub(crate) async fn run<S>(path: &str, service: S) -> Result<(), EventFileError>
where
    S: Service<LambdaEvent<InboxEvent>, Response = SqsBatchResponse>,
    S::Error: Debug,
{
    let event = LambdaEvent::new(read(path).map_err(EventFileError)?, Context::default());
    process::enable_event_file_mode();
    match service.oneshot(event).await {
        Ok(response) if response.batch_item_failures.is_empty() => Ok(()),
        Ok(response) => {
            let failed = response.batch_item_failures.len();
            Err(EventFileError(format!(
                "SQS would deliver {failed} of these messages again because they failed"
            )))
        }
        Err(error) => Err(EventFileError(format!("{error:?}"))),
    }
}

/// Reads the event from a file, and checks it for common mistakes.
fn read(path: &str) -> Result<InboxEvent, String> {
    let bytes = std::fs::read(path)
        .map_err(|error| format!("LAMBDA_INBOX_EVENT_FILE: {path} cannot be read: {error}"))?;
    let text = str::from_utf8(&bytes)
        .map_err(|_| format!("{path} is not UTF-8 text; convert it to UTF-8"))?
        .trim_start_matches('\u{feff}');
    // A handwritten SQS event often lacks its records, or has a `messageId` or `body` that is not a
    // string. Other kinds of event are not checked.
    let is_malformed = serde_json::from_str(text).is_ok_and(|event: Value| {
        let is_complete =
            |record: &Value| record["messageId"].is_string() && record["body"].is_string();
        let source = event["Records"][0]["eventSource"].as_str();
        let is_other_kind = source.and_then(System::from_event_source).is_some()
            || event["eventSource"].is_string()
            || event[0]["eventSource"].is_string()
            || event["lambdaInbox"].is_string();
        !is_other_kind
            && !event["Records"]
                .as_array()
                .is_some_and(|records| !records.is_empty() && records.iter().all(is_complete))
    });
    if is_malformed {
        return Err(format!(
            "{path} needs Records, each with a string as its messageId and its body; {EXAMPLE_EVENT}"
        ));
    }
    InboxEvent::from_json(text)
        .map_err(|error| format!("{path} is not JSON in UTF-8: {error}; {EXAMPLE_EVENT}"))
}

/// Returned if the event file cannot be read, or if some of its messages were not processed.
#[derive(thiserror::Error)]
#[error("{0}")]
pub(crate) struct EventFileError(String);

lambda_inbox_connect::debug_is_text!(EventFileError);
