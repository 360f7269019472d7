//! Rules for alarms that watch the wrong metric or dimensions, and so look healthy while messages
//! fail.

use super::{Finding, Severity};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Alarm, Mapping, Queue};
use crate::print::shell_quote_if_needed;
use lambda_inbox_connect::facts::AGE_IGNORES_RECEIVES;
use std::collections::BTreeSet;

/// The CloudWatch namespace of the inbox's metrics.
const INBOX_NAMESPACE: &str = "lambda-inbox";
/// The only dimension of the inbox's metrics.
const FUNCTION_DIMENSION: &str = "function_name";
const MESSAGES_SENT: &str = "NumberOfMessagesSent";

/// Returns the name of the function whose inbox metric the alarm watches. Returns `None` for any
/// other metric, or if the dimensions are wrong.
pub(crate) fn watched_function(alarm: &Alarm) -> Option<&str> {
    let name = alarm.dimensions.get(FUNCTION_DIMENSION)?;
    (watches_inbox_metric(alarm) && alarm.dimensions.len() == 1).then_some(name.as_str())
}

/// Returns whether the [`never_firing`] rule may apply to an alarm with this namespace and metric.
/// Pass `None` for a namespace or metric that is unknown.
///
/// An alarm with an unknown namespace or metric is listed as "not checked" only if this returns
/// `true`.
pub(crate) fn may_never_fire(namespace: Option<&str>, metric: Option<&str>) -> bool {
    match namespace {
        Some(INBOX_NAMESPACE) => true,
        Some("AWS/SQS") => metric.is_none_or(|metric| metric == MESSAGES_SENT),
        Some(_) => false,
        None => metric
            .is_none_or(|metric| metric == MESSAGES_SENT || metric.starts_with("lambda_inbox.")),
    }
}

fn watches_inbox_metric(alarm: &Alarm) -> bool {
    alarm.namespace == INBOX_NAMESPACE && alarm.metric.starts_with("lambda_inbox.")
}

/// Reports alarms that can never fire. Such an alarm watches a queue in another account,
/// `NumberOfMessagesSent` on a dead-letter queue, or an inbox metric with the wrong dimensions.
pub(super) fn never_firing(deployment: &Deployment, dead_letter_queues: &[&Queue]) -> Vec<Finding> {
    let sources = || deployment.sqs_mappings.iter().map(|mapping| &mapping.queue);
    let functions =
        BTreeSet::from_iter(deployment.functions.iter().map(|function| &*function.name));
    let findings = deployment.alarms.iter().filter_map(|alarm| {
        let cross_account = sources().filter(|queue| queue.is_cross_account);
        let mut cross_account = cross_account
            .flat_map(|queue| [Some(queue), queue.dead_letter_queue()])
            .flatten();
        if let Some(queue) = cross_account.find(|queue| watches_queue(alarm, queue)) {
            return Some(cross_account_finding(alarm, &queue.name));
        }
        if alarm.metric == MESSAGES_SENT {
            return Some(dlq_messages_sent_finding(
                alarm,
                &dead_letter_queues
                    .iter()
                    .find(|queue| watches_queue(alarm, queue))?
                    .name,
            ));
        }
        // Skip custom metrics, which may have more dimensions. Also skip monitoring-only stacks,
        // which have no functions to compare with.
        if !watches_inbox_metric(alarm) || functions.is_empty() {
            return None;
        }
        let is_known_function =
            watched_function(alarm).is_some_and(|name| functions.contains(name));
        (!is_known_function).then(|| unknown_function_finding(alarm, &functions))
    });
    findings.collect()
}

fn watches_queue(alarm: &Alarm, queue: &Queue) -> bool {
    let has_name = alarm.dimensions.get("QueueName") == Some(&queue.name);
    alarm.namespace == "AWS/SQS"
        && has_name
        && (alarm.queue_id.is_none() || alarm.queue_id == queue.id)
}

/// Reports a standard queue that has an `ApproximateAgeOfOldestMessage` alarm, but no alarm on its
/// dead-letter queue. The age metric reveals a backlog, but not a message that keeps failing.
pub(super) fn age_alarm_only(mapping: &Mapping, deployments: &[Deployment]) -> Option<Finding> {
    let queue = &mapping.queue;
    let dead_letter_queue = mapping.queue.dead_letter_queue()?;
    let alarms = || deployments.iter().flat_map(|deployment| &deployment.alarms);
    let age_alarm = alarms().find(|alarm| {
        alarm.metric == "ApproximateAgeOfOldestMessage" && watches_queue(alarm, queue)
    })?;
    (!queue.is_fifo? && !alarms().any(|alarm| watches_queue(alarm, dead_letter_queue))).then(|| {
        Finding {
            severity: Severity::Note,
            code: "age-alarm-misses-failures",
            subject: age_alarm.name.clone(),
            location: age_alarm.declaration.locate("MetricName"),
            seen: format!(
                "The alarm watches the age of the oldest message in {}.",
                queue.name
            ),
            why: format!(
                "On a standard queue this metric excludes messages with {AGE_IGNORES_RECEIVES} or \
                 more receives, so the alarm misses a message that keeps failing."
            ),
            fix: format!(
                "Add an alarm on ApproximateNumberOfMessagesVisible of {}.",
                dead_letter_queue.name
            ),
        }
    })
}

fn cross_account_finding(alarm: &Alarm, queue: &str) -> Finding {
    Finding {
        severity: Severity::Warning,
        code: "alarm-never-rings",
        subject: alarm.name.clone(),
        location: alarm.declaration.locate("Dimensions"),
        seen: format!("The alarm watches {queue}, a queue in another account."),
        why: "A queue's metrics are in its own account. The alarm never fires.".to_owned(),
        fix: "Create the alarm in the queue's account.".to_owned(),
    }
}

/// Returns the finding for an alarm on `NumberOfMessagesSent` of a dead-letter queue.
fn dlq_messages_sent_finding(alarm: &Alarm, queue: &str) -> Finding {
    let fix = match &alarm.fix_target {
        FixTarget::Account(command) => {
            let actions = alarm.actions.iter().map(|arn| shell_quote_if_needed(arn));
            let actions = Vec::from_iter(actions).join(" ");
            let actions = if actions.is_empty() {
                actions
            } else {
                format!(" --alarm-actions {actions}")
            };
            format!(
                "{command} --namespace AWS/SQS --metric-name ApproximateNumberOfMessagesVisible --dimensions \
                 Name=QueueName,Value={queue} --statistic Maximum --period 60 --evaluation-periods 1 --threshold 0 \
                 --comparison-operator GreaterThanThreshold --treat-missing-data notBreaching{actions}"
            )
        }
        FixTarget::Cdk(_) => alarm.fix_target.wrap_in_resource(
            "metric: deadLetters.metricApproximateNumberOfMessagesVisible({ statistic: 'Maximum' })",
        ),
        FixTarget::Terraform(_) => alarm.fix_target.wrap_in_resource(
            "metric_name = \"ApproximateNumberOfMessagesVisible\"\nstatistic = \"Maximum\"",
        ),
        FixTarget::Template(_) => alarm.fix_target.wrap_in_resource(
            "MetricName: ApproximateNumberOfMessagesVisible\nStatistic: Maximum",
        ),
        FixTarget::SqsSubscription | FixTarget::Unknown => {
            "Use the metric ApproximateNumberOfMessagesVisible, with the statistic Maximum."
                .to_owned()
        }
    };
    Finding {
        severity: Severity::Warning,
        code: "alarm-never-rings",
        subject: alarm.name.clone(),
        location: alarm.declaration.locate("MetricName"),
        seen: format!("The alarm watches NumberOfMessagesSent of the dead-letter queue {queue}."),
        why: "This metric does not count messages that SQS moves there. The alarm never fires."
            .to_owned(),
        fix,
    }
}

/// Returns the finding for an alarm on an inbox metric whose dimensions match no known function.
fn unknown_function_finding(alarm: &Alarm, functions: &BTreeSet<&str>) -> Finding {
    let dimensions = alarm.dimensions.iter();
    let dimensions = Vec::from_iter(dimensions.map(|(key, value)| format!("{key}={value}")));
    let dimensions_text = if dimensions.is_empty() {
        "no dimension".to_owned()
    } else {
        dimensions.join(", ")
    };
    // In a live account, the alarm may be left over from an unrelated function that was deleted, so
    // the finding is then only a note.
    let name = alarm.dimensions.get(FUNCTION_DIMENSION);
    let may_be_leftover = matches!(alarm.fix_target, FixTarget::Account(_))
        && name.is_some_and(|name| !functions.contains(name.as_str()));
    let functions: Vec<&str> = functions.iter().copied().collect();
    Finding {
        severity: if may_be_leftover {
            Severity::Note
        } else {
            Severity::Warning
        },
        code: "alarm-never-rings",
        subject: alarm.name.clone(),
        location: alarm.declaration.locate("Dimensions"),
        seen: format!("The alarm watches {} with {dimensions_text}.", alarm.metric),
        why: format!(
            "The inbox's metrics have only the dimension {FUNCTION_DIMENSION}, whose value must be the name of an existing function. The alarm never fires."
        ),
        fix: format!(
            "Delete the alarm if its function is gone. Otherwise use only the dimension {FUNCTION_DIMENSION}, with one of these values: {}",
            functions.join(", ")
        ),
    }
}
