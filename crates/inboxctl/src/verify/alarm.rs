//! Fires the consumer's outage alarm, and checks in the alarm's history that its SNS topics
//! accepted the notification.

use super::metrics::{NAMESPACE, function_dimension};
use super::report::{CheckResult, Problem, confirm_risk};
use super::target::Target;
use super::wait::poll_until_found;
use crate::aws::request_error;
use aws_sdk_cloudwatch::types::{
    AlarmHistoryItem, HistoryItemType, MetricAlarm, ScanBy, StateValue,
};
use serde_json::Value;
use std::time::Duration;

const METRIC: &str = "lambda_inbox.inbox.outages";
const STATE_REASON: &str = "A test by inboxctl verify. Nothing is wrong.";

pub(super) async fn check(target: &Target, assume_yes: bool, wait: Duration) -> CheckResult {
    let alarm = find_alarm(target).await?;
    let name = alarm.alarm_name().unwrap_or_default();
    let topics = alarm.alarm_actions();
    let risk = format!(
        "The alarm {name} will notify {}.\nAnything else that watches the alarm will react too, such as a deployment that rolls back on an alarm.",
        topics.join(", ")
    );
    confirm_risk(&risk, "Fire the alarm?", assume_yes)?;

    let cloudwatch = target.cloudwatch();
    let history = async || {
        let request = cloudwatch.describe_alarm_history().alarm_name(name);
        let request = request
            .history_item_type(HistoryItemType::Action)
            .scan_by(ScanBy::TimestampDescending);
        let response = request
            .send()
            .await
            .map_err(request_error("cloudwatch:DescribeAlarmHistory"))?;
        Ok::<_, Problem>(response.alarm_history_items.unwrap_or_default())
    };
    let before = history().await?;
    // The state is not reset afterwards, because that could hide a real outage. CloudWatch restores
    // the true state at its next evaluation.
    let request = cloudwatch
        .set_alarm_state()
        .alarm_name(name)
        .state_value(StateValue::Alarm);
    request
        .state_reason(STATE_REASON)
        .send()
        .await
        .map_err(request_error("cloudwatch:SetAlarmState"))?;
    let find = async || {
        let mut items = history().await?;
        items.retain(|item| !before.contains(item));
        Ok(result_from_history(&items, topics))
    };
    let wait = if target.is_emulated() {
        Duration::ZERO
    } else {
        wait
    };
    let found = poll_until_found("waiting for the alarm", wait, find).await?;
    found.ok_or(Problem::not_checked(format!(
        "{name} was fired, but its history does not show whether the topic was notified."
    )))?
}

/// Finds the function's outage alarm. Fails unless the alarm exists, has an enabled action, is not
/// already firing, and has only SNS topics as actions.
async fn find_alarm(target: &Target) -> Result<MetricAlarm, Problem> {
    let request = target
        .cloudwatch()
        .describe_alarms()
        .into_paginator()
        .send();
    let pages = request
        .try_collect()
        .await
        .map_err(request_error("cloudwatch:DescribeAlarms"))?;
    let alarms = pages
        .into_iter()
        .flat_map(|page| page.metric_alarms.unwrap_or_default());
    let mut outage_alarms = alarms.filter(|alarm| {
        (alarm.namespace(), alarm.metric_name()) == (Some(NAMESPACE), Some(METRIC))
            && alarm.dimensions() == [function_dimension(target)]
    });
    let Some(alarm) = outage_alarms
        .find(|alarm| alarm.actions_enabled != Some(false) && !alarm.alarm_actions().is_empty())
    else {
        return Err(Problem::failed(
            format!("This function has no alarm on {METRIC} with an enabled action."),
            "Deploy the alarms with a topic: AlarmTopicArn in SAM, alarmTopic in CDK, alarm_topic_arn in Terraform.",
        ));
    };
    let name = alarm.alarm_name().unwrap_or_default();
    if alarm.state_value == Some(StateValue::Alarm) {
        return Err(Problem::not_checked(format!(
            "{name} is already firing. Try again when it has cleared."
        )));
    }
    if !alarm
        .alarm_actions()
        .iter()
        .chain(alarm.ok_actions())
        .all(|action| action.contains(":sns:"))
    {
        return Err(Problem::not_checked(format!(
            "{name} was not fired because it has actions other than SNS topics."
        )));
    }
    Ok(alarm)
}

/// Determines the check's result from the alarm's history. Returns `None` until one action has
/// failed or all have succeeded. AWS does not document the history's wording, so unrecognized
/// entries are ignored.
fn result_from_history(items: &[AlarmHistoryItem], topics: &[String]) -> Option<CheckResult> {
    let summary = |item: &AlarmHistoryItem| item.history_summary.clone().unwrap_or_default();
    if let Some(failed) = items
        .iter()
        .find(|item| summary(item).starts_with("Failed to execute action"))
    {
        let data: Value =
            serde_json::from_str(failed.history_data().unwrap_or_default()).unwrap_or_default();
        return Some(Err(Problem::failed(
            format!(
                "{} {}",
                summary(failed),
                data["error"].as_str().unwrap_or_default()
            ),
            "In the topic's policy, grant sns:Publish to cloudwatch.amazonaws.com. An encrypted topic needs a customer managed key\n\
             whose policy grants that service kms:Decrypt and kms:GenerateDataKey*.",
        )));
    }
    let has_accepted = |topic| {
        items
            .iter()
            .any(|item| summary(item) == format!("Successfully executed action {topic}"))
    };
    let seen = format!(
        "The alarm was published to {}. Check that someone received it.",
        topics.join(", ")
    );
    topics.iter().all(has_accepted).then_some(Ok(seen))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_passes_only_if_each_topic_has_accepted_it() {
        let result = |summaries: &[&str]| {
            let item =
                AlarmHistoryItem::builder().history_data(r#"{"error":"no access to the key"}"#);
            let items = summaries
                .iter()
                .map(|summary| item.clone().history_summary(*summary).build());
            result_from_history(
                &Vec::from_iter(items),
                &["pager".to_owned(), "pager-2".to_owned()],
            )
        };
        let [first, second] = [
            "Successfully executed action pager",
            "Successfully executed action pager-2",
        ];
        assert!(matches!(result(&[first, second]), Some(Ok(_))));
        assert!(result(&[second]).is_none());
        assert!(result(&[first, "Action muted: pager-2"]).is_none());
        let refused = result(&[first, "Failed to execute action pager-2"]);
        assert!(
            matches!(refused, Some(Err(Problem::Failed { seen, .. })) if seen.ends_with("pager-2 no access to the key"))
        );
    }
}
