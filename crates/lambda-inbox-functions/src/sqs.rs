//! Finds a queue of SQS, and asks it how long its messages can come back.

use crate::error::FunctionError;
use crate::queues::{Address, DeadLetters, QueueError};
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

impl Address {
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Url(url) => name_of(url),
            Self::Arn(arn) => &arn.name,
        }
    }

    pub(crate) async fn find(&self) -> Result<Queue, SdkError<GetQueueUrlError>> {
        match self {
            Self::Url(url) => {
                let region = region_of(url).map(str::to_owned);
                let region = region.or_else(own_region).unwrap_or_default();
                Queue::find(url, &region).await
            }
            Self::Arn(arn) => Queue::find(&arn.arn(), &arn.region).await,
        }
    }
}

/// For an emulator's URL, which may name no region.
fn own_region() -> Option<String> {
    [table::AWS_REGION.name, table::AWS_DEFAULT_REGION.name]
        .into_iter()
        .find_map(|name| var(name).ok().filter(|region| !region.is_empty()))
}

pub(crate) fn refused(queue: &str, reason: String) -> FunctionError {
    let queue = queue.to_owned();
    FunctionError::Sqs { queue, reason }
}

impl FunctionSettings {
    /// How long messages of this queue can come back with the same keys. `dead_letters` is how long its dead-letter queue
    /// keeps them, or zero.
    pub fn lifetime(
        &self,
        queue: &str,
        is_fifo: bool,
        retention: Duration,
        dead_letters: Duration,
    ) -> Lifetime {
        let named = self.queues.iter().find(|(_, it)| it.name() == queue);
        let counts = is_fifo || self.dead_letters == DeadLetters::ComeBack;
        Lifetime {
            consumer: named.and_then(|(consumer, _)| consumer.clone()),
            origin: format!("queue {queue}"),
            queue: retention,
            dead_letters: if counts { dead_letters } else { Duration::ZERO },
        }
    }
}

/// Whether the dead-letter queue's retention counts too. It does if messages come back from there. It always
/// does for a FIFO queue, because the move to the dead-letter queue restarts the message's clock.
fn dead_letters_count(queue: &Address, dead_letters: DeadLetters) -> bool {
    dead_letters == DeadLetters::ComeBack || queue.name().ends_with(".fifo")
}

/// How long messages of each queue can come back.
pub(crate) async fn lifetimes(settings: &FunctionSettings) -> Result<Vec<Lifetime>, QueueError> {
    let mut lifetimes = Vec::new();
    for (consumer, address) in &settings.queues {
        let own = attributes(address).await?;
        let dead = match &own.dead_letter_queue {
            Some(arn) if dead_letters_count(address, settings.dead_letters) => {
                attributes(&Address::Arn(arn.clone())).await?.retention
            }
            _ => Duration::ZERO,
        };
        lifetimes.push(Lifetime {
            consumer: consumer.clone(),
            origin: format!("queue {}", address.name()),
            queue: own.retention,
            dead_letters: dead,
        });
    }
    Ok(lifetimes)
}

async fn attributes(address: &Address) -> Result<Attributes, QueueError> {
    let queue = address.find().await;
    let queue = queue.map_err(|error| failed(address, error))?;
    let attributes = queue.attributes().await;
    attributes.map_err(|error| failed(address, error))
}

fn failed<E>(address: &Address, error: SdkError<E>) -> QueueError
where
    E: Error + Send + Sync + 'static,
{
    let queue = address.name().to_owned();
    let is_silence = matches!(
        error,
        SdkError::TimeoutError(_) | SdkError::DispatchFailure(_)
    );
    let source = Box::new(error);
    if is_silence {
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

/// The endpoint's name, for the error text.
fn endpoint(address: &Address) -> String {
    if let Some(endpoint) = endpoint_from_env(SERVICE) {
        return endpoint;
    }
    match address {
        Address::Url(url) => host_and_path(url).unwrap_or_default().0.to_owned(),
        Address::Arn(arn) => format!("sqs.{}.{}", arn.region, domain(&arn.region)),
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
            let address = Address::parse(&arn).unwrap();
            assert_eq!(dead_letters_count(&address, dead_letters), counts, "{name}");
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
