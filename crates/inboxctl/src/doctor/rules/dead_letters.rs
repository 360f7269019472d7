//! Rules for dead-letter queues: their existence, type, retention period and contents.

use super::fix::{REDRIVE, RETENTION, redrive_policy};
use super::receives::RECEIVES_PROPOSED;
use super::{Finding, Mapping, Severity, show};
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::Queue;
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::Arn;
use lambda_inbox_connect::facts;

const RETENTION_MAX: u64 = facts::RETENTION_MAX.as_secs();

/// Reports a queue without a dead-letter queue. This is only a note if the queue is itself a
/// dead-letter queue, because the chain must end somewhere.
pub(super) fn missing(mapping: &Mapping, dead_letter_queue_ids: &[&str]) -> Option<Finding> {
    let queue = &mapping.queue;
    let is_dead_letter_queue = queue
        .identity()
        .is_some_and(|id| dead_letter_queue_ids.contains(&id));
    let (severity, seen) = match is_dead_letter_queue {
        true => (
            Severity::Note,
            "A function reads this dead-letter queue, which has no dead-letter queue of its own.",
        ),
        false => (Severity::Error, "The queue has no dead-letter queue."),
    };
    matches!(queue.redrive, Setting::Unset).then(|| Finding {
        severity,
        code: "no-dead-letter-queue",
        subject: queue.name.clone(),
        location: queue.declaration.locate("RedrivePolicy"),
        seen: seen.to_owned(),
        why: "A message that always fails is retried until it expires, and is then lost. On a FIFO queue, it blocks its \
              message group until then."
            .to_owned(),
        fix: new_dlq_snippet(queue),
    })
}

/// Reports a FIFO queue with a standard dead-letter queue, or the reverse.
pub(super) fn wrong_queue_type(mapping: &Mapping) -> Option<Finding> {
    let queue = &mapping.queue;
    let dlq = mapping.queue.dead_letter_queue()?;
    let type_of = |queue: &Queue| Some(if queue.is_fifo? { "FIFO" } else { "standard" });
    let queue_type = type_of(queue)?;
    let dlq_type = type_of(dlq)?;
    (queue_type != dlq_type).then(|| Finding {
        severity: Severity::Error,
        code: "dead-letter-queue-refused",
        subject: queue.name.clone(),
        location: queue.declaration.locate("RedrivePolicy"),
        seen: format!(
            "This is a {queue_type} queue, and its dead-letter queue {} is a {dlq_type} queue.",
            dlq.name
        ),
        why: format!(
            "The dead-letter queue of a {queue_type} queue must be {queue_type} too. SQS rejects \
             the redrive policy, and the deployment fails."
        ),
        fix: new_dlq_snippet(queue),
    })
}

/// Returns a snippet that creates a dead-letter queue and attaches it to `queue`.
fn new_dlq_snippet(queue: &Queue) -> String {
    let is_fifo = queue.is_fifo == Some(true);
    match &queue.fix_target {
        FixTarget::Account(command) => {
            let (name, fifo_setting) = match queue.name.strip_suffix(".fifo") {
                Some(name) => (format!("{name}-dead.fifo"), ",FifoQueue=true"),
                None => (format!("{}-dead", queue.name), ""),
            };
            let prefix = queue.arn.as_deref().and_then(|arn| arn.rsplit_once(':'));
            let arn = format!("{}:{name}", prefix.map_or("ARN", |(prefix, _)| prefix));
            let region = Arn::parse(&arn).map_or("REGION", |arn| arn.region);
            format!(
                "aws sqs create-queue --region {region} --queue-name {name} --attributes MessageRetentionPeriod={RETENTION_MAX}{fifo_setting}\n\
                 {command} --attributes '{}'",
                redrive_policy(&arn, RECEIVES_PROPOSED)
            )
        }
        FixTarget::Template(path) => {
            let id = path.first().map_or("Queue", String::as_str);
            let fifo_setting = if is_fifo { "\n    FifoQueue: true" } else { "" };
            let policy = queue.fix_target.wrap_in_resource(&format!(
                "RedrivePolicy:\n  deadLetterTargetArn: !GetAtt {id}DeadLetters.Arn\n  maxReceiveCount: {RECEIVES_PROPOSED}"
            ));
            format!(
                "{id}DeadLetters:\n  Type: AWS::SQS::Queue\n  Properties:{fifo_setting}\n    MessageRetentionPeriod: {RETENTION_MAX}\n{policy}"
            )
        }
        FixTarget::Terraform(address) => {
            let id = address.rsplit('.').next().unwrap_or_default();
            let fifo_setting = if is_fifo { "\n  fifo_queue = true" } else { "" };
            let policy = queue.fix_target.wrap_in_resource(&format!(
                "redrive_policy = jsonencode({{\n  deadLetterTargetArn = aws_sqs_queue.{id}_dead_letters.arn\n  maxReceiveCount = {RECEIVES_PROPOSED}\n}})"
            ));
            format!(
                "resource \"aws_sqs_queue\" \"{id}_dead_letters\" {{{fifo_setting}\n  message_retention_seconds = {RETENTION_MAX}\n}}\n{policy}"
            )
        }
        FixTarget::SqsSubscription | FixTarget::Unknown => queue.fix_target.snippet(
            &REDRIVE,
            format!("{RECEIVES_PROPOSED}\n  deadLetterTargetArn: !GetAtt DeadLetters.Arn"),
        ),
        FixTarget::Cdk(path) => {
            let id = path.rsplit('/').next().unwrap_or_default().escape_debug();
            let fifo_setting = if is_fifo { " fifo: true," } else { "" };
            queue.fix_target.wrap_in_resource(&format!(
                "deadLetterQueue: {{ maxReceiveCount: {RECEIVES_PROPOSED}\n  \
                 queue: new sqs.Queue(this, '{id}DeadLetters', {{{fifo_setting} retentionPeriod: cdk.Duration.days(14) }}) }}"
            ))
        }
    }
}

/// Reports a standard queue whose retention period is at least as long as its dead-letter queue's.
/// A message keeps its original enqueue time when it moves, so it can expire soon after reaching
/// the DLQ. FIFO queues are not affected, because they reset that time. A DLQ that already has the
/// maximum retention period is not reported.
///
/// Source: Amazon SQS Developer Guide, "Setting up dead-letter queue message retention".
pub(super) fn short_retention(mapping: &Mapping) -> Option<Finding> {
    let queue = &mapping.queue;
    let dlq = &queue.redrive.value()?.dlq;
    let retention = queue.retention?;
    let dlq_retention = dlq.retention?;
    let can_be_longer = dlq_retention.as_secs() < RETENTION_MAX;
    (!queue.is_fifo? && dlq_retention <= retention && can_be_longer).then(|| Finding {
        severity: Severity::Warning,
        code: "dead-letters-deleted-early",
        subject: dlq.name.clone(),
        location: dlq.declaration.locate("MessageRetentionPeriod"),
        seen: format!("{} keeps messages for {}, and its dead-letter queue for {}.", queue.name, show(retention), show(dlq_retention)),
        why: "Retention counts from when a message was first sent, so an old message can expire soon after it reaches the \
              DLQ, before anyone has seen it."
            .to_owned(),
        fix: dlq.fix_target.snippet(&RETENTION, RETENTION_MAX),
    })
}

/// Reports a dead-letter queue that contains messages.
pub(super) fn not_empty(mapping: &Mapping) -> Option<Finding> {
    let dlq = &mapping.queue.redrive.value()?.dlq;
    let messages = dlq.visible_messages.filter(|messages| *messages > 0)?;
    let retention = dlq.retention.map(show);
    let from = dlq.arn.as_deref().unwrap_or(&dlq.name);
    let to = mapping.queue.arn.as_deref().unwrap_or(&mapping.queue.name);
    let region = Arn::parse(from).map_or("REGION", |arn| arn.region);
    let (key, key_advice) = match mapping.queue.is_fifo {
        Some(true) => (
            " --key message-id",
            "# If the consumer's key is the deduplication id, do not redrive: have the producer send the messages again.\n",
        ),
        _ => ("", ""),
    };
    Some(Finding {
        severity: Severity::Warning,
        code: "dead-letters-wait",
        subject: dlq.name.clone(),
        location: dlq.declaration.locate("MessageRetentionPeriod"),
        seen: format!("Messages in the DLQ: {messages}."),
        why: format!(
            "SQS deletes them after {}. AWS's own redrive (\"Start DLQ redrive\") gives each a new \
             MessageId. A function that detects duplicates by that id, as lambda-inbox does by \
             default, can then process them twice.",
            retention.as_deref().unwrap_or("the queue's retention")
        ),
        fix: format!(
            "inboxctl redrive --dry-run --consumer NAME --from {from} --to {to}{key}   # shows why they failed\n\
             # Fix the cause, and run it again without --dry-run. See \"Messages in the DLQ\" in docs/guide/operating.md.\n\
             {key_advice}\
             # Without lambda-inbox: aws sqs start-message-move-task --region {region} --source-arn {from}"
        ),
    })
}
