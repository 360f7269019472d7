//! Alarms that backoff hides a blocked FIFO group from. `found` also checks that the note leaves the exit code at 0.

use super::{assert_has, check};
use serde_json::json;

const MISSED: &str = "note alarm-misses-blocked-group";
const BACKOFF: &str = "LAMBDA_INBOX_RETRY_PAUSE_MAX_S: 3600";
const SHORT: &str = "EvaluationPeriods: 4, DatapointsToAlarm: 3";
const LONG: &str = "EvaluationPeriods: 40, DatapointsToAlarm: 3";

fn template(queue: &str, variable: &str, windows: &[&str]) -> String {
    let alarms = windows.iter().enumerate().map(|(number, window)| {
        format!(
            "
  Failures{number}:
    Type: AWS::CloudWatch::Alarm
    Properties: {{ Namespace: lambda-inbox, MetricName: lambda_inbox.inbox.failed, Period: 300, {window},
      Dimensions: [{{ Name: function_name, Value: !Ref Ship }}] }}"
        )
    });
    format!(
        "Resources:
  Ship:
    Type: AWS::Serverless::Function
    Properties:
      Environment: {{ Variables: {{ LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: 'on', {variable} }} }}
      Events:
        In:
          Type: SQS
          Properties: {{ Queue: 'arn:aws:sqs:eu-west-1:111122223333:{queue}', BatchSize: 1, FunctionResponseTypes: [ReportBatchItemFailures] }}{}",
        alarms.collect::<Vec<_>>().concat()
    )
}

#[test]
fn only_backoff_on_a_fifo_queue_needs_one_alarm_that_covers_its_delays() {
    let two_hours = "LAMBDA_INBOX_RETRY_PAUSE_MAX_S: 7200";
    let unknown = "EvaluationPeriods: !ImportValue periods";
    for (queue, variable, windows, expected) in [
        ("parcels.fifo", BACKOFF, &[SHORT][..], &[MISSED][..]),
        ("parcels.fifo", BACKOFF, &[LONG], &[]),
        ("parcels.fifo", BACKOFF, &[SHORT, LONG], &[]),
        ("parcels.fifo", BACKOFF, &[SHORT, unknown], &[]),
        ("parcels.fifo", two_hours, &[LONG], &[MISSED]),
        ("parcels.fifo", "OTHER: 3600", &[SHORT], &[]),
        ("parcels", BACKOFF, &[SHORT], &[]),
    ] {
        let said = check(&template(queue, variable, windows));
        assert_eq!(said.found(), expected, "{queue} {variable} {windows:?}");
    }
}

#[test]
fn the_fix_keeps_the_datapoints_and_stays_within_a_day() {
    for (seconds, periods) in [(3600, 40), (39_600, 288)] {
        let variable = format!("LAMBDA_INBOX_RETRY_PAUSE_MAX_S: {seconds}");
        let said = check(&template("a.fifo", &variable, &["EvaluationPeriods: 3"]));
        let periods = format!("EvaluationPeriods: {periods}");
        let datapoints = "DatapointsToAlarm: 3";
        assert_has(&said.first("fix"), &["Failures0:", &periods, datapoints]);
        let fixed = template("a.fifo", &variable, &[&format!("{periods}, {datapoints}")]);
        assert!(check(&fixed).found().is_empty());
    }
}

#[test]
fn a_plan_gets_the_fix_in_terraforms_syntax() {
    let variables = json!({"LAMBDA_INBOX_RETRY_PAUSE_MAX_S": "3600", "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES": "on"});
    let function =
        json!({"function_name": "ship", "timeout": 30, "environment": [{"variables": variables}]});
    let mapping = json!({
        "function_name": "ship", "event_source_arn": "arn:aws:sqs:eu-west-1:111122223333:parcels.fifo",
        "batch_size": 1, "function_response_types": ["ReportBatchItemFailures"],
    });
    let alarm = json!({
        "namespace": "lambda-inbox", "metric_name": "lambda_inbox.inbox.failed", "dimensions": {"function_name": "ship"},
        "period": 300, "evaluation_periods": 4, "datapoints_to_alarm": 3,
    });
    let resources = [
        ("aws_lambda_function", function),
        ("aws_lambda_event_source_mapping", mapping),
        ("aws_cloudwatch_metric_alarm", alarm),
    ]
    .map(|(kind, values)| json!({"address": format!("{kind}.ship"), "mode": "managed", "type": kind, "name": "ship", "values": values}));
    let plan = json!({"terraform_version": "1.9.8", "planned_values": {"root_module": {"resources": resources}}});
    let said = check(&format!("{plan:#}"));
    assert_eq!(said.found(), [MISSED]);
    assert_has(&said.first("fix"), &["evaluation_periods = 40"]);

    let own = "aws_cloudwatch_metric_alarm.ship";
    let ours = "module.ship.aws_cloudwatch_metric_alarm.inbox";
    let said = check(&format!("{plan:#}").replace(own, ours));
    assert_has(&said.first("fix"), &["retry_pause_max_seconds = 3600"]);
}
