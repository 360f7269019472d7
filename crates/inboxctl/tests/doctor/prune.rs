//! A prune function whose settings make every run fail.

use super::{assert_has, file, report};
use serde_json::{Map, json};
use std::path::Path;

#[test]
fn a_retention_that_the_templates_prune_would_refuse_is_one_error() {
    let template = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../template.yaml");
    for days in ["3d", "14d", "17d"] {
        let retention = format!("KeyRetentionDays={}", days.trim_end_matches('d'));
        let (report, code) = report(&template, &["--parameter", &retention]);
        let findings = report["findings"].as_array().unwrap();
        assert_eq!((findings.len(), code), (1, Some(1)), "{report}");
        assert_has(
            findings[0]["seen"].as_str().unwrap(),
            &[
                "refuses to run",
                days,
                "18d (LAMBDA_INBOX_SOURCE_RETENTION)",
            ],
        );
    }
}

#[test]
fn the_prune_in_a_nested_application_is_compared_with_the_parents_queue() {
    let prune = json!({
        "Type": "AWS::Serverless::Function",
        "Properties": {"Environment": {"Variables": {"LAMBDA_INBOX_RETENTION": {"Ref": "Keys"}}}},
    });
    // The operate function has a prune's variables too.
    let nested = json!({
        "Parameters": {"Keys": {"Type": "String"}},
        "Resources": {"Prune": prune, "Operate": prune},
    });
    let nested = file("nested-prune.json", &nested.to_string());
    for (keys, is_reported) in [("9d", true), ("11d", false)] {
        let parent = json!({"Resources": {
            "Tickets": {"Type": "AWS::SQS::Queue", "Properties": {"MessageRetentionPeriod": 864_000}},
            "Desk": {"Type": "AWS::Serverless::Function", "Properties": {
                "Environment": {"Variables": {"LAMBDA_INBOX_FAILURE_LOG": "on"}},
                "Events": {"New": {"Type": "SQS", "Properties": {"Queue": {"Fn::GetAtt": "Tickets.Arn"}}}},
            }},
            "Inbox": {"Type": "AWS::Serverless::Application", "Properties": {
                "Location": nested,
                "Parameters": {"Keys": keys},
            }},
        }});
        let (report, _) = report(&file("parent-of-prune.json", &parent.to_string()), &[]);
        let findings = report["findings"].to_string();
        assert_eq!(
            findings.contains("keys-pruned-too-early"),
            is_reported,
            "{report}"
        );
    }
}

#[test]
fn a_refusal_is_reported_only_if_it_is_certain() {
    let rust = "lambda-inbox-prune";
    for (binary, settings, is_refused) in [
        (rust, "RETENTION=20d QUEUE_RETENTION=21d", true),
        (rust, "RETENTION=21d QUEUE_RETENTION=21d", false),
        (
            rust,
            "RETENTION=20d QUEUE_RETENTION=21d PRUNE_FORCE=on",
            false,
        ),
        (rust, "SOURCE_RETENTION=edi=30d", true),
        (rust, "SOURCE_RETENTION=edi=30d PRUNE_CONSUMERS=mail", false),
        (rust, "RETENTION=7d", true),
        (rust, "RETENTION=7d SOURCE_RETENTION=${Unknown}", false),
        (
            rust,
            "RETENTION=7d QUEUES=arn:aws:sqs:eu-west-1:111122223333:mail",
            false,
        ),
        ("other", "RETENTION=14d SOURCE_RETENTION=18d", true),
        ("other", "RETENTION=7d", false),
        ("other", "SOURCE_RETENTION=18d", false),
    ] {
        let variables = Map::from_iter(settings.split(' ').map(|setting| {
            let (name, value) = setting.split_once('=').unwrap();
            (format!("LAMBDA_INBOX_{name}"), json!({"Fn::Sub": value}))
        }));
        let template = json!({
            "Parameters": {"Unknown": {"Type": "String"}},
            "Resources": {"Prune": {
                "Type": "AWS::Serverless::Function",
                "Metadata": {"BuildProperties": {"Binary": binary}},
                "Properties": {"Environment": {"Variables": variables}},
            }},
        });
        let (report, _) = report(&file("lone-prune.json", &template.to_string()), &[]);
        let is_reported = report["findings"].to_string().contains("refuses to run");
        assert_eq!(is_reported, is_refused, "{binary} {settings}: {report}");
    }
}
