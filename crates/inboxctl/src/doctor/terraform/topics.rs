//! A plan's topics that one of its alarms notifies.

use super::plan::{Plan, Resource, only};
use crate::doctor::file::text;
use crate::doctor::topic::Topic;

const TOPIC: &str = "aws_sns_topic";

pub(super) fn of_alarms<'a>(plan: &'a Plan<'a>) -> Vec<Topic> {
    let topics = plan.of_type(TOPIC).filter_map(|topic| {
        let names = |it: &Resource<'a>, key: &str| {
            let arn = it.text(key).or(it.values[key][0].as_str());
            topic.is(only(&it.others(TOPIC, key, arn)))
        };
        plan.of_type("aws_cloudwatch_metric_alarm")
            .find(|it| names(it, "alarm_actions"))?;
        // If a resource sets the policy, the topic's own argument only shows the last apply.
        let separate = plan
            .of_type("aws_sns_topic_policy")
            .find(|it| names(it, "arn"));
        Some(Topic {
            written: topic.written(),
            name: topic.label(),
            key: text(&topic.values["kms_master_key_id"]),
            policies: vec![separate.unwrap_or(topic).values["policy"].clone()],
            ..Topic::default()
        })
    });
    topics.collect()
}
