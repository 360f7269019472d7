//! Rules for SNS topics that CloudWatch cannot publish to. Alarms that use such a topic fire
//! without notifying anyone.
//!
//! Source: Amazon SNS Developer Guide, "Managing Amazon SNS encryption keys and costs" and "Example
//! cases for Amazon SNS access control".

use super::{Finding, Severity};
use crate::doctor::model::topic::Topic;
use serde_json::Value;

const CLOUDWATCH: &str = "cloudwatch.amazonaws.com";
const KEY_ACTIONS: [&str; 2] = ["kms:Decrypt", "kms:GenerateDataKey"];
const PUBLISH: &str = "sns:Publish";

/// Reports each reason why CloudWatch cannot publish to the topic.
pub(super) fn publish_denied(topic: &Topic) -> Vec<Finding> {
    let finding = |seen: &str, fix: String| Finding {
        severity: Severity::Warning,
        code: "alarm-topic-closed",
        subject: topic.name.clone(),
        location: topic.declaration.locate(""),
        seen: seen.to_owned(),
        why: "CloudWatch cannot publish to the topic, so its alarms notify nobody.".to_owned(),
        fix,
    };
    let key_permissions = format!("the service {CLOUDWATCH} kms:Decrypt and kms:GenerateDataKey*");
    let mut findings = Vec::new();
    if topic.has_aws_managed_key() {
        findings.push(finding(
            "The topic is encrypted with alias/aws/sns, which CloudWatch may not use.",
            format!(
                "Encrypt it with a customer managed key, whose policy allows {key_permissions}."
            ),
        ));
    }
    if key_access(topic) == Access::Denied {
        findings.push(finding(
            "The policy of the topic's key does not let CloudWatch use it.",
            format!("In the key's policy, allow {key_permissions}."),
        ));
    }
    if topic_access(topic) == Access::Denied {
        findings.push(finding(
            "The topic's policy does not let CloudWatch publish. Any policy replaces the default one, even if it only enforces TLS.",
            format!("In the topic's policy, allow the service {CLOUDWATCH} sns:Publish, with the alarms' account as aws:SourceAccount."),
        ));
    }
    findings
}

/// Returns a `not_checked` line for each policy whose effect on CloudWatch the doctor could not
/// determine.
pub(super) fn policies_not_checked(topic: &Topic) -> Vec<String> {
    let name = &topic.name;
    let mut lines = Vec::new();
    if key_access(topic) == Access::Unknown && !topic.has_aws_managed_key() {
        lines.push(format!(
            "the key of the alarms' topic {name}: not read; its policy must let CloudWatch use it"
        ));
    }
    if topic_access(topic) == Access::Unknown {
        lines.push(format!(
            "the policy of the alarms' topic {name}: not known; it must let CloudWatch publish"
        ));
    }
    lines
}

/// Whether a policy allows something. The variants are ordered so that `min` acts as a logical AND,
/// and `max` as a logical OR.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    Denied,
    Unknown,
    Allowed,
}

/// Returns whether CloudWatch has permission to use the topic's KMS key. An unencrypted topic needs
/// none.
fn key_access(topic: &Topic) -> Access {
    let needed = KEY_ACTIONS.iter().filter(|_| topic.kms_key.is_some());
    let results = needed.map(|action| policy_access(&topic.key_policy, action));
    results.min().unwrap_or(Access::Allowed)
}

/// Returns whether CloudWatch has permission to publish to the topic. The default topic policy
/// allows it.
fn topic_access(topic: &Topic) -> Access {
    let results = topic
        .policies
        .iter()
        .map(|policy| policy_access(policy, PUBLISH));
    results.max().unwrap_or(Access::Allowed)
}

/// Returns whether any statement in the policy allows CloudWatch to perform the action. Conditions
/// and `Deny` statements are not evaluated.
fn policy_access(policy: &Value, action: &str) -> Access {
    let parsed = policy
        .as_str()
        .and_then(|json| serde_json::from_str::<Value>(json).ok());
    let statements = as_list(&parsed.as_ref().unwrap_or(policy)["Statement"]);
    let allowing = statements
        .iter()
        .filter(|statement| statement["Effect"] != "Deny");
    let results = allowing.map(|statement| {
        match_principal(&statement["Principal"]).min(match_names(&statement["Action"], action))
    });
    results.max().unwrap_or(Access::Denied)
}

/// Returns whether a statement's `Principal` includes CloudWatch.
fn match_principal(principal: &Value) -> Access {
    let matches = |kind, wanted| {
        principal
            .get(kind)
            .map_or(Access::Denied, |names| match_names(names, wanted))
    };
    if principal.is_object() {
        matches("Service", CLOUDWATCH).max(matches("AWS", "*"))
    } else if principal == "*" {
        Access::Allowed
    } else {
        Access::Unknown
    }
}

/// Returns whether any name in the list matches `wanted`, ignoring case.
///
/// A name is compared only up to its first wildcard or unresolved value. For example, if `wanted`
/// is `sns:Publish`, then `sns:*` is `Allowed` and `sqs:*` is `Denied`. `sns:*ish` is `Unknown`,
/// because the only wildcard that is evaluated is a single trailing `*`.
fn match_names(list: &Value, wanted: &str) -> Access {
    let wanted = wanted.to_lowercase();
    let results = as_list(list).iter().map(|item| {
        let Some(name) = item.as_str().map(str::to_lowercase) else {
            return Access::Unknown;
        };
        match name.split_once(|character: char| "*?{".contains(character) || !character.is_ascii())
        {
            None if name == wanted => Access::Allowed,
            Some((prefix, "")) if wanted.starts_with(prefix) && name.ends_with('*') => {
                Access::Allowed
            }
            Some((prefix, _)) if wanted.starts_with(prefix) => Access::Unknown,
            Some(_) | None => Access::Denied,
        }
    });
    results.max().unwrap_or(Access::Denied)
}

/// Returns the items of a list, or a single value as a list of one, because IAM accepts both.
fn as_list(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}
