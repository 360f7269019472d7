//! Simulates how an event source mapping retries, bisects and discards a batch. It follows the
//! Lambda Developer Guide's pages `kinesis-on-failure-destination`, `kafka-retry-configurations`
//! and `with-mq`.

use std::time::Duration;

use super::{Item, Source};
use crate::consumer::{Consumer, Invocation};

/// An event source mapping without `ReportBatchItemFailures`. Any response counts as success, and
/// any other result fails the batch.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Mapping {
    /// The kind of stream or broker.
    pub source: Source,
    /// How many times a failed batch is retried before it is discarded. `None` retries forever.
    pub retries: Option<u32>,
    /// Whether a failed batch is split in half (`BisectBatchOnFunctionError`). Splitting does not
    /// count as a retry.
    pub bisects: bool,
    /// The function's timeout.
    pub timeout: Duration,
    /// The delay before a retry.
    pub pause: Duration,
}

/// The final result of delivering a batch, after all retries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivered {
    /// The number of times that the function was invoked.
    pub invocations: u32,
    /// The items that ran out of retries. AWS sends them to the mapping's on-failure destination or
    /// the broker's dead-letter queue, if there is one.
    pub given_up: Vec<Item>,
}

impl Mapping {
    /// Creates a mapping with a 30-second timeout and AWS's default retry policy. A failed batch is
    /// retried forever, except on ActiveMQ, which stops after six deliveries.
    pub fn new(source: Source) -> Self {
        Self {
            source,
            retries: (source == Source::ActiveMq).then_some(5),
            bisects: false,
            timeout: Duration::from_secs(30),
            pause: Duration::from_millis(1),
        }
    }

    /// Invokes the function until every item has succeeded or run out of retries. Dropping the
    /// future simulates a poller crash, after which you should deliver the whole batch again.
    pub async fn deliver(&self, batch: &[Item], consumer: &mut impl Consumer) -> Delivered {
        let mut delivered = Delivered::default();
        // A stack of the sub-batches that remain to be delivered, each with its retry count.
        let mut sub_batches = vec![(batch, 0)];
        while let Some((sub_batch, retries)) = sub_batches.pop() {
            delivered.invocations += 1;
            let invocation = consumer
                .invoke(self.source.event(sub_batch), self.timeout)
                .await;
            if matches!(invocation, Invocation::Response(_)) {
                continue;
            }
            if self.bisects && sub_batch.len() > 1 {
                let (first, second) = sub_batch.split_at(sub_batch.len() / 2);
                sub_batches.extend([(second, retries), (first, retries)]);
            } else if self.retries.is_some_and(|max| retries >= max) {
                delivered.given_up.extend_from_slice(sub_batch);
            } else {
                sub_batches.push((sub_batch, retries + 1));
            }
            tokio::time::sleep(self.pause).await;
        }
        delivered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consumer::from_fn;

    #[tokio::test]
    async fn only_bisecting_keeps_a_record_that_kills_the_process_from_taking_others_along() {
        let batch: Vec<Item> = (0..8).map(|offset| Item::new(offset, "x")).collect();
        for (bisects, given_up, invocations) in [(false, &batch[..], 3), (true, &batch[5..6], 9)] {
            let mut succeeded = Vec::new();
            let mut consumer = from_fn(|event, _| {
                let records = event["records"]["orders-0"].as_array().unwrap().iter();
                let offsets: Vec<_> = records.map(|it| it["offset"].as_u64().unwrap()).collect();
                let ended = match offsets.contains(&5) {
                    true => Invocation::Crashed,
                    false => {
                        succeeded.extend(offsets);
                        Invocation::success()
                    }
                };
                async { ended }
            });
            let mapping = Mapping {
                retries: Some(2),
                bisects,
                ..Mapping::new(Source::Kafka)
            };
            let delivered = mapping.deliver(&batch, &mut consumer).await;
            assert_eq!(
                (&delivered.given_up[..], delivered.invocations),
                (given_up, invocations)
            );
            assert!(succeeded.is_sorted() && succeeded.len() + given_up.len() == batch.len());
        }
    }
}
