//! Reads the settings of SQS queues.

use super::AccountReader;
use crate::call::Error;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Queue, Redrive};
use crate::doctor::model::setting::Setting;
use aws_sdk_cloudwatch::primitives::DateTime;
use aws_sdk_cloudwatch::types::{Dimension, Statistic};
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use lambda_inbox::address::name_of;
use lambda_inbox::sqs::{self, Attributes};
use std::time::{Duration, SystemTime};

impl AccountReader {
    /// Reads a queue and its dead-letter queue. Set `include_age` to also read the age of the
    /// oldest message, which is useful if nothing consumes the queue.
    pub(super) async fn read_queue(
        &mut self,
        arn: &str,
        include_age: bool,
    ) -> Result<Queue, Error> {
        let (mut queue, attributes) = self.read_single_queue(arn, false).await?;
        let Some(attributes) = attributes else {
            return Ok(queue);
        };
        queue.redrive = Setting::Unset;
        if let Some(dlq) = attributes.dead_letter_queue {
            let (dlq, _) = self.read_single_queue(&dlq.arn(), true).await?;
            queue.redrive = Setting::Is(Redrive {
                receives_max: attributes.receives_max.map(u64::from),
                dlq: Box::new(dlq),
            });
        }
        if include_age && queue.visible_messages > Some(0) {
            queue.oldest_message_age = self.read_oldest_message_age(&queue.name).await?;
        }
        Ok(queue)
    }

    /// Reads a queue without following its redrive policy. Also returns the queue's attributes, if
    /// they could be read.
    async fn read_single_queue(
        &mut self,
        arn: &str,
        is_dead_letter_queue: bool,
    ) -> Result<(Queue, Option<Attributes>), Error> {
        let name = name_of(arn).to_owned();
        let mut queue = Queue {
            is_fifo: Some(name.ends_with(".fifo")),
            arn: Some(arn.to_owned()),
            name,
            ..Queue::default()
        };
        let Some((url, attributes)) = self.read_attributes(arn, is_dead_letter_queue).await? else {
            self.deployment.unreadable_queues.push(queue.name.clone());
            return Ok((queue, None));
        };
        queue.fix_target = FixTarget::Account(format!(
            "aws sqs set-queue-attributes --region {} --queue-url {url}",
            self.region
        ));
        queue.visibility_timeout = attributes.visibility_timeout;
        queue.retention = Some(attributes.retention);
        queue.visible_messages = Some(attributes.visible);
        queue.has_content_deduplication = Some(attributes.has_content_ids);
        Ok((queue, Some(attributes)))
    }

    /// Returns the queue's URL and attributes, or lists the queue as not checked.
    async fn read_attributes(
        &mut self,
        arn: &str,
        is_dead_letter_queue: bool,
    ) -> Result<Option<(String, Attributes)>, Error> {
        let name = name_of(arn);
        let lookup = sqs::Queue::find(arn, &self.region).await;
        if lookup.as_ref().is_err_and(is_missing_queue) {
            self.note_missing_queue(name, is_dead_letter_queue);
            return Ok(None);
        }
        let Some(queue) = self.handle_response(lookup, "sqs:GetQueueUrl", name)? else {
            return Ok(None);
        };
        let response = queue.attributes().await;
        let attributes = self.handle_response(response, "sqs:GetQueueAttributes", name)?;
        Ok(attributes.map(|attributes| (queue.url, attributes)))
    }

    /// Records a queue that SQS cannot find. SQS returns the same error whether the queue was
    /// deleted or the caller lacks permission, so the report mentions both.
    fn note_missing_queue(&mut self, name: &str, is_dead_letter_queue: bool) {
        let kind = if is_dead_letter_queue {
            "dead-letter queue"
        } else {
            "queue"
        };
        let line = format!(
            "the {kind} {name}: SQS cannot find it, so it was deleted or you lack permission to see it; \
             create it again, or allow sqs:GetQueueUrl"
        );
        self.has_responded = true;
        self.deployment.not_checked.push(line.clone());
        self.deployment.failed_requests.push(line);
    }

    /// Returns the highest `ApproximateAgeOfOldestMessage` of the last 15 minutes.
    async fn read_oldest_message_age(&mut self, queue: &str) -> Result<Option<Duration>, Error> {
        let now = SystemTime::now();
        let dimension = Dimension::builder().name("QueueName").value(queue).build();
        let request = self.cloudwatch.get_metric_statistics().namespace("AWS/SQS");
        let request = request
            .metric_name("ApproximateAgeOfOldestMessage")
            .dimensions(dimension);
        let request = request
            .start_time(DateTime::from(now - Duration::from_secs(900)))
            .end_time(DateTime::from(now));
        let response = request
            .period(60)
            .statistics(Statistic::Maximum)
            .send()
            .await;
        let output = self.handle_response(response, "cloudwatch:GetMetricStatistics", queue)?;
        let points = output
            .and_then(|output| output.datapoints)
            .unwrap_or_default();
        let ages = points.into_iter().filter_map(|point| point.maximum);
        let oldest = ages
            .reduce(f64::max)
            .filter(|age| age.is_finite() && *age >= 0.0);
        Ok(oldest.map(Duration::from_secs_f64))
    }
}

fn is_missing_queue<E: ProvideErrorMetadata>(error: &SdkError<E>) -> bool {
    let code = error.code().unwrap_or_default();
    code == "QueueDoesNotExist" || code.ends_with("NonExistentQueue")
}
