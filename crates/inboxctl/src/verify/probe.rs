//! Builds probes (test messages), and runs the checks that send them to the function or its queue.

use super::consumer::{Consumer, InboxAnswer, SEE_LOG_HINT, Warnings};
use super::report::{CheckResult, Problem};
use super::target::Target;
use super::wait::poll_until_found;
use crate::aws::request_error;
use crate::call::Error;
use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry};
use humantime::format_duration;
use lambda_inbox::sqs::Queue;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};
use uuid::Uuid;

/// The message attribute that holds a probe's id.
const PROBE_ID_ATTRIBUTE: &str = "inbox-probe";

/// The maximum number of probes in [`check_batch`]. It is the most keys that an inbox on DynamoDB
/// can look up in one `BatchGetItem` request.
const BATCH_MAX: i32 = 100;

/// The `--accept` code for a function that deliberately drops a message after several receives.
pub(super) const REDELIVERY_CODE: &str = "redeliveries-dropped";

/// The receive count to simulate if the queue's `maxReceiveCount` is unknown.
const RECEIVES_FALLBACK: u32 = 1000;

const RETURN_RESPONSE_HINT: &str =
    "Pass the whole event to the inbox, and return the inbox's response unchanged.";

/// Checks that the response lists every failed message in a batch, because Lambda deletes any that
/// it omits. The probes are sent in `look-up` mode, so none commits and all should be listed.
pub(super) async fn check_batch(target: &Target, consumer: &Consumer) -> CheckResult {
    let size = target.mapping.batch_size().unwrap_or(BATCH_MAX);
    if size <= 1 {
        return Ok("The batch size is 1, so each event has only one record.".to_owned());
    }
    let probes: Vec<_> = (0..size.min(BATCH_MAX))
        .map(|_| Probe::new(target, consumer))
        .collect();
    let records: Vec<_> = probes.iter().map(Probe::record).collect();
    let response = consumer.look_up(&records).await?;
    let sent = probes.len();
    let reported = probes
        .iter()
        .filter(|probe| probe.is_listed_in(&response.failed_ids));
    let seen = match (reported.count(), response.records_received()) {
        (reported, _) if reported == sent => {
            return Ok(format!(
                "The response listed all {sent} failed probes of a batch."
            ));
        }
        (_, Some(received)) if received < sent => {
            format!(
                "The inbox received only {received} of {sent} records, and Lambda deletes the others unprocessed."
            )
        }
        (reported, _) => {
            format!(
                "The response lists only {reported} of {sent} failed messages, so Lambda deletes the others."
            )
        }
    };
    Err(Problem::failed(seen, RETURN_RESPONSE_HINT))
}

/// A test message. The inbox commits its key without running the handler.
pub(super) struct Probe<'a> {
    target: &'a Target,
    consumer: &'a Consumer,
    pub(super) created_at: SystemTime,
    /// The creation time in milliseconds since the Unix epoch, which is the first part of the
    /// probe's id.
    created_at_millis: u128,
    /// The second part of the probe's id. In a direct invocation, it is also the MessageId.
    uuid: Uuid,
}

impl<'a> Probe<'a> {
    pub(super) fn new(target: &'a Target, consumer: &'a Consumer) -> Self {
        let created_at = SystemTime::now();
        let uuid = Uuid::now_v7();
        let created_at_millis = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_millis();
        Self {
            target,
            consumer,
            created_at,
            created_at_millis,
            uuid,
        }
    }

    /// Commits the probe by invoking the function directly. Returns any warnings from the
    /// function's database.
    pub(super) async fn commit(&self) -> Result<Option<Warnings>, Problem> {
        let answer = self.expect_outcome("ignored", "The probe was not committed", SEE_LOG_HINT);
        Ok(answer.await?.warnings)
    }

    /// Checks that a second delivery of the probe is skipped as a duplicate. The function is
    /// invoked directly, because only a direct invocation returns the outcome.
    pub(super) async fn check_duplicate(&self) -> CheckResult {
        let fix = "Make sure that every execution environment uses the same consumer name and the same database.";
        self.expect_outcome("duplicate", "The probe's copy was not skipped", fix)
            .await?;
        Ok("The probe's copy was skipped as a duplicate.".to_owned())
    }

    /// Checks that the response lists an uncommitted probe as failed. If it does not, the user's
    /// code around the inbox (the *wrapper*) probably discards the inbox's response, and every
    /// failed message is lost. Call this before the probe commits.
    pub(super) async fn check_response(&self) -> CheckResult {
        let response = self.consumer.look_up(&[self.record()]).await?;
        let is_reported = self.is_listed_in(&response.failed_ids);
        response.into_answer()?;
        match is_reported {
            true => Ok("Failed messages are reported to Lambda.".to_owned()),
            false => Err(Problem::failed(
                "The response does not list an uncommitted message as failed, so Lambda deletes failed messages.",
                RETURN_RESPONSE_HINT,
            )),
        }
    }

    /// Checks that Lambda would keep the probe if the inbox failed in an outage. Call this only
    /// after [`Self::check_response`] has passed, and before the probe commits.
    pub(super) async fn check_outage(&self) -> CheckResult {
        let Some(response) = self.consumer.simulate_outage(self.record()).await? else {
            return Ok("The inbox's error in a simulated outage reached Lambda.".to_owned());
        };
        if response.records_received().is_some() {
            return Err(Problem::not_checked(
                "The inbox did not simulate an outage. That needs lambda-inbox 0.3, and the unchanged event.",
            ));
        }
        match self.is_listed_in(&response.failed_ids) {
            true => {
                Ok("In a simulated outage, a wrapper reported the message as failed.".to_owned())
            }
            false => Err(Problem::failed(
                "A wrapper swallowed the inbox's error in a simulated outage, so in a real one, Lambda deletes the unprocessed messages.",
                "Rethrow or return every error of the inbox.",
            )),
        }
    }

    /// Repeats [`Self::check_response`], simulating the message's last delivery before it moves to
    /// the dead-letter queue.
    pub(super) async fn check_redelivery(&self) -> CheckResult {
        let attributes = self.target.attributes_of(&self.target.queue_arn).await?;
        let receives = attributes.receives_max.unwrap_or(RECEIVES_FALLBACK);
        let mut record = self.record();
        record["attributes"]["ApproximateReceiveCount"] = json!(receives.to_string());
        let response = self.consumer.look_up(&[record]).await;
        let response = response.map_err(|problem| match problem {
            Problem::NotChecked(reason) => Problem::NotChecked(format!(
                "{reason} If your code handles the last receive correctly, add --accept '{REDELIVERY_CODE}=REASON'."
            )),
            failed @ Problem::Failed { .. } => failed,
        })?;
        if self.is_listed_in(&response.failed_ids) {
            return Ok(format!(
                "A failed message is also reported on its last delivery (receive {receives})."
            ));
        }
        Err(Problem::failed(
            format!(
                "The response omits a failed message on receive {receives}, so Lambda deletes it before it reaches the dead-letter queue ({REDELIVERY_CODE})."
            ),
            format!(
                "{RETURN_RESPONSE_HINT}\nIf your code stores such messages elsewhere, add --accept '{REDELIVERY_CODE}=REASON'."
            ),
        ))
    }

    /// Sends the probe to the queue, and checks that it commits within `wait` plus the mapping's
    /// batching window.
    pub(super) async fn check_queue(&self, wait: Duration) -> CheckResult {
        let target = self.target;
        target.require_probe_delivery()?;
        target.require_single_reader().await?;
        let queue = Queue::find(&target.queue_arn, &target.region)
            .await
            .map_err(request_error("sqs:GetQueueUrl"))?;
        let message_id = self.send(&queue).await?;
        let window = target
            .mapping
            .maximum_batching_window_in_seconds
            .unwrap_or_default();
        let wait = wait.saturating_add(Duration::from_secs(window.unsigned_abs().into()));
        let look_up = async || {
            let response = self.consumer.send("look-up", &[self.record()]).await?;
            Ok::<_, Problem>(response.into_answer()?.outcome == "duplicate")
        };
        // Ignore errors while polling. A single lookup may fail, or be throttled while the function
        // is busy with the queue.
        let find = async || Ok(matches!(look_up().await, Ok(true)).then_some(()));
        let has_committed = match poll_until_found("waiting for the probe", wait, find).await? {
            Some(()) => Ok(true),
            None => look_up().await,
        };
        let rollback_warning = format!(
            "Do not roll back to an older release while the probe is in the queue. Its MessageId is {message_id}."
        );
        let seen = match has_committed {
            Ok(true) => {
                return Ok(format!(
                    "A probe sent through {} was committed.",
                    queue.name()
                ));
            }
            Ok(false) => format!(
                "The probe was not committed within {}. {rollback_warning}",
                format_duration(wait)
            ),
            Err(Problem::Failed { seen, .. } | Problem::NotChecked(seen)) => {
                return Err(Problem::NotChecked(format!(
                    "{rollback_warning} Its status could not be read: {seen}"
                )));
            }
        };
        let counts = queue.attributes().await.map_err(|error| {
            let reason = request_error("sqs:GetQueueAttributes")(error);
            Problem::NotChecked(format!(
                "{seen} The queue may have a backlog, but that could not be checked: {reason}"
            ))
        })?;
        if counts.visible + counts.hidden > 1 || (queue.is_fifo() && counts.delayed > 0) {
            return Err(Problem::NotChecked(format!(
                "{seen} The queue may have a backlog or a delay: try a longer --wait."
            )));
        }
        let fix = "Check that the function's role may receive from the queue and use its KMS key, and that no other application reads the queue.";
        Err(Problem::failed(seen, fix))
    }

    /// Delivers the probe in a direct invocation, and expects the inbox to report `outcome`. Fails
    /// if the outcome differs, with a message that begins with `summary`. Also fails if the
    /// response lists the probe as failed.
    async fn expect_outcome(
        &self,
        outcome: &str,
        summary: &str,
        fix: &str,
    ) -> Result<InboxAnswer, Problem> {
        let response = self.consumer.send("probe", &[self.record()]).await?;
        let is_retried = self.is_listed_in(&response.failed_ids);
        let answer = response.into_answer()?;
        if answer.outcome != outcome {
            let seen = match (answer.outcome.as_str(), answer.reason.unwrap_or_default()) {
                ("", _) => format!("{summary}, because a wrapper did not pass it to the inbox."),
                (outcome, reason) if reason.is_empty() => {
                    format!("{summary}. Its outcome is {outcome}.")
                }
                (outcome, reason) => format!("{summary} ({outcome}): {reason}"),
            };
            return Err(Problem::failed(seen, fix));
        }
        if is_retried {
            let seen = "The response lists a committed message as failed, so SQS redelivers it until it reaches the dead-letter queue.";
            return Err(Problem::failed(seen, RETURN_RESPONSE_HINT));
        }
        Ok(answer)
    }

    fn is_listed_in(&self, failed_ids: &[String]) -> bool {
        failed_ids.contains(&self.uuid.to_string())
    }

    /// Sends the probe to the queue, and returns its MessageId.
    async fn send(&self, queue: &Queue) -> Result<String, Error> {
        let attribute = MessageAttributeValue::builder()
            .data_type("String")
            .string_value(self.id());
        let entry = SendMessageBatchRequestEntry::builder()
            .id("probe")
            .message_body(self.body())
            .message_attributes(PROBE_ID_ATTRIBUTE, attribute.build()?)
            .set_message_group_id(self.group_id())
            .set_message_deduplication_id(self.group_id())
            // Override the queue's delay, except on a FIFO queue, which has no per-message delay.
            .set_delay_seconds((!queue.is_fifo()).then_some(0));
        let mut response = queue
            .send(vec![entry.build()?])
            .await
            .map_err(request_error("sqs:SendMessage"))?;
        let code = response.failed.first().map_or("", |entry| entry.code());
        let sent = response
            .successful
            .pop()
            .ok_or(format!("sqs:SendMessage failed: {code}"))?;
        Ok(sent.message_id)
    }

    /// Returns the probe as an SQS record. It has every field that Lambda sends, because a wrapper
    /// may validate the event.
    fn record(&self) -> Value {
        let id = self.id();
        let time = self.created_at_millis.to_string();
        let mut attributes = json!({
            "ApproximateReceiveCount": "1",
            "ApproximateFirstReceiveTimestamp": time,
            "SentTimestamp": time,
            "SenderId": "inboxctl",
        });
        if let Some(group_id) = self.group_id() {
            attributes["MessageGroupId"] = json!(group_id);
            attributes["MessageDeduplicationId"] = json!(group_id);
            attributes["SequenceNumber"] = json!("0");
        }
        json!({
            "messageId": self.uuid.to_string(),
            "receiptHandle": "none",
            "body": self.body(),
            "md5OfBody": "",
            "attributes": attributes,
            "messageAttributes": { PROBE_ID_ATTRIBUTE: { "dataType": "String", "stringValue": id } },
            "eventSource": "aws:sqs",
            "eventSourceARN": self.target.queue_arn,
            "awsRegion": self.target.region,
        })
    }

    fn id(&self) -> String {
        format!("{:013}-{}", self.created_at_millis, self.uuid.simple())
    }

    /// Returns the probe's body. An older lambda-inbox release would treat the probe as a normal
    /// message, so the body is deliberately not JSON. It then fails to parse, and never reaches a
    /// handler that expects JSON.
    fn body(&self) -> String {
        format!("lambda-inbox probe {}", self.id())
    }

    /// Returns the message group id on a FIFO queue. Each probe has its own group, so that it
    /// blocks no other message.
    fn group_id(&self) -> Option<String> {
        let is_fifo = self.target.is_fifo();
        is_fifo.then(|| format!("{PROBE_ID_ATTRIBUTE}-{}", self.id()))
    }
}
