//! Finds the queues and topics that a consumer publishes to.

use super::consumer::{Consumer, path_of};
use super::expression::{at, quoted, refers_to, scalar};
use crate::doctor::{Source, entries, items};
use lambda_inbox_connect::Arn;
use serde_json::Value;

pub(super) struct Destination {
    /// A logical ID or an ARN.
    pub(super) name: String,
    /// The YAML expression for the ARN.
    pub(super) arn: String,
    pub(super) is_topic: bool,
    /// The destination's condition, unless the consumer has the same one.
    pub(super) condition: Option<String>,
}

/// Returns the given destinations, or else those that the function refers to.
pub(super) fn find(
    root: &Value,
    consumer: &Consumer,
    given: &[String],
) -> Result<Vec<Destination>, String> {
    let resource = |id: &str| from_resource(root, id, &consumer.id);
    if given.is_empty() {
        let ids = entries(&root["Resources"]).map(|(id, _)| id.as_str());
        let ids = ids.filter(|id| is_used(consumer, id) && !is_input(root, consumer, id));
        return Ok(ids.filter_map(resource).collect());
    }
    let destinations = given.iter().map(|name| {
        resource(name).or_else(|| from_arn(name)).ok_or_else(|| {
            format!(
                "--publish-to takes the ARN of a queue or topic, or its logical ID in the template, not {name}"
            )
        })
    });
    destinations.collect()
}

/// Returns `value` if the stack has any of the destinations, and otherwise `fallback`.
pub(super) fn if_any_exists(destinations: &[Destination], value: &str, fallback: &str) -> String {
    let mut text = fallback.to_owned();
    for destination in destinations {
        match &destination.condition {
            Some(condition) => text = format!("!If [{condition}, {value}, {text}]"),
            None => return value.to_owned(),
        }
    }
    text
}

/// Returns the `Relay` parameter of the alarms, if the consumer publishes.
pub(super) fn relay(destinations: &[Destination]) -> Option<String> {
    (!destinations.is_empty()).then(|| if_any_exists(destinations, r#""true""#, r#""false""#))
}

fn from_resource(root: &Value, id: &str, function: &str) -> Option<Destination> {
    let resource = &root["Resources"][id];
    let (arn, is_topic) = match resource["Type"].as_str()? {
        "AWS::SQS::Queue" => (format!("!GetAtt {id}.Arn"), false),
        "AWS::SNS::Topic" => (format!("!Ref {id}"), true),
        _ => return None,
    };
    let condition = Some(&resource["Condition"])
        .filter(|condition| **condition != root["Resources"][function]["Condition"]);
    Some(Destination {
        name: id.to_owned(),
        arn,
        is_topic,
        condition: condition.and_then(Value::as_str).map(scalar),
    })
}

fn from_arn(arn: &str) -> Option<Destination> {
    let service = Arn::parse(arn)?.service;
    (["sqs", "sns"].contains(&service) && !arn.contains([',', '*', ' '])).then(|| Destination {
        name: arn.to_owned(),
        arn: quoted(arn),
        is_topic: service == "sns",
        condition: None,
    })
}

/// Returns whether a variable of the function names this resource, or a policy lets it send there.
fn is_used(consumer: &Consumer, id: &str) -> bool {
    let policies = &consumer.properties["Policies"];
    let mut policies = items(policies).chain(policies.is_object().then_some(policies));
    let may_send = |policy: &Value| {
        let text = policy.to_string();
        text.contains("SendMessage") || text.contains("Publish")
    };
    refers_to(&consumer.properties["Environment"], id)
        || policies.any(|policy| refers_to(policy, id) && may_send(policy))
}

/// Returns whether the function reads this queue or topic, or AWS sends its failures there.
fn is_input(root: &Value, consumer: &Consumer, id: &str) -> bool {
    let keys = [
        "Events",
        "DeadLetterQueue",
        "DeadLetterConfig",
        "EventInvokeConfig",
    ];
    let mut settings = keys.iter().map(|key| &consumer.properties[*key]);
    settings.any(|setting| refers_to(setting, id))
        || consumer.mappings.iter().any(|mapping| {
            let dlq = mapping.queue.dead_letter_queue();
            let mut queues = dlq.into_iter().chain([&mapping.queue]);
            refers_to(at(&root["Resources"], &path_of(mapping)), id)
                || queues.any(|queue| Source::logical_id(queue.id.as_deref()) == Some(id))
        })
}
