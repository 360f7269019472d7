//! Topics that CloudWatch cannot publish to. Their alarms fire, and nobody hears of it.
//!
//! Source: Amazon SNS Developer Guide, "Managing Amazon SNS encryption keys and costs" and "Example cases for Amazon SNS access control".

use super::{Finding, Severity};
use crate::doctor::topic::Topic;
use serde_json::Value;

const CLOUDWATCH: &str = "cloudwatch.amazonaws.com";

pub(super) fn closed(topic: &Topic) -> Vec<Finding> {
    let finding = |seen: &str, fix: String| Finding {
        severity: Severity::Warning,
        code: "alarm-topic-closed",
        subject: topic.name.clone(),
        spot: topic.written.at(""),
        seen: seen.to_owned(),
        why: "CloudWatch cannot publish to the topic, so its alarms notify nobody.".to_owned(),
        fix,
    };
    let key_rights = format!("the service {CLOUDWATCH} kms:Decrypt and kms:GenerateDataKey*");
    let mut found = Vec::new();
    if topic.has_key_of_aws() {
        found.push(finding(
            "The topic is encrypted with alias/aws/sns, which CloudWatch may not use.",
            format!("Encrypt it with a key of your own, whose policy allows {key_rights}."),
        ));
    }
    let key_actions = ["kms:Decrypt", "kms:GenerateDataKey"];
    if !key_actions
        .iter()
        .all(|it| may_allow(&topic.key_policy, it))
    {
        found.push(finding(
            "The policy of the topic's key does not let CloudWatch use it.",
            format!("In the key's policy, allow {key_rights}."),
        ));
    }
    if !topic.policies.is_empty() && !topic.policies.iter().any(|it| may_allow(it, "sns:Publish")) {
        found.push(finding(
            "The topic's policy does not let CloudWatch publish. Any policy replaces the default one, even if it only enforces TLS.",
            format!("In the topic's policy, allow the service {CLOUDWATCH} sns:Publish, with the alarms' account as aws:SourceAccount."),
        ));
    }
    found
}

/// False only if no statement can allow CloudWatch this action. We do not evaluate conditions or denials.
fn may_allow(policy: &Value, action: &str) -> bool {
    let parsed = policy
        .as_str()
        .and_then(|it| serde_json::from_str::<Value>(it).ok());
    let statements = &parsed.as_ref().unwrap_or(policy)["Statement"];
    listed(statements).iter().any(|it| {
        let principal = &it["Principal"];
        let is_meant = !principal.is_object()
            || principal
                .get("Service")
                .is_some_and(|it| may_name(it, CLOUDWATCH))
            || principal.get("AWS").is_some_and(|it| may_name(it, "*"));
        it["Effect"] != "Deny" && is_meant && may_name(&it["Action"], action)
    })
}

/// A name is compared up to its first wildcard or unknown part.
fn may_name(names: &Value, wanted: &str) -> bool {
    let wanted = wanted.to_lowercase();
    listed(names).iter().any(|it| {
        let name = it.as_str().unwrap_or("*").to_lowercase();
        match name.split_once(|char: char| "*?{".contains(char) || !char.is_ascii()) {
            Some((start, _)) => wanted.starts_with(start),
            None => name == wanted,
        }
    })
}

/// IAM takes one value in place of a list.
fn listed(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}
