//! Reads the SNS topics that receive alarm notifications, with their access policies and KMS keys.

use super::plan::{Plan, Resource, unique};
use crate::doctor::file::{items, text};
use crate::doctor::model::topic::{Topic, default_key_policy};
use serde_json::Value;

const TOPIC: &str = "aws_sns_topic";
const ALARM: &str = "aws_cloudwatch_metric_alarm";
const KMS_KEY: &str = "aws_kms_key";
const KMS_KEY_ARGUMENT: &str = "kms_master_key_id";

/// Returns the topics that are notified by an alarm in the plan.
pub(super) fn alarm_topics<'a>(plan: &'a Plan<'a>) -> Vec<Topic> {
    let topics = plan.of_type(TOPIC).filter_map(|topic| {
        let refers_to_topic = |resource: &Resource<'a>, key: &str| {
            let mut arns = items(&resource.values[key])
                .map(Value::as_str)
                .chain([resource.text(key)]);
            arns.any(|arn| topic.is_same_as(unique(&resource.candidates(TOPIC, key, arn))))
        };
        plan.of_type(ALARM)
            .find(|alarm| refers_to_topic(alarm, "alarm_actions"))?;
        // Prefer a separate `aws_sns_topic_policy` resource. If there is one, the topic's own
        // `policy` only shows the value from the last `apply`, which may be out of date.
        let separate_policy = plan
            .of_type("aws_sns_topic_policy")
            .find(|policy| refers_to_topic(policy, "arn"));
        let policy = &separate_policy.unwrap_or(topic).values["policy"];
        let has_policy =
            separate_policy.is_some() || !policy.is_null() || topic.is_pending("policy");
        let key = text(&topic.values[KMS_KEY_ARGUMENT]).filter(|key| !key.is_empty());
        Some(Topic {
            declaration: topic.declaration(),
            name: topic.display_name(),
            kms_key: key.or_else(|| {
                topic
                    .is_pending(KMS_KEY_ARGUMENT)
                    .then(|| "(known after apply)".to_owned())
            }),
            key_policy: find_key(topic, KMS_KEY_ARGUMENT)
                .map(key_policy)
                .unwrap_or_default(),
            policies: Vec::from_iter(has_policy.then(|| policy.clone())),
            ..Topic::default()
        })
    });
    topics.collect()
}

/// Finds alarms on SQS or inbox metrics whose topic is not in the plan, and lists those topics as
/// not checked.
pub(super) fn note_missing_topics<'a>(plan: &'a Plan<'a>) {
    let key = "alarm_actions";
    for alarm in plan.of_type(ALARM) {
        if !matches!(alarm.text("namespace"), Some("AWS/SQS" | "lambda-inbox")) {
            continue;
        }
        let arns = items(&alarm.values[key]).map(Value::as_str);
        for arn in arns.chain(alarm.is_pending(key).then_some(None)) {
            if arn.is_none_or(|arn| arn.contains(":sns:"))
                && unique(&alarm.candidates(TOPIC, key, arn)).is_none()
            {
                let name = arn.unwrap_or("(known after apply)");
                let line = format!(
                    "the alarms' topic {name}: the plan does not show it; run the doctor on the deployed function"
                );
                plan.not_checked.borrow_mut().push(line);
            }
        }
    }
}

/// Finds the KMS key that an argument refers to, directly or through an alias.
fn find_key<'a>(referrer: Resource<'a>, argument: &str) -> Option<Resource<'a>> {
    let find = |referrer: Resource<'a>, kind, argument| {
        unique(&referrer.candidates(kind, argument, referrer.text(argument)))
    };
    match find(referrer, "aws_kms_alias", argument) {
        Some(alias) => find(alias, KMS_KEY, "target_key_id"),
        None => find(referrer, KMS_KEY, argument),
    }
}

/// Returns a KMS key's policy, which is either an argument of the key or a separate resource.
/// Returns null if the policy is not known until `apply`, or if a separate policy with an
/// unresolved `key_id` could belong to this key.
fn key_policy(key: Resource<'_>) -> Value {
    let separate_policies = || key.plan.of_type("aws_kms_key_policy");
    if let Some(policy) =
        separate_policies().find(|policy| key.is_same_as(find_key(*policy, "key_id")))
    {
        return policy.values["policy"].clone();
    }
    if key.is_pending("policy")
        || separate_policies().any(|policy| find_key(policy, "key_id").is_none())
    {
        return Value::Null;
    }
    key.text("policy")
        .map_or_else(default_key_policy, Value::from)
}
