//! Looks up SQS queues, and computes from their attributes how long messages can be redelivered.

use crate::error::FunctionError;
use crate::queues::{DeadLetters, QueueAddress, QueueError};
use crate::retention_check::Lifetime;
use crate::settings::FunctionSettings;
use aws_sdk_sqs::error::SdkError;
use aws_sdk_sqs::operation::get_queue_url::GetQueueUrlError;
use lambda_inbox::address::{host_and_path, name_of, region_of};
use lambda_inbox::sqs::{Attributes, Queue, SERVICE};
use lambda_inbox_connect::aws::{domain, endpoint_from_env};
use lambda_inbox_connect::table;
use std::env::var;
use std::error::Error;
use std::time::Duration;

impl QueueAddress {
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Url(url) => name_of(url),
            Self::Arn(arn) => &arn.name,
        }
    }

    /// Returns a client for this queue. For an ARN, this calls `GetQueueUrl`.
    pub(crate) async fn resolve(&self) -> Result<Queue, SdkError<GetQueueUrlError>> {
        match self {
            Self::Url(url) => {
                let region = region_of(url).map(str::to_owned);
                let region = region.or_else(region_from_env).unwrap_or_default();
                Queue::find(url, &region).await
            }
            Self::Arn(arn) => Queue::find(&arn.arn(), &arn.region).await,
        }
    }
}

/// Returns the region from the environment. This is the fallback for queue URLs that contain no
/// region, such as an emulator's.
fn region_from_env() -> Option<String> {
    [table::AWS_REGION.name, table::AWS_DEFAULT_REGION.name]
        .into_iter()
        .find_map(|name| var(name).ok().filter(|region| !region.is_empty()))
}

pub(crate) fn sqs_error(queue: &str, reason: String) -> FunctionError {
    let queue = queue.to_owned();
    FunctionError::Sqs { queue, reason }
}

impl FunctionSettings {
    /// Returns how long this queue's messages can be redelivered with the same keys.
    /// `dlq_retention` is the retention period of its dead-letter queue, or zero if it has none.
    pub fn lifetime(
        &self,
        queue: &str,
        is_fifo: bool,
        retention: Duration,
        dlq_retention: Duration,
    ) -> Lifetime {
        let configured = self
            .queues
            .iter()
            .find(|(_, address)| address.name() == queue);
        let includes_dlq = is_fifo || self.dead_letters == DeadLetters::ComeBack;
        Lifetime {
            consumer: configured.and_then(|(consumer, _)| consumer.clone()),
            origin: format!("queue {queue}"),
            queue: retention,
            dead_letters: if includes_dlq {
                dlq_retention
            } else {
                Duration::ZERO
            },
        }
    }
}

/// Returns whether the retention period of the dead-letter queue adds to a message's lifetime. That
/// is the case if messages are redriven or consumed from the dead-letter queue. It is always the
/// case for a FIFO queue, because moving a message to the dead-letter queue restarts its retention
/// period.
fn dlq_extends_lifetime(queue: &QueueAddress, dead_letters: DeadLetters) -> bool {
    dead_letters == DeadLetters::ComeBack || queue.name().ends_with(".fifo")
}

/// Reads the attributes of each configured queue, and returns how long its messages can be
/// redelivered.
pub(crate) async fn fetch_queue_lifetimes(
    settings: &FunctionSettings,
) -> Result<Vec<Lifetime>, QueueError> {
    let mut lifetimes = Vec::new();
    for (consumer, address) in &settings.queues {
        let attributes = fetch_attributes(address).await?;
        let dlq_retention = match &attributes.dead_letter_queue {
            Some(arn) if dlq_extends_lifetime(address, settings.dead_letters) => {
                fetch_attributes(&QueueAddress::Arn(arn.clone()))
                    .await?
                    .retention
            }
            _ => Duration::ZERO,
        };
        lifetimes.push(Lifetime {
            consumer: consumer.clone(),
            origin: format!("queue {}", address.name()),
            queue: attributes.retention,
            dead_letters: dlq_retention,
        });
    }
    Ok(lifetimes)
}

async fn fetch_attributes(address: &QueueAddress) -> Result<Attributes, QueueError> {
    let queue = address.resolve().await;
    let queue = queue.map_err(|error| queue_error(address, error))?;
    let attributes = queue.attributes().await;
    attributes.map_err(|error| queue_error(address, error))
}

/// Converts an SDK error, distinguishing an unreachable endpoint from a rejected request.
fn queue_error<E>(address: &QueueAddress, error: SdkError<E>) -> QueueError
where
    E: Error + Send + Sync + 'static,
{
    let queue = address.name().to_owned();
    let is_unreachable = matches!(
        error,
        SdkError::TimeoutError(_) | SdkError::DispatchFailure(_)
    );
    let source = Box::new(error);
    if is_unreachable {
        let endpoint = endpoint(address);
        QueueError::Unreachable {
            queue,
            endpoint,
            source,
        }
    } else {
        QueueError::Refused { queue, source }
    }
}

/// Returns the SQS endpoint for this queue, for use in an error message.
fn endpoint(address: &QueueAddress) -> String {
    if let Some(endpoint) = endpoint_from_env(SERVICE) {
        return endpoint;
    }
    match address {
        QueueAddress::Url(url) => host_and_path(url).unwrap_or_default().0.to_owned(),
        QueueAddress::Arn(arn) => format!("sqs.{}.{}", arn.region, domain(&arn.region)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queues::RETENTION_MAX;
    use lambda_inbox::sqs::RETENTION_DEFAULT;

    #[test]
    fn the_dead_letter_queue_counts_on_fifo_queues_and_where_messages_come_back() {
        for (name, dead_letters, counts) in [
            ("orders", DeadLetters::Stay, false),
            ("orders", DeadLetters::ComeBack, true),
            ("orders.fifo", DeadLetters::Stay, true),
        ] {
            let arn = format!("arn:aws:sqs:eu-central-1:111122223333:{name}");
            let address = QueueAddress::parse(&arn).unwrap();
            assert_eq!(
                dlq_extends_lifetime(&address, dead_letters),
                counts,
                "{name}"
            );
        }
    }

    #[test]
    fn what_sqs_says_is_read_and_what_it_leaves_out_is_its_default() {
        let attributes = |pairs: &[(&str, &str)]| {
            let pairs = pairs
                .iter()
                .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
            Attributes::new(&pairs.collect())
        };
        let policy = r#"{"deadLetterTargetArn":"arn:aws:sqs:eu-central-1:111122223333:dead","maxReceiveCount":5}"#;
        let read = attributes(&[
            ("MessageRetentionPeriod", "1209600"),
            ("RedrivePolicy", policy),
        ]);
        assert_eq!(read.retention, RETENTION_MAX);
        assert_eq!(read.dead_letter_queue.unwrap().name, "dead");
        let read = attributes(&[]);
        assert_eq!(
            (read.retention, read.dead_letter_queue),
            (RETENTION_DEFAULT, None)
        );
    }
}
