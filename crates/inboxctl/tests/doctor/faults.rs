//! Deployments with one fault each, and what the doctor says.

use super::{check, file, report, sample};

/// A setting as it is right, and how somebody breaks it.
type Edit = (&'static str, &'static str);

const RESERVED: &str = "FunctionName: !Sub";
const BATCH: &str = "BatchSize: 10";
const HIDDEN: &str = "VisibilityTimeout: 190";
const VARIABLES: &str = "{ LAMBDA_INBOX_SCHEMA: orders }";
/// Both queues.
const FIFO: Edit = (
    "MessageRetention",
    "FifoQueue: true\n      MessageRetention",
);
const REDRIVE: &str = "RedrivePolicy:
        deadLetterTargetArn: !GetAtt OrdersDead.Arn
        maxReceiveCount: 21";

/// The findings in their order, and the edits.
const OF_SAM: &[(&[&str], &[Edit])] = &[
    (
        &["error partial-responses-off"],
        &[("FunctionResponseTypes: [ReportBatchItemFailures]", "")],
    ),
    (&["error mapping-disabled"], &[(BATCH, "Enabled: false")]),
    (
        &["error few-receives"],
        &[("maxReceiveCount: 21", "maxReceiveCount: 1")],
    ),
    (
        &["warning few-receives"],
        &[("maxReceiveCount: 21", "maxReceiveCount: 4")],
    ),
    (
        &["warning polls-throttled"],
        &[(
            RESERVED,
            "ReservedConcurrentExecutions: 5\n      FunctionName: !Sub",
        )],
    ),
    (
        &["warning polls-throttled"],
        &[
            (
                RESERVED,
                "ReservedConcurrentExecutions: 5\n      FunctionName: !Sub",
            ),
            (
                "ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }",
                "",
            ),
        ],
    ),
    (
        &["error function-stopped"],
        &[(
            RESERVED,
            "ReservedConcurrentExecutions: 0\n      FunctionName: !Sub",
        )],
    ),
    (
        &["error visibility-too-short", "note short-outage"],
        &[
            (HIDDEN, "VisibilityTimeout: 30"),
            ("Default: 30", "Default: 60"),
            (BATCH, "MaximumBatchingWindowInSeconds: 20"),
        ],
    ),
    (
        &["warning visibility-short"],
        &[("Default: 30", "Default: 60")],
    ),
    (
        &["error visibility-too-short"],
        &[("Default: 30", "Default: 300")],
    ),
    (
        &["note filter-deletes-messages"],
        &[(
            BATCH,
            "FilterCriteria: { Filters: [{ Pattern: '{\"body\": [\"a\"]}' }] }",
        )],
    ),
    (
        &["warning alarm-never-rings"],
        &[("ApproximateNumberOfMessagesVisible", "NumberOfMessagesSent")],
    ),
    (
        &["warning alarm-never-rings"],
        &[("Value: !Ref Consumer }", "Value: orders }")],
    ),
    (
        &["warning alarm-never-rings"],
        &[(
            "Name: function_name, Value: !Ref Consumer",
            "Name: consumer, Value: orders",
        )],
    ),
    (
        &["error keys-pruned-too-early"],
        &[("LAMBDA_INBOX_RETENTION: 28d", "LAMBDA_INBOX_RETENTION: 3d")],
    ),
    (
        &[
            "error keys-pruned-too-early",
            "warning fifo-group-overtaken",
        ],
        &[
            FIFO,
            (BATCH, "BatchSize: 1"),
            (
                "MessageRetentionPeriod: 345600",
                "MessageRetentionPeriod: 1209600",
            ),
            ("LAMBDA_INBOX_RETENTION: 28d", "LAMBDA_INBOX_RETENTION: 14d"),
        ],
    ),
    (
        &["error keys-pruned-too-early"],
        &[(
            "LAMBDA_INBOX_RETENTION: 28d",
            "LAMBDA_INBOX_RETENTION: 14d, LAMBDA_INBOX_DEAD_LETTERS: come-back",
        )],
    ),
    (
        &["error keys-pruned-too-early"],
        &[(
            "LAMBDA_INBOX_RETENTION: 28d",
            "LAMBDA_INBOX_RETENTION: 28d, LAMBDA_INBOX_SOURCE_RETENTION: 30d",
        )],
    ),
    (
        &[
            "warning fifo-group-overtaken",
            "note fifo-batch-above-one",
            "note equal-bodies-are-one-message",
        ],
        &[
            FIFO,
            (
                "FifoQueue: true",
                "FifoQueue: true\n      ContentBasedDeduplication: true",
            ),
        ],
    ),
    (
        &["note short-outage"],
        &[("maxReceiveCount: 21", "maxReceiveCount: 5")],
    ),
    (
        &["error deleted-before-dead-letter"],
        &[
            ("maxReceiveCount: 21", "maxReceiveCount: 31"),
            (
                VARIABLES,
                "{ LAMBDA_INBOX_SCHEMA: orders, LAMBDA_INBOX_RETRY_PAUSE_MAX_S: 14400 }",
            ),
        ],
    ),
    (
        &["error concurrency-refused"],
        &[("Default: 10", "Default: 1")],
    ),
    (&["error batch-refused"], &[(BATCH, "BatchSize: 100")]),
    (
        &["error batch-refused", "warning fifo-group-overtaken"],
        &[FIFO, (BATCH, "BatchSize: 100")],
    ),
    (
        &["error batch-refused", "warning fifo-group-overtaken"],
        &[FIFO, (BATCH, "MaximumBatchingWindowInSeconds: 5")],
    ),
    (&["error no-dead-letter-queue"], &[(REDRIVE, "")]),
    (
        &["warning dead-letters-deleted-early"],
        &[("1209600", "345600")],
    ),
    (
        &["error deleted-before-dead-letter"],
        &[(
            "MessageRetentionPeriod: 345600",
            "MessageRetentionPeriod: 3600",
        )],
    ),
    (
        &["warning pooler-not-declared"],
        &[(
            VARIABLES,
            "{ LAMBDA_INBOX_DB_HOST: orders.proxy-abc.eu-central-1.rds.amazonaws.com, LAMBDA_INBOX_DB_SECRET_ARN: orders }",
        )],
    ),
    (
        &["warning tls-not-verified"],
        &[(VARIABLES, "{ LAMBDA_INBOX_DB_TLS: require }")],
    ),
];

const OF_CDK: &[(&[&str], &[Edit])] = &[
    (
        &["error partial-responses-off"],
        &[("\"ReportBatchItemFailures\"", "")],
    ),
    (
        &["error visibility-too-short"],
        &[("\"Timeout\": 30", "\"Timeout\": 900")],
    ),
    (
        &["note short-outage"],
        &[
            ("\"maxReceiveCount\": 21", "\"maxReceiveCount\": 5"),
            ("\"LAMBDA_INBOX_RETRY_PAUSE_MAX_S\": \"3600\",", ""),
        ],
    ),
];

const OF_TERRAFORM: &[(&[&str], &[Edit])] = &[
    (
        &["error partial-responses-off"],
        &[("[\"ReportBatchItemFailures\"]", "null")],
    ),
    (
        &["error mapping-disabled"],
        &[("\"enabled\": true", "\"enabled\": false")],
    ),
    (
        &["error visibility-too-short"],
        &[("\"timeout\": 30,", "\"timeout\": 200,")],
    ),
    (
        &["warning alarm-never-rings"],
        &[("ApproximateNumberOfMessagesVisible", "NumberOfMessagesSent")],
    ),
    (&["error keys-pruned-too-early"], &[("28d", "3d")]),
    (
        &["warning dead-letters-deleted-early"],
        &[("1209600", "86400")],
    ),
];

#[test]
fn each_fault_is_found_and_nothing_else() {
    for (name, faults) in [
        ("sam.yaml", OF_SAM),
        ("cdk.template.json", OF_CDK),
        ("plan.json", OF_TERRAFORM),
    ] {
        let healthy = std::fs::read_to_string(sample(name)).unwrap();
        for (expected, edits) in faults {
            let mut text = healthy.clone();
            for (right, wrong) in *edits {
                assert!(text.contains(right), "{name} has no {right}");
                text = text.replace(right, wrong);
            }
            assert_eq!(check(&text).found(), *expected, "{name}: {edits:?}");
        }
    }
}

/// What a local value refers to is not in the plan.
#[test]
fn a_policy_that_is_only_known_after_the_deployment_is_not_called_missing() {
    let plan = std::fs::read_to_string(sample("plan.json")).unwrap();
    let (right, local) = (
        r#"["aws_sqs_queue.dead.arn", "aws_sqs_queue.dead"]"#,
        r#"["local.dead_arn"]"#,
    );
    assert!(plan.contains(right));
    let (report, code) = report(&file("local-plan.json", &plan.replace(right, local)), &[]);
    assert_eq!(report["findings"], serde_json::json!([]), "{report}");
    assert_eq!(code, Some(0));
    let open = report["not_checked"].to_string();
    assert!(open.contains("maxReceiveCount"), "{open}");
}

/// In the words of each tool.
#[test]
fn a_fix_can_be_pasted_into_what_the_user_deploys_with() {
    for (name, right, wrong, fix) in [
        (
            "sam.yaml",
            "FunctionResponseTypes: [ReportBatchItemFailures]",
            "",
            "Consumer:\n  Properties:\n    Events:\n      Messages:\n        Properties:\n          FunctionResponseTypes: [ReportBatchItemFailures]",
        ),
        (
            "cdk.template.json",
            "\"ReportBatchItemFailures\"",
            "",
            "reportBatchItemFailures: true",
        ),
        (
            "plan.json",
            "[\"ReportBatchItemFailures\"]",
            "null",
            "resource \"aws_lambda_event_source_mapping\" \"this\" {\n  function_response_types = [\"ReportBatchItemFailures\"]\n}",
        ),
    ] {
        let text = std::fs::read_to_string(sample(name))
            .unwrap()
            .replace(right, wrong);
        let (report, _) = report(&file(&format!("fix-{name}"), &text), &[]);
        let found = report["findings"][0]["fix"].as_str().unwrap();
        assert!(found.contains(fix), "{found}");
    }
}
