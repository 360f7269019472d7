//! What the files do not show is a finding or "not checked", and never passes silently.

use super::{assert_has, check};
use serde_json::{Value, json};

/// What the report says about the alarms' topic: "closed", "not checked" or "open".
fn verdict(file: &Value) -> &'static str {
    let said = check(&file.to_string());
    let is_closed = said.found() == ["warning alarm-topic-closed"];
    match (
        is_closed,
        said.json()["not_checked"]
            .to_string()
            .contains("alarms' topic"),
    ) {
        (true, false) => "closed",
        (false, true) => "not checked",
        (false, false) => "open",
        (true, true) => "closed and not checked",
    }
}

fn policy(service: &Value) -> Value {
    json!({"Statement": [{"Effect": "Allow", "Principal": {"Service": service}, "Action": "kms:*"}]})
}

/// Each resource has a type, values, and the expressions of its configuration.
fn plan(resources: &[(&str, Value, Value)]) -> Value {
    let (mut planned, mut configured) = (Vec::new(), Vec::new());
    for (kind, values, expressions) in resources {
        let address = format!("{kind}.it");
        planned
            .push(json!({"address": address, "mode": "managed", "type": kind, "values": values}));
        configured.push(json!({"address": address, "type": kind, "expressions": expressions}));
    }
    json!({"terraform_version": "1.9.8", "planned_values": {"root_module": {"resources": planned}},
           "configuration": {"root_module": {"resources": configured}}})
}

fn refers(argument: &str, kind: &str) -> Value {
    json!({argument: {"references": [format!("{kind}.it.arn"), format!("{kind}.it")]}})
}

#[test]
fn a_templates_key_is_followed_through_its_alias() {
    let open = json!({"KeyPolicy": policy(&json!("cloudwatch.amazonaws.com"))});
    let in_doubt = json!({"KeyPolicy": policy(&json!({"Ref": "Given"}))});
    for (name, key, expected) in [
        (
            json!({"Fn::GetAtt": ["Secret", "KeyId"]}),
            &json!({}),
            "closed",
        ),
        (json!({"Ref": "Nickname"}), &json!({}), "closed"),
        (json!("alias/on-call"), &json!({}), "closed"),
        (json!("alias/on-call"), &open, "open"),
        (json!("alias/on-call"), &in_doubt, "not checked"),
        (json!("alias/of-another-team"), &open, "not checked"),
        (json!({"Ref": "Given"}), &open, "not checked"),
    ] {
        let template = json!({"Parameters": {"Given": {"Type": "String"}}, "Resources": {
            "Secret": {"Type": "AWS::KMS::Key", "Properties": key},
            "Nickname": {"Type": "AWS::KMS::Alias", "Properties": {"AliasName": "alias/on-call", "TargetKeyId": {"Fn::GetAtt": ["Secret", "Arn"]}}},
            "OnCall": {"Type": "AWS::SNS::Topic", "Properties": {"KmsMasterKeyId": name}},
            "Backlog": {"Type": "AWS::CloudWatch::Alarm", "Properties": {"Namespace": "AWS/SQS", "AlarmActions": [{"Ref": "OnCall"}]}},
        }});
        assert_eq!(verdict(&template), expected, "{name} {key}");
    }
}

#[test]
fn a_new_key_in_a_plan_is_followed_by_its_references() {
    let open = json!({"policy": policy(&json!("cloudwatch.amazonaws.com")).to_string()});
    let (nothing, pending) = (json!({}), refers("policy", "aws_iam_role"));
    for (through, key, expressions, separate, expected) in [
        ("aws_kms_key", &nothing, &nothing, None, "closed"),
        ("aws_kms_alias", &nothing, &nothing, None, "closed"),
        ("aws_kms_alias", &open, &nothing, None, "open"),
        ("aws_kms_key", &nothing, &nothing, Some(&open), "open"),
        (
            "aws_kms_key",
            &nothing,
            &nothing,
            Some(&nothing),
            "not checked",
        ),
        ("aws_kms_key", &nothing, &pending, None, "not checked"),
        ("aws_kms_external_key", &open, &nothing, None, "not checked"),
    ] {
        let mut resources = vec![
            ("aws_kms_key", key.clone(), expressions.clone()),
            (
                "aws_kms_alias",
                json!({}),
                refers("target_key_id", "aws_kms_key"),
            ),
            (
                "aws_sns_topic",
                json!({}),
                refers("kms_master_key_id", through),
            ),
            (
                "aws_cloudwatch_metric_alarm",
                json!({"namespace": "AWS/SQS"}),
                refers("alarm_actions", "aws_sns_topic"),
            ),
        ];
        resources.extend(separate.map(|it| {
            (
                "aws_kms_key_policy",
                it.clone(),
                refers("key_id", "aws_kms_key"),
            )
        }));
        assert_eq!(verdict(&plan(&resources)), expected, "{resources:?}");
    }
}

#[test]
fn a_topic_outside_the_files_is_not_checked() {
    for (action, expected) in [
        ("arn:aws:sns:eu-west-1:111122223333:on-call", "not checked"),
        ("arn:aws:ssm:eu-west-1:111122223333:opsitem:2", "open"),
        ("", "open"),
    ] {
        let alarm = json!({"Type": "AWS::CloudWatch::Alarm", "Properties": {"Namespace": "AWS/SQS", "AlarmActions": [action]}});
        assert_eq!(verdict(&json!({"Resources": {"Backlog": alarm}})), expected);
        let alarm = json!({"namespace": "AWS/SQS", "alarm_actions": [action]});
        assert_eq!(
            verdict(&plan(&[("aws_cloudwatch_metric_alarm", alarm, json!({}))])),
            expected
        );
    }
}

#[test]
fn what_a_plan_knows_only_after_the_apply_is_not_checked() {
    let (function, mapping) = ("aws_lambda_function", "aws_lambda_event_source_mapping");
    let mut plan = plan(&[
        (
            function,
            json!({"function_name": "ship", "environment": [{}]}),
            refers("reserved_concurrent_executions", "aws_ssm_parameter"),
        ),
        (mapping, json!({"function_name": "ship"}), json!({})),
    ]);
    plan["resource_changes"] = json!([
        {"address": format!("{function}.it"), "change": {"after_unknown": {"environment": [{"variables": true}]}}},
        {"address": format!("{mapping}.it"), "change": {"after_unknown": {"filter_criteria": true, "scaling_config": true}}},
    ]);
    let lines = check(&plan.to_string()).json()["not_checked"].to_string();
    assert_has(
        &lines,
        &[
            "the variables of ship",
            "reserved_concurrent_executions of ship",
            "filter_criteria of",
            "scaling_config of",
        ],
    );
}

#[test]
fn a_variable_with_an_unknown_value_is_not_checked() {
    for (variables, expected) in [
        (
            "LAMBDA_INBOX_DB_TLS: !Ref Given",
            "LAMBDA_INBOX_DB_TLS of Send",
        ),
        (
            "LAMBDA_INBOX_DYNAMODB_TABLE: keys, LAMBDA_INBOX_RETENTION: !Ref Given",
            "LAMBDA_INBOX_RETENTION of Send",
        ),
        (
            "LAMBDA_INBOX_DYNAMODB_TABLE: keys, LAMBDA_INBOX_RETENTION: long",
            "LAMBDA_INBOX_RETENTION of Send",
        ),
    ] {
        let environment = format!("Environment: {{ Variables: {{ {variables} }} }}");
        let resources = super::LONE.replace("Timeout: 45", &environment);
        let said = check(&format!(
            "Parameters: {{ Given: {{ Type: String }} }}\n{resources}"
        ));
        assert_has(&said.json()["not_checked"].to_string(), &[expected]);
    }
}
