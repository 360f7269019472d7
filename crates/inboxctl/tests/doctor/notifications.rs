//! Alarms that can reach nobody. `found` also checks that these notes leave the exit code at 0.

use super::{Folder, assert_has, check};
use serde_json::{Value, json};

const DROPPED: &str = "note metrics-dropped";
const MUTED: &str = "note alarm-actions-disabled";

const TEMPLATE: &str = "Parameters: { Level: { Type: String }, Notify: { Type: String } }
Globals: { Function: { LoggingConfig: { LogFormat: JSON, ApplicationLogLevel: !Ref Level } } }
Resources:
  Ship: { Type: AWS::Serverless::Function }
  Tables:
    Type: AWS::Serverless::Function
    Properties: { Environment: { Variables: { LAMBDA_INBOX_SCHEMA: parcels } } }
  Outage:
    Type: AWS::CloudWatch::Alarm
    Properties:
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.outages
      Dimensions: [{ Name: function_name, Value: !Ref Ship }]
      ActionsEnabled: !Ref Notify
";

#[test]
fn a_template_shows_the_log_level_of_a_watched_function_and_disabled_actions() {
    let folder = Folder::of(TEMPLATE);
    let run = |level, notify| {
        folder.run(&format!(
            "t.yaml --json --parameter Level={level} --parameter Notify={notify}"
        ))
    };
    for (level, notify, expected) in [
        ("DEBUG", true, &[][..]),
        ("INFO", true, &[]),
        ("WARN", true, &[DROPPED]),
        ("FATAL", true, &[DROPPED]),
        ("ERROR", false, &[MUTED, DROPPED]),
    ] {
        assert_eq!(run(level, notify).found(), expected, "{level} {notify}");
    }
    assert_has(
        &run("WARN", true).first("fix"),
        &["Ship:", "ApplicationLogLevel: INFO"],
    );
    assert_eq!(run("INFO", false).json()["findings"][0]["line"], 14);

    let unknown = check(TEMPLATE);
    assert!(unknown.found().is_empty());
    assert_has(&unknown.text, &["ActionsEnabled of Outage: not known"]);
}

#[test]
fn the_log_level_of_a_consumer_matters_without_alarms_only_if_it_has_an_inbox() {
    let template = |variable: &str| {
        format!(
            "Parameters: {{ Level: {{ Type: String }} }}
Resources:
  Ship:
    Type: AWS::Serverless::Function
    Properties:
      LoggingConfig: {{ LogFormat: JSON, ApplicationLogLevel: !Ref Level }}
      Environment: {{ Variables: {{ {variable}: true }} }}
      Events:
        In:
          Type: SQS
          Properties: {{ Queue: 'arn:aws:sqs:eu-west-1:111122223333:parcels', FunctionResponseTypes: [ReportBatchItemFailures] }}"
        )
    };
    for (variable, expected) in [
        ("LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES", &[DROPPED][..]),
        ("TABLE", &[]),
    ] {
        let said = Folder::of(&template(variable)).run("t.yaml --json --parameter Level=WARN");
        assert_eq!(said.found(), expected, "{variable}");
    }
    let unknown = check(&template("LAMBDA_INBOX_SCHEMA"));
    assert_has(&unknown.text, &["ApplicationLogLevel of Ship: not known"]);
}

#[test]
fn a_plan_shows_both_even_if_the_dimensions_of_an_alarm_are_not_known_yet() {
    let alarm = |dimensions: Value, is_enabled| {
        json!({"alarm_name": "outage", "namespace": "lambda-inbox", "metric_name": "lambda_inbox.inbox.outages",
               "dimensions": dimensions, "actions_enabled": is_enabled})
    };
    let of_ship = || json!({"function_name": "ship"});
    for (level, alarm, expected, fix) in [
        ("INFO", alarm(of_ship(), true), &[][..], ""),
        (
            "WARN",
            alarm(of_ship(), true),
            &[DROPPED],
            "application_log_level",
        ),
        (
            "INFO",
            alarm(of_ship(), false),
            &[MUTED],
            "actions_enabled = true",
        ),
        (
            "INFO",
            alarm(json!({}), false),
            &[MUTED],
            "actions_enabled = true",
        ),
    ] {
        let function =
            json!({"function_name": "ship", "logging_config": [{"application_log_level": level}]});
        let resources = [("aws_lambda_function", function), ("aws_cloudwatch_metric_alarm", alarm)]
            .map(|(kind, values)| json!({"address": format!("{kind}.it"), "mode": "managed", "type": kind, "values": values}));
        let plan = json!({"terraform_version": "1.9.8", "planned_values": {"root_module": {"resources": resources}}});
        let said = check(&plan.to_string());
        assert_eq!(said.found(), expected, "{plan}");
        assert_has(&said.text, &[fix]);
    }
}
