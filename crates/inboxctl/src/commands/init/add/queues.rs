//! The lines for the consumer's queues and their dead-letter queues (DLQs).

use super::advice::{Advice, advise};
use super::consumer::{Consumer, path_of};
use super::expression::{as_call, at, yaml};
use super::plan::Plan;
use crate::doctor::parts::Queue;
use crate::doctor::{Setting, Source};
use lambda_inbox_connect::facts::{RETENTION_DEFAULT, RETENTION_MAX};
use serde_json::Value;
use std::time::Duration;

/// A queue as it will be once the lines are merged.
pub(super) struct PlannedQueue {
    /// The YAML expression for the queue's name.
    pub(super) name: String,
    /// The same for its DLQ, if the template shows which queue that is.
    pub(super) dlq_name: Option<String>,
    /// The condition under which the consumer reads the queue.
    pub(super) condition: Option<String>,
    pub(super) visibility: Duration,
    pub(super) is_fifo: bool,
}

pub(super) fn extend(
    plan: &mut Plan,
    consumer: &Consumer,
    is_fifo_if_unknown: bool,
) -> Result<Vec<PlannedQueue>, String> {
    let mut queues: Vec<PlannedQueue> = Vec::new();
    for mapping in &consumer.mappings {
        let path = [vec!["Resources"], path_of(mapping)].concat();
        let settings = at(&plan.root, &path);
        let arn = settings
            .get("Queue")
            .unwrap_or(&settings["EventSourceArn"])
            .clone();
        let label = local_id(&mapping.queue).map_or_else(|| yaml(&arn), str::to_owned);
        let advised = advise(plan, mapping, &consumer.id, &label, is_fifo_if_unknown)?;
        if advised.is_fifo && mapping.batch_size != Some(1) {
            plan.set(&path, "BatchSize", 1);
        }
        let condition = plan
            .condition_of(path[1])
            .or(plan.condition_of(&consumer.id));
        let name = name_of(plan, &mapping.queue, &arn, condition.as_deref()).unwrap_or_default();
        if queues.iter().any(|queue| queue.name == name) {
            continue;
        }
        let dlq_name = match local_id(&mapping.queue) {
            Some(id) => change_queue(plan, id, &mapping.queue, &advised, condition.as_deref()),
            None => {
                plan.notes.push(format!(
                    "The queue {label} is not in this template. Give it a VisibilityTimeout of {}, a maxReceiveCount \
                     of {}, and a DLQ. Both queues should keep messages for 14 days.",
                    advised.visibility.as_secs(),
                    advised.receives
                ));
                None
            }
        };
        queues.push(PlannedQueue {
            name,
            dlq_name,
            condition,
            visibility: advised.visibility,
            is_fifo: advised.is_fifo,
        });
    }
    Ok(queues)
}

/// Adds the lines for a queue of this template and its DLQ. Returns the DLQ's name.
fn change_queue(
    plan: &mut Plan,
    id: &str,
    queue: &Queue,
    advised: &Advice,
    condition: Option<&str>,
) -> Option<String> {
    let path = ["Resources", id, "Properties"];
    let policy_path = ["Resources", id, "Properties", "RedrivePolicy"];
    let visibility = queue.visibility_timeout.map(|time| time.as_secs());
    change(
        plan,
        &path,
        "VisibilityTimeout",
        visibility,
        advised.visibility.as_secs(),
    );
    keep_longest(plan, id, queue.retention);
    let target = at(&plan.root, &policy_path)["deadLetterTargetArn"].clone();
    match &queue.redrive {
        Setting::Is(redrive) => {
            change(
                plan,
                &policy_path,
                "maxReceiveCount",
                redrive.receives_max,
                advised.receives,
            );
            match local_id(&redrive.dlq) {
                Some(dlq) => keep_longest(plan, dlq, redrive.dlq.retention),
                None => {
                    _ = plan
                        .assumed
                        .insert(format!("the DLQ of {id} keeps messages for 14 days"))
                }
            }
            name_of(plan, &redrive.dlq, &target, condition)
        }
        Setting::Unset if as_call(at(&plan.root, &policy_path)).is_none() => {
            let dlq = plan.unused_name("Resources", &format!("{id}DeadLetters"), "");
            plan.set(
                &policy_path,
                "deadLetterTargetArn",
                format!("!GetAtt {dlq}.Arn"),
            );
            plan.set(&policy_path, "maxReceiveCount", advised.receives);
            plan.set(&["Resources", &dlq], "Type", "AWS::SQS::Queue");
            if let Some(condition) = plan.condition_of(id) {
                plan.set(&["Resources", &dlq], "Condition", condition);
            }
            if let Some(is_fifo) = at(&plan.root, &path).get("FifoQueue").map(yaml) {
                plan.set(&["Resources", &dlq, "Properties"], "FifoQueue", is_fifo);
            }
            keep_longest(plan, &dlq, Some(RETENTION_DEFAULT));
            Some(format!("!GetAtt {dlq}.QueueName"))
        }
        Setting::Unset | Setting::Unknown => {
            plan.assumed.insert(format!(
                "where you deploy it, {id} has a maxReceiveCount of {}, and a DLQ that keeps messages for 14 days",
                advised.receives
            ));
            None
        }
    }
}

fn keep_longest(plan: &mut Plan, id: &str, current: Option<Duration>) {
    let path = ["Resources", id, "Properties"];
    let current = current.map(|time| time.as_secs());
    change(
        plan,
        &path,
        "MessageRetentionPeriod",
        current,
        RETENTION_MAX.as_secs(),
    );
}

/// Sets a number if it differs. An unknown value is left alone, and assumed to be right.
fn change(plan: &mut Plan, path: &[&str], key: &str, current: Option<u64>, advised: u64) {
    match current {
        Some(current) if current == advised => {}
        Some(_) => plan.set(path, key, advised),
        None => {
            _ = plan
                .assumed
                .insert(format!("the {key} of {} is at least {advised}", path[1]))
        }
    }
}

/// Returns the expression for the name of a queue, given the template's expression for its ARN, if
/// any. The result is valid under `condition`.
fn name_of(plan: &Plan, queue: &Queue, arn: &Value, condition: Option<&str>) -> Option<String> {
    let is_always_there = |id: &&str| {
        plan.condition_of(id)
            .is_none_or(|own| Some(&*own) == condition)
    };
    let local = local_id(queue).filter(is_always_there);
    if let Some(id) = local.filter(|_| arn.get("Fn::If").is_none()) {
        return Some(format!("!GetAtt {id}.QueueName"));
    }
    (!arn.is_null()).then(|| format!(r#"!Select [5, !Split [":", {}]]"#, yaml(arn)))
}

fn local_id(queue: &Queue) -> Option<&str> {
    Source::logical_id(queue.id.as_deref())
}
