//! Rules for alarms that cannot notify anyone. These findings are only notes, so they do not affect
//! the doctor's exit code.

use super::fix::{ENABLE_ACTIONS, LOG_LEVEL};
use super::{Finding, Severity, watched_function};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Alarm, Function};
use crate::doctor::model::topic::Topic;
use crate::print::shell_quote;

pub(crate) const NO_SUBSCRIPTION: &str = "alarm-topic-unsubscribed";
const MUTED: &str = "alarm-actions-disabled";
const METRICS_DROPPED: &str = "metrics-dropped";
/// The codes of all findings in this module.
pub(crate) const CODES: [&str; 3] = [NO_SUBSCRIPTION, MUTED, METRICS_DROPPED];

pub(super) fn check(deployment: &Deployment, deployments: &[Deployment]) -> Vec<Finding> {
    let muted = Vec::from_iter(deployment.alarms.iter().filter(|alarm| alarm.is_muted));
    // Group deployed alarms, because one command enables them all. An alarm in a file gets its own
    // finding, which points to its line.
    let muted = muted.chunk_by(|alarm, _| matches!(alarm.fix_target, FixTarget::Account(_)));
    let functions = deployment
        .functions
        .iter()
        .filter(|function| needs_metrics(function, deployments));
    let topics = deployment.alarm_topics.iter();
    topics
        .filter_map(no_subscription)
        .chain(muted.filter_map(actions_disabled))
        .chain(functions.filter_map(metrics_dropped))
        .collect()
}

fn no_subscription(topic: &Topic) -> Option<Finding> {
    let arn = &topic.arn;
    let region = arn.split(':').nth(3)?;
    let (seen, create) = if topic.is_missing {
        let name = shell_quote(&topic.name);
        let create = format!("aws sns create-topic --region {region} --name {name}\n");
        ("The alarms' topic does not exist.", create)
    } else {
        let seen = "The alarms' topic has no confirmed subscription.";
        (seen, String::new())
    };
    (topic.is_missing || topic.subscriptions? == 0).then(|| Finding {
        severity: Severity::Note,
        code: NO_SUBSCRIPTION,
        subject: topic.name.clone(),
        location: topic.declaration.locate(""),
        seen: seen.to_owned(),
        why: "Nobody receives its notifications.".to_owned(),
        fix: format!(
            "{create}aws sns subscribe --region {region} --topic-arn {arn} --protocol email --notification-endpoint ADDRESS\n\
             # Then open the link in the confirmation email."
        ),
    })
}

/// Returns a single finding for a group of alarms whose actions are disabled.
fn actions_disabled(alarms: &[&Alarm]) -> Option<Finding> {
    let (first, others) = alarms.split_first()?;
    let fix = if let FixTarget::Account(command) = &first.fix_target {
        let region = command
            .split(' ')
            .skip_while(|word| *word != "--region")
            .nth(1)?;
        let names = Vec::from_iter(alarms.iter().map(|alarm| shell_quote(&alarm.name))).join(" ");
        format!("aws cloudwatch enable-alarm-actions --region {region} --alarm-names {names}")
    } else {
        first.fix_target.snippet(&ENABLE_ACTIONS, "")
    };
    Some(Finding {
        severity: Severity::Note,
        code: MUTED,
        subject: match others.len() {
            0 => first.name.clone(),
            count => format!("{} and {count} more", first.name),
        },
        location: first.declaration.locate("ActionsEnabled"),
        seen: "Alarm actions are disabled.".to_owned(),
        why: "An alarm without actions notifies nobody when it fires.".to_owned(),
        fix,
    })
}

/// Returns whether the function's inbox metrics matter. They do for consumers, for prune functions,
/// and for any function whose inbox metrics have an alarm.
fn needs_metrics(function: &Function, deployments: &[Deployment]) -> bool {
    let mut readers = deployments.iter().flat_map(Deployment::readers);
    let mut alarms = deployments.iter().flat_map(|deployment| &deployment.alarms);
    function.is_prune_function()
        || (function.has_inbox() && readers.any(|reader| reader.name == function.name))
        || alarms.any(|alarm| watched_function(alarm) == Some(&function.name))
}

/// Reports an application log level that filters out the inbox's metrics. They are written as log
/// lines without a level, to which Lambda assigns INFO.
///
/// Source: AWS Lambda Developer Guide, "Log-level filtering".
fn metrics_dropped(function: &Function) -> Option<Finding> {
    let level = function.log_level.as_deref()?;
    ["WARN", "ERROR", "FATAL"].contains(&level).then(|| Finding {
        severity: Severity::Note,
        code: METRICS_DROPPED,
        subject: function.name.clone(),
        location: function.declaration.locate("LoggingConfig/ApplicationLogLevel"),
        seen: format!("The function's application log level is {level}."),
        why: "Lambda drops the log lines that carry the inbox's metrics, so their alarms receive no data.".to_owned(),
        fix: function.fix_target.snippet(&LOG_LEVEL, "INFO"),
    })
}
