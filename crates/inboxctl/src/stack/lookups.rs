//! Looks up the parts of a stack that only some commands need: its queues in SQS, and consumer
//! names that only the database knows.

use super::{Reader, Stack};
use crate::aws::request_error;
use crate::call::{Call, Common, Error, FunctionKind, region};
use crate::print::escape_for_terminal;
use lambda_inbox::address::name_of;
use lambda_inbox::sqs::Queue;
use lambda_inbox_connect::chain;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

impl Stack {
    /// Returns the ARN of the consumer's SQS queue, or `None` if it reads no queue. If it reads
    /// several, the error tells the user to choose one with `option`.
    pub(crate) async fn queue(&self, option: &str) -> Result<Option<String>, Error> {
        self.only_consumer()?;
        let queues = self.distinct(|reader| reader.reads_sqs().then(|| reader.source()));
        let mut queues = Vec::from_iter(queues.into_iter().flatten());
        if queues.len() > 1 {
            // While a FIFO queue is being recovered, the consumer also reads its DLQ.
            for queue in queues.clone() {
                let dlq = dead_letter_queue(queue).await?;
                queues.retain(|other| Some(*other) != dlq.as_deref());
            }
        }
        if queues.len() > 1 {
            let names = Vec::from_iter(queues.into_iter().map(name_of)).join(", ");
            let fix = format!("choose one with {option}: {names}");
            return Err(format!("the consumer reads several queues, so {fix}").into());
        }
        Ok(queues.pop().map(str::to_owned))
    }

    /// Asks the database for the name of each consumer that the stack does not name, as is the case
    /// if its prune function is set up for all consumers. A name that is not found stays unknown.
    pub(crate) async fn look_up_consumer_names(&mut self) {
        for index in 0..self.readers.len() {
            let reader = &self.readers[index];
            if reader.consumer.is_some() || !reader.reads_sqs() {
                continue;
            }
            let name = recorded_name(reader).await.unwrap_or_else(|error| {
                let reason = escape_for_terminal(&chain(&*error));
                eprintln!("note: the consumer's name could not be looked up: {reason}");
                None
            });
            let function = reader.function_name().to_owned();
            for reader in &mut self.readers {
                if reader.function_name() == function && reader.consumer.is_none() {
                    reader.consumer.clone_from(&name);
                }
            }
        }
    }
}

/// Returns the ARN of a queue's dead-letter queue.
pub(crate) async fn dead_letter_queue(queue: &str) -> Result<Option<String>, Error> {
    let attributes = find(queue).await?.attributes().await;
    let attributes = attributes.map_err(request_error("sqs:GetQueueAttributes"))?;
    Ok(attributes.dead_letter_queue.map(|dlq| dlq.arn()))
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

/// Returns the consumer that the database has recorded for the reader's queue, if there is only one.
async fn recorded_name(reader: &Reader) -> Result<Option<String>, Error> {
    let support = reader.support.as_ref();
    let Some(operate) = support.and_then(|support| support.operate.clone()) else {
        return Ok(None);
    };
    let common = Common {
        function: Some(operate),
        ..Common::default()
    };
    let request = ReadersOfQueue {
        consumer: "inboxctl",
        queue: reader.source(),
        ..ReadersOfQueue::default()
    };
    Ok(match &common.call(&request).await?.keys[..] {
        [_, (name, _)] => Some(name.clone()),
        _ => None,
    })
}
