//! Sends outbox rows to SNS topics.

use super::{classify_error, entry_results};
use crate::address::Address;
use aws_sdk_sns::Client;
use aws_sdk_sns::error::{BuildError, ProvideErrorMetadata};
use aws_sdk_sns::types::{MessageAttributeValue, PublishBatchRequestEntry as Entry};
use lambda_inbox_connect::{aws, chain};
use lambda_inbox_store::outbox::{DueMessage, SendResult};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Returns the client for a region. The whole process shares it, so that connections are reused.
fn client(region: &str) -> Client {
    static CLIENTS: Mutex<Option<HashMap<String, Client>>> = Mutex::new(None);
    let mut clients = CLIENTS.lock().unwrap_or_else(PoisonError::into_inner);
    let client = clients.get_or_insert_default().entry(region.to_owned());
    let client = client.or_insert_with(|| Client::new(&aws::config(region.to_owned(), "SNS")));
    client.clone()
}

/// Sends one `PublishBatch` request. Returns `Err` if the whole request fails, and that result then
/// applies to every row.
pub(super) async fn send_to_topic(
    topic: &Address,
    rows: &[&DueMessage],
) -> Result<Vec<SendResult>, SendResult> {
    let entries = rows.iter().enumerate().map(|(index, row)| {
        let attributes = row.attributes.iter().map(|(name, value)| {
            let attribute = MessageAttributeValue::builder()
                .data_type(&value.data_type)
                .set_string_value(value.string_value.clone());
            attribute.build().map(|attribute| (name.clone(), attribute))
        });
        Entry::builder()
            .id(index.to_string())
            .message(&row.body)
            .set_message_attributes(Some(attributes.collect::<Result<_, BuildError>>()?))
            .set_message_group_id(row.group_id.clone())
            .set_message_deduplication_id(row.deduplication_id.clone())
            .build()
    });
    let entries: Result<Vec<Entry>, BuildError> = entries.collect();
    let entries = entries.map_err(|error| SendResult::Refused(error.to_string()))?;
    let request = client(&topic.region).publish_batch().topic_arn(topic.arn());
    let response = request
        .set_publish_batch_request_entries(Some(entries))
        .send()
        .await;
    let response = response.map_err(|error| {
        let reason = match (error.code(), error.message()) {
            (Some(code), Some(message)) => format!("{code}: {message}"),
            _ => format!("SNS does not answer ({})", chain(&error)),
        };
        classify_error(&error, reason)
    })?;
    let failed = response.failed().iter();
    let failed = failed.map(|entry| {
        (
            entry.id(),
            entry.sender_fault,
            entry.code(),
            entry.message(),
        )
    });
    let successful = response.successful().iter().filter_map(|entry| entry.id());
    Ok(entry_results(rows, successful, failed))
}
