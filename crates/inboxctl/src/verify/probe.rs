//! A test message, and the checks that it makes.

use super::consumer::{Consumer, SEE_THE_LOG};
use super::report::{Checked, Problem, of};
use super::target::Target;
use super::wait::until_found;
use crate::call::Error;
use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry};
use humantime::format_duration;
use lambda_inbox::sqs::Queue;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};
use uuid::Uuid;

const ATTRIBUTE: &str = "inbox-probe";

pub(super) struct Probe<'a> {
    target: &'a Target,
    consumer: &'a Consumer,
    pub(super) made_at: SystemTime,
    millis: u128,
    /// Also its MessageId in a direct invocation.
    random: Uuid,
}

impl<'a> Probe<'a> {
    pub(super) fn new(target: &'a Target, consumer: &'a Consumer) -> Self {
        let (made_at, random) = (SystemTime::now(), Uuid::now_v7());
        let millis = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_millis();
        Self {
            target,
            consumer,
            made_at,
            millis,
            random,
        }
    }

    pub(super) async fn commits(&self) -> Checked {
        self.expect("ignored", "A probe has not committed", SEE_THE_LOG)
            .await?;
        Ok("A probe that went straight to the function has committed.".to_owned())
    }

    /// The copy goes straight to the function, because only a direct invocation tells us its outcome.
    pub(super) async fn copy_is_a_duplicate(&self) -> Checked {
        let fix =
            "Let each instance of the function use the same consumer name and the same database.";
        self.expect("duplicate", "The probe's copy was not skipped", fix)
            .await?;
        Ok("The probe's copy was skipped as a duplicate.".to_owned())
    }

    /// For a probe that has not run. A wrapper that drops the inbox's response loses each failed message.
    pub(super) async fn is_reported(&self) -> Checked {
        let answer = self.consumer.ask("look-up", self.record()).await?;
        match answer.failures.contains(&self.random.to_string()) {
            true => {
                Ok("Failed messages are reported to Lambda. An outage was not tried.".to_owned())
            }
            false => Err(Problem::failed(
                "The response does not name a message that has not committed, so Lambda deletes failed messages.",
                "Let the function return the inbox's response as it is.",
            )),
        }
    }

    pub(super) async fn commits_through_the_queue(&self, wait: Duration) -> Checked {
        let target = self.target;
        target.delivers_probes()?;
        target.has_one_reader().await?;
        let queue = Queue::find(&target.queue_arn, &target.region)
            .await
            .map_err(of("sqs:GetQueueUrl"))?;
        let message_id = self.send(&queue).await?;
        let window = target
            .mapping
            .maximum_batching_window_in_seconds
            .unwrap_or_default();
        let wait = wait.saturating_add(Duration::from_secs(window.unsigned_abs().into()));
        let look_up = async || {
            self.consumer
                .ask("look-up", self.record())
                .await
                .map(|it| it.outcome == "duplicate")
        };
        // One question may fail, or Lambda may be too busy with the queue to take it.
        let find = async || Ok(matches!(look_up().await, Ok(true)).then_some(()));
        let has_committed = match until_found("waiting for the probe", wait, find).await? {
            Some(()) => Ok(true),
            None => look_up().await,
        };
        let waits = format!(
            "Do not roll back to an older release while the probe waits. Its MessageId is {message_id}."
        );
        let seen = match has_committed {
            Ok(true) => return Ok(format!("A probe through {} has committed.", queue.name())),
            Ok(false) => format!(
                "The probe has not committed within {}. {waits}",
                format_duration(wait)
            ),
            Err(Problem::Failed { seen, .. } | Problem::NotChecked(seen)) => {
                return Err(Problem::NotChecked(format!(
                    "{waits} We cannot ask whether it has committed: {seen}"
                )));
            }
        };
        let counts = queue.attributes().await.ok();
        if counts.is_none_or(|it| it.visible + it.hidden > 1 || (queue.is_fifo() && it.delayed > 0))
        {
            return Err(Problem::NotChecked(format!(
                "{seen} The queue may have a backlog or a delay: try a longer --wait."
            )));
        }
        let fix = "Check that the function's role may receive from the queue and use its KMS key, and that no other program reads the queue.";
        Err(Problem::failed(seen, fix))
    }

    async fn expect(&self, outcome: &str, otherwise: &str, fix: &str) -> Result<(), Problem> {
        let answer = self.consumer.ask("probe", self.record()).await?;
        if answer.outcome == outcome {
            return Ok(());
        }
        let reason = answer.reason.unwrap_or_default();
        Err(Problem::failed(
            format!("{otherwise} ({}): {reason}", answer.outcome),
            fix,
        ))
    }

    /// Returns the MessageId.
    async fn send(&self, queue: &Queue) -> Result<String, Error> {
        let attribute = MessageAttributeValue::builder()
            .data_type("String")
            .string_value(self.id());
        let entry = SendMessageBatchRequestEntry::builder()
            .id("probe")
            .message_body(self.body())
            .message_attributes(ATTRIBUTE, attribute.build()?)
            .set_message_group_id(self.group())
            .set_message_deduplication_id(self.group())
            // A FIFO queue has one delay for all messages.
            .set_delay_seconds((!queue.is_fifo()).then_some(0));
        let mut answer = queue
            .send(vec![entry.build()?])
            .await
            .map_err(of("sqs:SendMessage"))?;
        let code = answer.failed.first().map_or("", |it| it.code());
        let sent = answer
            .successful
            .pop()
            .ok_or(format!("sqs:SendMessage has failed: {code}"))?;
        Ok(sent.message_id)
    }

    /// With each field that Lambda sends, because a wrapper may validate the event.
    fn record(&self) -> Value {
        let (id, time) = (self.id(), self.millis.to_string());
        let mut attributes = json!({
            "ApproximateReceiveCount": "1",
            "ApproximateFirstReceiveTimestamp": time,
            "SentTimestamp": time,
            "SenderId": "inboxctl",
        });
        if let Some(group) = self.group() {
            attributes["MessageGroupId"] = json!(group);
            attributes["MessageDeduplicationId"] = json!(group);
            attributes["SequenceNumber"] = json!("0");
        }
        json!({
            "messageId": self.random.to_string(),
            "receiptHandle": "none",
            "body": self.body(),
            "md5OfBody": "",
            "attributes": attributes,
            "messageAttributes": { ATTRIBUTE: { "dataType": "String", "stringValue": id } },
            "eventSource": "aws:sqs",
            "eventSourceARN": self.target.queue_arn,
            "awsRegion": self.target.region,
        })
    }

    fn id(&self) -> String {
        format!("{:013}-{}", self.millis, self.random.simple())
    }

    /// It is no JSON, so an older release refuses it before it calls a handler of JSON.
    fn body(&self) -> String {
        format!("lambda-inbox probe {}", self.id())
    }

    /// In a group of its own, it holds no other message up.
    fn group(&self) -> Option<String> {
        let is_fifo = self.target.queue_arn.ends_with(".fifo");
        is_fifo.then(|| format!("{ATTRIBUTE}-{}", self.id()))
    }
}
