//! Receives messages from the polled queue, and converts them to Lambda's event format.

use crate::address::Address;
use crate::error::BoxError;
use crate::source::event::InboxEvent;
use crate::sqs::{Queue, SERVICE};
use aws_lambda_events::encodings::Base64Data;
use aws_lambda_events::sqs::{SqsBatchResponse, SqsEvent, SqsMessage, SqsMessageAttribute};
use aws_sdk_sqs::types::{Message, MessageAttributeValue};
use lambda_inbox_connect::aws;
use lambda_inbox_connect::table::QUEUE_URL;
use std::collections::HashSet;
use std::time::Duration;

/// How long a long poll waits for messages. A process that is asked to stop must wait for the
/// pending response, because any messages in it would otherwise stay invisible for minutes. This
/// value must therefore be well below the 30 s that a container gets to shut down before it is
/// killed.
const LONG_POLL_WAIT: Duration = Duration::from_secs(10);

/// The queue that this process polls.
pub(super) struct PolledQueue {
    pub(super) queue: Queue,
    arn: String,
    region: String,
}

/// The messages returned by one receive request.
pub(super) struct Messages(Vec<SqsMessage>);

impl PolledQueue {
    /// Creates a handle for the queue at `url`, and checks that the queue is reachable.
    pub(super) async fn open(url: &str) -> Result<Self, BoxError> {
        let address = Address::parse(url).filter(|address| address.is_queue);
        let address = address.ok_or_else(|| {
            format!(
                "{QUEUE_URL} is {url}, expected a queue's URL, such as \
                 https://sqs.eu-central-1.amazonaws.com/111122223333/orders; if you use an \
                 emulator, set AWS_REGION too"
            )
        })?;
        if !url.contains(".amazonaws.") && aws::endpoint_from_env(SERVICE).is_none() {
            return Err(format!(
                "{url} is not on AWS: set AWS_ENDPOINT_URL to the emulator's address"
            )
            .into());
        }
        let queue = Queue::new(&address);
        let config = queue.config().await.map_err(|error| {
            let Address { name, region, .. } = &address;
            format!("the queue {name} in {region} cannot be used: {error}")
        })?;
        if config.receives_max.is_none() {
            tracing::warn!(
                fix = "add a RedrivePolicy to the queue, and check it by running \
                       `inboxctl doctor` with the queue's ARN",
                "the queue has no dead-letter queue, so SQS deletes a message that keeps failing"
            );
        }
        Ok(Self {
            queue,
            arn: address.arn(),
            region: address.region,
        })
    }

    /// Receives up to ten messages with a long poll.
    pub(super) async fn receive(&self) -> Result<Messages, BoxError> {
        let visibility_timeout = self.queue.processing_visibility_timeout().await?;
        let messages = self
            .queue
            .receive(LONG_POLL_WAIT, visibility_timeout)
            .await?
            .into_iter();
        Ok(Messages(
            messages
                .map(|message| self.to_lambda_record(message))
                .collect(),
        ))
    }

    /// Deletes messages. If that fails, SQS redelivers them and they are skipped as duplicates.
    pub(super) async fn delete(&self, messages: &[&SqsMessage]) -> Result<(), BoxError> {
        if messages.is_empty() {
            return Ok(());
        }
        let receipts = messages
            .iter()
            .flat_map(|message| message.receipt_handle.as_deref());
        let receipts: Vec<_> = receipts.collect();
        self.queue.delete(&receipts).await.map_err(|reason| {
            format!("messages were processed but not deleted; they will be redelivered and skipped as duplicates: {reason}").into()
        })
    }

    /// Makes the messages visible again, so that another process can receive them immediately.
    pub(super) async fn release(&self, messages: &Messages) -> Result<(), BoxError> {
        self.queue.show(messages.receipts()).await
    }

    fn to_lambda_record(&self, message: Message) -> SqsMessage {
        let mut record = SqsMessage::default();
        record.message_id = message.message_id;
        record.receipt_handle = message.receipt_handle;
        record.body = Some(message.body.unwrap_or_default());
        record.md5_of_body = message.md5_of_body;
        record.md5_of_message_attributes = message.md5_of_message_attributes;
        record.event_source = Some("aws:sqs".to_owned());
        record.event_source_arn = Some(self.arn.clone());
        record.aws_region = Some(self.region.clone());
        let attributes = message.attributes.unwrap_or_default().into_iter();
        record.attributes = attributes
            .map(|(name, value)| (name.as_str().to_owned(), value))
            .collect();
        let attributes = message.message_attributes.unwrap_or_default().into_iter();
        record.message_attributes = attributes
            .map(|(name, value)| (name, to_lambda_attribute(value)))
            .collect();
        record
    }
}

fn to_lambda_attribute(value: MessageAttributeValue) -> SqsMessageAttribute {
    let mut attribute = SqsMessageAttribute::default();
    attribute.data_type = Some(value.data_type);
    attribute.string_value = value.string_value;
    attribute.binary_value = value.binary_value.map(|bytes| {
        let mut data = Base64Data::default();
        *data = bytes.into_inner();
        data
    });
    attribute
}

impl Messages {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the messages' receipt handles.
    pub(super) fn receipts(&self) -> Vec<String> {
        self.0
            .iter()
            .filter_map(|message| message.receipt_handle.clone())
            .collect()
    }

    /// Builds the event that Lambda would deliver for these messages.
    pub(super) fn event(&self) -> Result<InboxEvent, serde_json::Error> {
        let mut event = SqsEvent::default();
        event.records.clone_from(&self.0);
        InboxEvent::from_json(serde_json::to_string(&event)?)
    }

    /// Returns the messages to delete, which are all those that the response does not list as
    /// failed. As on Lambda, the whole batch fails if the response lists an id that is not in the
    /// batch.
    pub(super) fn deletable(
        &self,
        response: &SqsBatchResponse,
    ) -> Result<Vec<&SqsMessage>, BoxError> {
        let failures = response.batch_item_failures.iter();
        let failed_ids: HashSet<&str> = failures
            .map(|failure| failure.item_identifier.as_str())
            .collect();
        let (failed_messages, deletable): (Vec<&SqsMessage>, _) = self
            .0
            .iter()
            .partition(|message| failed_ids.contains(message.message_id.as_deref().unwrap_or("")));
        let matched_ids: HashSet<_> = failed_messages
            .iter()
            .map(|message| &message.message_id)
            .collect();
        match matched_ids.len() == failed_ids.len() {
            true => Ok(deletable),
            false => Err("the response lists messages that are not in the batch".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_response_leaves_out_is_deleted_and_nothing_if_it_names_a_stranger() {
        let message = |id: &str| {
            let mut message = SqsMessage::default();
            message.message_id = Some(id.to_owned());
            message
        };
        let messages = Messages(["a", "b", "a"].map(message).into());
        let mut response = SqsBatchResponse::default();
        response.add_failure("a");
        assert_eq!(messages.deletable(&response).unwrap(), [&message("b")]);
        response.add_failure("c");
        assert!(messages.deletable(&response).is_err());
    }
}
