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
    condition: Option<String>,
}

impl Destination {
    /// Returns the condition that a reference to the destination needs, in a place that already has
    /// the condition `within`.
    pub(super) fn guard(&self, within: Option<&str>) -> Option<&str> {
        let condition = self.condition.as_deref();
        condition.filter(|_| condition != within)
    }
}

/// Returns the given destinations, or else those that the function refers to.
pub(super) fn find(
    root: &Value,
    consumer: &Consumer,
    given: &[String],
) -> Result<Vec<Destination>, String> {
    let resource = |id: &str| from_resource(root, id);
    if given.is_empty() {
        let ids = entries(&root["Resources"]).map(|(id, _)| id.as_str());
        let ids = ids.filter(|id| is_used(root, consumer, id) && !is_input(root, consumer, id));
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
pub(super) fn if_any_exists(
    destinations: &[Destination],
    within: Option<&str>,
    value: &str,
    fallback: &str,
) -> String {
    let mut text = fallback.to_owned();
    for destination in destinations {
        match destination.guard(within) {
            Some(condition) => text = format!("!If [{condition}, {value}, {text}]"),
            None => return value.to_owned(),
        }
    }
    text
}

/// Returns the `Relay` parameter of the alarms, if the consumer publishes.
pub(super) fn relay(destinations: &[Destination], within: Option<&str>) -> Option<String> {
    (!destinations.is_empty())
        .then(|| if_any_exists(destinations, within, r#""true""#, r#""false""#))
}

fn from_resource(root: &Value, id: &str) -> Option<Destination> {
    let resource = &root["Resources"][id];
    let (arn, is_topic) = match resource["Type"].as_str()? {
        "AWS::SQS::Queue" => (format!("!GetAtt {id}.Arn"), false),
        "AWS::SNS::Topic" => (format!("!Ref {id}"), true),
        _ => return None,
    };
    Some(Destination {
        name: id.to_owned(),
        arn,
        is_topic,
        condition: resource["Condition"].as_str().map(scalar),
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
/// `Globals` gives its variables to every function, so it may name a queue only for its reader.
fn is_used(root: &Value, consumer: &Consumer, id: &str) -> bool {
    let policies = &consumer.properties["Policies"];
    let mut policies = items(policies).chain(policies.is_object().then_some(policies));
    let may_send = |policy: &Value| {
        let text = policy.to_string();
        text.contains("SendMessage") || text.contains("Publish")
    };
    let own_environment = &root["Resources"][&consumer.id]["Properties"]["Environment"];
    refers_to(own_environment, id)
        || (refers_to(&consumer.properties["Environment"], id) && !has_reader(root, id))
        || policies.any(|policy| refers_to(policy, id) && may_send(policy))
}

/// Returns whether any function of the template reads this queue.
fn has_reader(root: &Value, id: &str) -> bool {
    entries(&root["Resources"]).any(|(_, resource)| {
        let properties = &resource["Properties"];
        let events = entries(&properties["Events"]);
        let queues = events.map(|(_, event)| &event["Properties"]["Queue"]);
        let mut sources = queues.chain([&properties["EventSourceArn"]]);
        sources.any(|source| refers_to(source, id))
    })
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
