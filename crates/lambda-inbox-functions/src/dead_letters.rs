//! Scans a dead-letter queue (DLQ). SQS cannot list messages, so a scan receives them, which makes
//! them invisible, and afterwards *releases* them, which makes them visible again.

use aws_sdk_sqs::types::{Message, MessageSystemAttributeName as Name};
use lambda_inbox::BoxError;
use lambda_inbox::address::name_of;
use lambda_inbox::sqs::{Queue, text};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// The message attribute that a redrive adds to preserve a message's original identity. Its value,
/// the *redrive stamp*, has the format `v1;<original MessageId>;<original SentTimestamp>`.
pub(crate) const STAMP_ATTRIBUTE: &str = "inbox-redrive";

/// The message attribute that holds the id assigned by the sender's outbox. The consumer uses that
/// id as the key, so such a message needs no stamp.
pub(crate) const OUTBOX_ID_ATTRIBUTE: &str = "inbox-id";

/// The queue is considered empty after this many consecutive empty receives.
const EMPTY_RECEIVES_MAX: u32 = 3;

/// The wait time for long polling. Short polling would query only some of SQS's servers.
const WAIT_TIME: Duration = Duration::from_secs(1);

/// One scan of a dead-letter queue.
pub(crate) struct DlqScan {
    pub(crate) queue: Queue,
    /// How long received messages stay invisible, unless the scan releases them earlier.
    visibility_timeout: Duration,
    /// The MessageIds of all messages that were received so far.
    pub(crate) seen_ids: HashSet<String>,
    /// The latest receipt handle of each message that must be released, by MessageId.
    pub(crate) receipt_handles: HashMap<String, String>,
}

impl DlqScan {
    pub(crate) fn new(queue: Queue, visibility_timeout: Duration) -> Self {
        Self {
            queue,
            visibility_timeout,
            seen_ids: HashSet::new(),
            receipt_handles: HashMap::new(),
        }
    }

    /// Receives the next messages, and omits those that this scan has already seen, so the list may
    /// be empty. Returns `None` if the queue returns no more messages.
    pub(crate) async fn next_batch(&mut self) -> Result<Option<Vec<Message>>, String> {
        for _ in 0..EMPTY_RECEIVES_MAX {
            let mut messages = self
                .queue
                .receive(WAIT_TIME, self.visibility_timeout)
                .await?;
            if !messages.is_empty() {
                messages.retain(|message| {
                    let id = message.message_id.clone().unwrap_or_default();
                    let receipt_handle = message.receipt_handle.clone().unwrap_or_default();
                    self.receipt_handles.insert(id.clone(), receipt_handle);
                    self.seen_ids.insert(id)
                });
                return Ok(Some(messages));
            }
        }
        Ok(None)
    }

    /// Makes the received messages visible again. Otherwise the next scan, or an operator, would
    /// not see them for minutes.
    pub(crate) async fn release(&self) -> Result<(), BoxError> {
        let receipt_handles = self.receipt_handles.values().cloned().collect();
        self.queue.show(receipt_handles).await
    }

    /// Returns SQS's estimate of the number of messages in the queue, visible or in flight.
    pub(crate) async fn approximate_count(&self) -> Result<u64, String> {
        let counts = self
            .queue
            .attributes()
            .await
            .map_err(|error| text(&error))?;
        Ok(counts.visible + counts.hidden)
    }
}

pub(crate) fn system_attribute(message: &Message, name: &Name) -> Option<String> {
    message.attributes()?.get(name).cloned()
}

/// Returns whether the message came from a source queue other than `queue`, which is possible
/// because several queues can share a DLQ.
pub(crate) fn is_from_another_queue(message: &Message, queue: &str) -> bool {
    let source = system_attribute(message, &Name::DeadLetterQueueSourceArn);
    source.is_some_and(|arn| name_of(&arn) != queue)
}
