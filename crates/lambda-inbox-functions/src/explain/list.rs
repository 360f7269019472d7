//! Lists the messages in a dead-letter queue (DLQ).

use super::search::{REPEATED_BATCHES_MAX, VISIBILITY_TIMEOUT, describe_error};
use crate::dead_letters::{DlqScan, is_from_another_queue, system_attribute};
use aws_sdk_sqs::types::MessageSystemAttributeName as Name;
use lambda_inbox::BoxError;
use lambda_inbox::sqs::Queue;
use serde::Serialize;

/// The scan stops once it has seen this many messages. It may see up to nine more, because a
/// request returns up to ten.
const MESSAGES_MAX: usize = 500;

/// A message in the DLQ, without its body.
#[derive(Debug, Serialize)]
pub struct Listed {
    pub message_id: String,
    /// The message's `SentTimestamp`, in milliseconds since the Unix epoch.
    pub sent_at: Option<u64>,
}

/// Lists up to about 500 messages in the DLQ `queue`. Several queues can share a DLQ, so messages
/// that came from a queue other than `source_queue` are omitted. The messages are invisible until
/// the list is complete. Also returns how many messages were read, including the omitted ones.
pub async fn list(queue: Queue, source_queue: &str) -> Result<(Vec<Listed>, usize), BoxError> {
    let mut scan = DlqScan::new(queue, VISIBILITY_TIMEOUT);
    let messages = receive(&mut scan, source_queue).await;
    // Release the messages even if receiving has failed.
    let released = scan.release().await;
    let name = scan.queue.name();
    released.map_err(|error| describe_error(name, error))?;
    let messages = messages.map_err(|error| describe_error(name, error))?;
    Ok((messages, scan.seen_ids.len()))
}

async fn receive(scan: &mut DlqScan, source_queue: &str) -> Result<Vec<Listed>, String> {
    let mut listed = Vec::new();
    let mut batches_without_new_messages = 0;
    while batches_without_new_messages < REPEATED_BATCHES_MAX
        && scan.seen_ids.len() < MESSAGES_MAX
        && let Some(mut messages) = scan.next_batch().await?
    {
        batches_without_new_messages = if messages.is_empty() {
            batches_without_new_messages + 1
        } else {
            0
        };
        messages.retain(|message| !is_from_another_queue(message, source_queue));
        listed.extend(messages.into_iter().map(|message| Listed {
            sent_at:
                system_attribute(&message, &Name::SentTimestamp).and_then(|text| text.parse().ok()),
            message_id: message.message_id.unwrap_or_default(),
        }));
    }
    Ok(listed)
}
