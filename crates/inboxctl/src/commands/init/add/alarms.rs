//! The lines for the nested application `alarms.yaml`, of which each queue has its own, and for the
//! output with the command that verifies the consumer.

use super::consumer::{Consumer, path_of};
use super::expression::{at, quoted, refers_to, yaml};
use super::inbox::{Inbox, applications, declare_application};
use super::plan::Plan;
use super::queues::PlannedQueue;
use crate::doctor::rules::periods_for_backoff;
use crate::doctor::{Source, entries};
use serde_json::Value;
use std::collections::HashMap;
use std::path::Path;

pub(super) const FILE: &str = "alarms.yaml";
const PERIODS: &str = "EvaluationPeriods";
const PERIODS_DEFAULT: u64 = 3;

/// `folder` is where `alarms.yaml` is, or will be.
pub(super) fn extend(
    plan: &mut Plan,
    consumer: &Consumer,
    inbox: &Inbox,
    name: &str,
    queues: &[PlannedQueue],
    relay: Option<String>,
    folder: &Path,
) -> Result<(), String> {
    // CloudFormation rejects a parameter that the project's copy of the file doesn't declare.
    let file = folder.join(FILE);
    let existing_file = file
        .is_file()
        .then(|| Source::read(&file, &HashMap::new()))
        .transpose()?;
    let is_declared = |key: &str| {
        existing_file
            .as_ref()
            .is_none_or(|source| !source.root["Parameters"][key].is_null())
    };
    let alias = alias_of(&plan.root, consumer);

    for (queue, existing) in queues
        .iter()
        .zip(existing_ids(&plan.root, consumer, queues))
    {
        let is_new = existing.is_none();
        let id = existing
            .unwrap_or_else(|| plan.unused_name("Resources", "LambdaInboxAlarms", &consumer.id));
        let mut parameters = vec![("ConsumerName", quoted(name))];
        if is_new {
            let location = inbox.location.trim_end_matches("inbox.yaml").to_owned() + FILE;
            declare_application(plan, &id, queue.condition.clone(), &location);
            parameters.extend(watched_parts(plan, consumer, inbox, queue, &id));
            parameters.extend(alias.iter().map(|alias| ("Alias", yaml(alias))));
        }
        let path = ["Resources", &id, "Properties", "Parameters"];
        let current = at(&plan.root, &path);
        let lacks_relay = current["Relay"].is_null() || current["Relay"] == "false";
        parameters.extend(
            relay
                .clone()
                .filter(|_| lacks_relay)
                .map(|relay| ("Relay", relay)),
        );
        // Two alarms must look back over three visibility timeouts. Their period is 300 seconds,
        // and CloudWatch allows a day.
        let periods = queue.visibility.as_secs().div_ceil(100).min(288);
        // On a FIFO queue with backoff, `FailuresAlarm` must also cover three retry delays.
        let mapping = consumer.mappings.first().filter(|_| queue.is_fifo);
        let for_backoff =
            mapping.and_then(|mapping| periods_for_backoff(&mapping.function, 3, 300));
        let periods = periods.max(for_backoff.unwrap_or_default());
        if periods > current[PERIODS].as_u64().unwrap_or(PERIODS_DEFAULT) {
            parameters.push((PERIODS, periods.to_string()));
            if is_new && !is_declared(PERIODS) {
                let file = file.display();
                plan.notes.push(format!(
                    "In {file}, raise the two commented {PERIODS} to at least {periods}."
                ));
            }
        }
        for (key, value) in parameters.iter().filter(|(key, _)| is_declared(key)) {
            plan.set(&path, key, value);
        }
    }
    add_verify_command(plan, consumer, inbox, alias.as_ref());
    Ok(())
}

/// Returns the logical ID of each queue's alarms, if the template has them. Alarms that name their
/// queue in another way are matched in order.
fn existing_ids(root: &Value, consumer: &Consumer, queues: &[PlannedQueue]) -> Vec<Option<String>> {
    let own = applications(root, FILE)
        .filter(|(_, alarms)| refers_to(&alarms["Parameters"]["Consumer"], &consumer.id));
    let own = Vec::from_iter(own.map(|(id, alarms)| (id, yaml(&alarms["Parameters"]["Queue"]))));
    let mut others = own
        .iter()
        .filter(|(_, name)| queues.iter().all(|queue| queue.name != *name));
    let ids = queues.iter().map(|queue| {
        let found = own.iter().find(|(_, name)| *name == queue.name);
        found
            .or_else(|| others.next())
            .map(|(id, _)| (*id).to_owned())
    });
    ids.collect()
}

fn watched_parts(
    plan: &mut Plan,
    consumer: &Consumer,
    inbox: &Inbox,
    queue: &PlannedQueue,
    id: &str,
) -> [(&'static str, String); 5] {
    let topic = applications(&plan.root, FILE)
        .find_map(|(_, alarms)| alarms["Parameters"].get("TopicArn").map(yaml));
    let description = r#", Description: "The ARN of the SNS topic for alarms, or the word none""#;
    let topic = topic.unwrap_or_else(|| plan.parameter("InboxAlarmTopicArn", description));
    let dlq = queue.dlq_name.clone().unwrap_or_else(|| {
        let suffix = id.trim_start_matches("LambdaInboxAlarms");
        plan.parameter(&format!("InboxDeadLetterQueueName{suffix}"), "")
    });
    [
        ("TopicArn", topic),
        ("Consumer", format!("!Ref {}", consumer.id)),
        ("Prune", inbox.output("PruneFunctionName")),
        ("Queue", queue.name.clone()),
        ("DeadLetters", dlq),
    ]
}

/// Returns the name of the alias through which the first mapping invokes the function.
fn alias_of(root: &Value, consumer: &Consumer) -> Option<Value> {
    let resources = &root["Resources"];
    let target = at(resources, &path_of(consumer.mappings.first()?)).get("FunctionName");
    let published = consumer.properties.get("AutoPublishAlias");
    let Some(target) = target else {
        return published.cloned();
    };
    let alias = entries(resources)
        .find(|(id, resource)| resource["Type"] == "AWS::Lambda::Alias" && refers_to(target, id));
    let published = published.filter(|_| refers_to(target, &format!("{}.Alias", consumer.id)));
    alias
        .map(|(_, alias)| &alias["Properties"]["Name"])
        .or(published)
        .cloned()
}

fn add_verify_command(plan: &mut Plan, consumer: &Consumer, inbox: &Inbox, alias: Option<&Value>) {
    let function = &consumer.id;
    let verifies = |output: &Value| {
        refers_to(output, function) && output.to_string().contains("inboxctl verify")
    };
    if entries(&plan.root["Outputs"]).any(|(_, output)| verifies(output)) {
        return;
    }
    let suffix = alias.and_then(|alias| {
        let parameter = alias["Ref"].as_str().map(|name| format!(":${{{name}}}"));
        parameter.or(alias.as_str().map(|name| format!(":{name}")))
    });
    let (suffix, inbox) = (suffix.unwrap_or_default(), &inbox.id);
    let command =
        format!("inboxctl verify ${{{function}}}{suffix} ${{{inbox}.Outputs.VerifyOptions}}");
    let name = plan.unused_name("Outputs", "VerifyCommand", function);
    if let Some(condition) = plan.condition_of(function) {
        plan.set(&["Outputs", &name], "Condition", condition);
    }
    plan.set(
        &["Outputs", &name],
        "Value",
        format!("!Sub {}", quoted(&command)),
    );
}
