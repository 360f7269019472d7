//! Types for the SQS queues in the prune function's settings. The prune function reads each queue's
//! retention period, to check that keys are kept long enough.

use lambda_inbox::address;
pub(crate) use lambda_inbox_connect::facts::RETENTION_MAX;
use lambda_inbox_store::{Consumer, KeyError};

/// Whether messages in a dead-letter queue can be delivered again, either by a redrive or because a
/// consumer reads that queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeadLetters {
    /// The messages stay in the dead-letter queue, or are resent as new messages with new keys.
    #[default]
    Stay,
    /// The messages are delivered again with the same keys.
    ComeBack,
}

/// The URL or ARN that identifies a queue in a setting or a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueueAddress {
    /// A queue URL, which is passed to SQS unchanged.
    Url(String),
    Arn(address::Address),
}

impl QueueAddress {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if address::host_and_path(text).is_some() {
            return Some(Self::Url(text.to_owned()));
        }
        let arn = address::Address::parse(text);
        arn.filter(|arn| arn.is_queue).map(Self::Arn)
    }
}

/// Parses a list of the form `[consumer=]value, ...`. An entry that starts with `http` is a URL
/// without a consumer name, so it is not split, even if it contains an equals sign.
pub(crate) fn parse_entries(text: &str) -> Result<Vec<(Option<Consumer>, &str)>, KeyError> {
    text.split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
        .map(|entry| match entry.split_once('=') {
            Some((consumer, value)) if !entry.starts_with("http") => {
                Ok((Some(Consumer::new(consumer.trim())?), value.trim()))
            }
            _ => Ok((None, entry)),
        })
        .collect()
}

/// The error returned when a queue's retention period cannot be read.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum QueueError {
    /// SQS could not be reached, or the request timed out.
    #[error(
        "SQS at {endpoint} does not answer requests for queue {queue}; in a private subnet, add a \
         VPC endpoint for sqs, or replace LAMBDA_INBOX_QUEUES with LAMBDA_INBOX_SOURCE_RETENTION"
    )]
    Unreachable {
        /// The queue's name.
        queue: String,
        /// The SQS endpoint that the request was sent to.
        endpoint: String,
        /// The SDK's error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// SQS rejected the request, or it failed without a timeout or a connection error.
    #[error(
        "SQS rejected the request for queue {queue}; check the queue's address, and grant the \
         function's role sqs:GetQueueAttributes and sqs:GetQueueUrl on it, or replace \
         LAMBDA_INBOX_QUEUES with LAMBDA_INBOX_SOURCE_RETENTION"
    )]
    Refused {
        /// The queue's name.
        queue: String,
        /// The error from SQS.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The function was built without the AWS SDK.
    #[error(
        "this function was built without the feature sqs and cannot query SQS; unset \
         LAMBDA_INBOX_QUEUES, and set LAMBDA_INBOX_SOURCE_RETENTION to the combined retention of \
         the queue and its DLQ"
    )]
    NotBuiltIn,
}

lambda_inbox_connect::debug_is_text!(QueueError);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_named_by_url_or_arn_and_may_have_a_consumer() {
        let text = "https://sqs.eu-central-1.amazonaws.com/111122223333/orders?a=b, \
                    edi=arn:aws:sqs:eu-central-1:111122223333:edi.fifo,";
        let entries = parse_entries(text).unwrap();
        let names: Vec<(Option<&str>, String)> = entries
            .iter()
            .map(|(consumer, value)| {
                let name = match QueueAddress::parse(value).unwrap() {
                    QueueAddress::Url(url) => url,
                    QueueAddress::Arn(arn) => arn.name,
                };
                (consumer.as_ref().map(Consumer::as_str), name)
            })
            .collect();
        assert_eq!(
            names,
            [
                (
                    None,
                    "https://sqs.eu-central-1.amazonaws.com/111122223333/orders?a=b".to_owned()
                ),
                (Some("edi"), "edi.fifo".to_owned())
            ]
        );
        for text in [
            "orders",
            "arn:aws:sns:eu-central-1:111122223333:topic",
            "arn:aws:sqs:::",
        ] {
            assert_eq!(QueueAddress::parse(text), None, "{text}");
        }
    }
}
