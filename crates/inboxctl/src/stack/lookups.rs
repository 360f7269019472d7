//! Looks up the parts of a stack that are in SQS, and consumer names that only the database knows.

use super::{ConsumerMapping, Stack};
use crate::aws::request_error;
use crate::call::{Call, Common, Error, FunctionKind, region};
use crate::print::escape_for_terminal;
use lambda_inbox::address::name_of;
use lambda_inbox::sqs::{Attributes, Queue};
use lambda_inbox_connect::chain;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for consumer names, because `pause` must not hang while the database is down.
const NAMES_TIMEOUT: Duration = Duration::from_secs(15);

impl Stack {
    /// Returns the ARN of the consumer's SQS queue, or `None` if it reads no queue. If it reads
    /// several, the error tells the user to choose one with `option`.
    pub(crate) async fn queue(&self, option: &str) -> Result<Option<String>, Error> {
        self.only_consumer()?;
        let dlqs = self.own_dead_letter_queues().await?;
        let mut queues = self.queues();
        queues.retain(|queue| dlqs.iter().all(|dlq| dlq != queue));
        if queues.len() > 1 {
            let names = Vec::from_iter(queues.into_iter().map(name_of)).join(", ");
            let fix = format!("choose one with {option}: {names}");
            return Err(format!("the consumer reads several queues, so {fix}").into());
        }
        Ok(queues.pop().map(str::to_owned))
    }

    /// Returns the DLQs of the consumer's queues, if it has mappings for several queues. While a
    /// FIFO queue is being recovered, one of those mappings is for its DLQ.
    pub(crate) async fn own_dead_letter_queues(&self) -> Result<Vec<String>, Error> {
        let queues = self.queues();
        let mut dlqs = Vec::new();
        for queue in queues.iter().filter(|_| queues.len() > 1) {
            dlqs.extend(dead_letter_queue(queue).await?);
        }
        Ok(dlqs)
    }

    fn queues(&self) -> Vec<&str> {
        let queues = self.distinct(|mapping| mapping.reads_sqs().then(|| mapping.source()));
        queues.into_iter().flatten().collect()
    }

    /// Asks the database for the consumer names that the stack does not show, as is the case if its
    /// prune function is set up for all consumers. A name that is not found stays unknown.
    pub(crate) async fn look_up_consumer_names(&mut self, chosen: Option<&str>) {
        let result = timeout(NAMES_TIMEOUT, self.add_recorded_names(chosen)).await;
        if let Err(error) = result.unwrap_or_else(|_| Err("it took too long".into())) {
            let reason = escape_for_terminal(&chain(&*error));
            eprintln!("note: the consumer's name could not be looked up: {reason}");
        }
        let all = self.mappings.clone();
        for mapping in &mut self.mappings {
            let siblings = all
                .iter()
                .filter(|other| other.function_name() == mapping.function_name());
            let name = siblings.flat_map(|other| &other.consumer).next();
            mapping.consumer = mapping.consumer.take().or(name.cloned());
        }
    }

    async fn add_recorded_names(&mut self, chosen: Option<&str>) -> Result<(), Error> {
        // A function with several inboxes has more names than the one that the stack shows.
        let is_named = |name: &&str| {
            self.mappings
                .iter()
                .any(|mapping| mapping.consumer.as_deref() == Some(*name))
        };
        let missing = chosen.filter(|name| !is_named(name));
        for mapping in &mut self.mappings {
            if mapping.consumer.is_some() && missing.is_none() {
                continue;
            }
            let names = recorded_names(mapping).await?;
            if let Some(name) = names.iter().find(|name| Some(name.as_str()) == missing) {
                mapping.consumer = Some(name.clone());
            } else if names.len() == 1 || chosen.is_some() {
                mapping.consumer = mapping.consumer.take().or(names.first().cloned());
            }
        }
        Ok(())
    }
}

/// Returns the ARN of a queue's dead-letter queue.
pub(crate) async fn dead_letter_queue(queue: &str) -> Result<Option<String>, Error> {
    let attributes = queue_attributes(queue).await?;
    Ok(attributes.dead_letter_queue.map(|dlq| dlq.arn()))
}

/// Returns SQS's estimate of the available and in-flight messages in a queue.
pub(crate) async fn message_count(queue: &str) -> Result<u64, Error> {
    let attributes = queue_attributes(queue).await?;
    Ok(attributes.visible + attributes.hidden)
}

pub(crate) async fn queue_attributes(queue: &str) -> Result<Attributes, Error> {
    let attributes = find(queue).await?.attributes().await;
    attributes.map_err(request_error("sqs:GetQueueAttributes"))
}

pub(crate) async fn queue_url(queue: &str) -> Result<String, Error> {
    Ok(find(queue).await?.url)
}

async fn find(queue: &str) -> Result<Queue, Error> {
    let found = Queue::find(queue, &region(queue).await?).await;
    found.map_err(request_error(&format!("sqs:GetQueueUrl for {queue}")))
}

/// A redrive's lookup without any messages. If its consumer does not read the queue, the response
/// lists that consumer first, and then the consumers that do.
#[derive(Default, Serialize)]
struct ReadersOfQueue<'a> {
    consumer: &'a str,
    queue: &'a str,
    key_ids: [String; 0],
    failure_ids: [String; 0],
}

#[derive(Deserialize)]
struct Consumers {
    keys: Vec<(String, IgnoredAny)>,
}

impl Call for ReadersOfQueue<'_> {
    const FUNCTION: FunctionKind = FunctionKind::Operate("lookup");
    type Response = Consumers;
}

/// Returns the consumers that the database has recorded for the mapping's queue, most recent first.
async fn recorded_names(mapping: &ConsumerMapping) -> Result<Vec<String>, Error> {
    let functions = mapping
        .inbox_functions
        .as_ref()
        .filter(|_| mapping.reads_sqs());
    let Some(operate) = functions.and_then(|functions| functions.operate.clone()) else {
        return Ok(Vec::new());
    };
    let common = Common {
        function: Some(operate),
        ..Common::default()
    };
    let request = ReadersOfQueue {
        consumer: "inboxctl",
        queue: mapping.source(),
        ..ReadersOfQueue::default()
    };
    let keys = common.call(&request).await?.keys;
    Ok(keys.into_iter().skip(1).map(|(name, _)| name).collect())
}
