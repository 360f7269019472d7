//! The doctor in an account that throttles, denies or hides what it asks for. No emulator gives these answers.

use crate::support::with_aws;
use serde_json::{Value, json};
use std::process::Command;
use wiremock::matchers::{body_string_contains, path_regex};
use wiremock::{Match, Mock, MockServer, ResponseTemplate};

const QUEUE: &str = "arn:aws:sqs:eu-west-1:111122223333:parcels";
const DOCTOR: &str = "doctor ship --json";

fn good(body: &Value) -> ResponseTemplate {
    ResponseTemplate::new(200).set_body_json(body)
}

fn error(status: u16, code: &str) -> ResponseTemplate {
    ResponseTemplate::new(status).set_body_json(json!({ "__type": code, "message": "no" }))
}

/// Encodes strings, arrays and objects of fewer than 256 items.
fn cbor(value: &Value) -> Vec<u8> {
    let head = |kind: u8, length: usize| vec![(kind << 5) | 0x18, length.try_into().unwrap()];
    if let Some(items) = value.as_array() {
        return [head(4, items.len()), items.iter().flat_map(cbor).collect()].concat();
    }
    if let Some(entries) = value.as_object() {
        let pairs = entries
            .iter()
            .flat_map(|(key, value)| [cbor(&json!(key)), cbor(value)].concat());
        return [head(5, entries.len()), pairs.collect()].concat();
    }
    let text = value.as_str().unwrap();
    [head(3, text.len()), text.into()].concat()
}

/// A healthy function `ship` that reads `parcels`, and one alarm for each name in `watched`.
async fn account(watched: &[&str]) -> MockServer {
    let aws = MockServer::start().await;
    let alarms = watched.iter().map(|name| {
        json!({"AlarmName": name, "Namespace": "lambda-inbox", "MetricName": "lambda_inbox.inbox.outages",
               "Dimensions": [{"Name": "function_name", "Value": name}]})
    });
    let alarms = ResponseTemplate::new(200)
        .insert_header("smithy-protocol", "rpc-v2-cbor")
        .set_body_bytes(cbor(&json!({ "MetricAlarms": Vec::from_iter(alarms) })));
    let mapping = json!({"UUID": "1", "State": "Enabled", "EventSourceArn": QUEUE, "BatchSize": 10,
        "FunctionArn": "arn:aws:lambda:eu-west-1:111122223333:function:ship", "FunctionResponseTypes": ["ReportBatchItemFailures"]});
    let redrive = json!({"deadLetterTargetArn": format!("{QUEUE}-dead"), "maxReceiveCount": 50});
    let queue = json!({"QueueUrl": format!("{}/111122223333/parcels", aws.uri()), "Attributes":
        {"VisibilityTimeout": "600", "MessageRetentionPeriod": "1209600", "RedrivePolicy": redrive.to_string()}});
    for (path, answer) in [
        ("DescribeAlarms", alarms),
        (
            "event-source-mappings",
            good(&json!({ "EventSourceMappings": [mapping] })),
        ),
        (
            "/functions/",
            good(&json!({ "FunctionName": "ship", "Timeout": 10 })),
        ),
        ("^/$", good(&queue)),
    ] {
        Mock::given(path_regex(path))
            .respond_with(answer)
            .mount(&aws)
            .await;
    }
    aws
}

/// Replaces the first answers to the matching requests.
async fn answer(
    aws: &MockServer,
    request: impl Match + 'static,
    times: u64,
    answer: ResponseTemplate,
) {
    let mock = Mock::given(request).respond_with(answer).with_priority(1);
    mock.up_to_n_times(times).mount(aws).await;
}

async fn requests(aws: &MockServer, path: &str) -> usize {
    let all = aws.received_requests().await.unwrap();
    all.iter().filter(|it| it.url.path().contains(path)).count()
}

#[track_caller]
fn assert_not_checked(report: &Value, parts: &[&str]) {
    let mut lines = report["not_checked"].as_array().unwrap().iter();
    let has_all = |line: &Value| {
        parts
            .iter()
            .all(|part| line.as_str().unwrap().contains(part))
    };
    assert!(lines.any(has_all), "{report}");
}

#[tokio::test]
async fn hidden_variables_are_not_checked() {
    let aws = account(&[]).await;
    let hidden = json!({"FunctionName": "ship", "Timeout": 10, "Environment": {"Error": {"ErrorCode": "KMSAccessDeniedException"}}});
    answer(&aws, path_regex("configuration$"), 2, good(&hidden)).await;
    assert_not_checked(
        &with_aws(&aws, None, DOCTOR).json(),
        &["variables of ship", "kms:Decrypt"],
    );
    let text = with_aws(&aws, None, "doctor ship").good();
    assert!(text.contains("1 item could not be checked."), "{text}");
}

#[tokio::test]
async fn throttled_requests_are_retried() {
    let aws = account(&[]).await;
    answer(
        &aws,
        path_regex("configuration$"),
        3,
        error(429, "TooManyRequestsException"),
    )
    .await;
    answer(&aws, path_regex("^/$"), 3, error(400, "RequestThrottled")).await;
    let report = with_aws(&aws, None, DOCTOR).json();
    assert_eq!(report["not_checked"], json!([]), "{report}");
}

#[tokio::test]
async fn the_report_is_printed_even_if_a_request_fails() {
    for (path, line, expected) in [
        (
            "concurrency$",
            DOCTOR,
            "lambda:GetFunctionConcurrency failed",
        ),
        (
            "invocations$",
            "doctor ship --json --function operate",
            "the database: ",
        ),
    ] {
        let aws = account(&["gone"]).await;
        answer(
            &aws,
            path_regex("/gone/"),
            1,
            error(404, "ResourceNotFoundException"),
        )
        .await;
        answer(
            &aws,
            path_regex(path),
            1,
            error(400, "InvalidParameterValueException"),
        )
        .await;
        let report: Value =
            serde_json::from_str(&with_aws(&aws, None, line).failed_text(3)).unwrap();
        assert_not_checked(&report, &[expected]);
        assert!(
            report["findings"].to_string().contains("alarm-never-rings"),
            "{report}"
        );
    }
}

#[tokio::test]
async fn a_dead_letter_queue_that_is_not_found_may_be_deleted_or_forbidden() {
    for code in [
        "com.amazonaws.sqs#QueueDoesNotExist",
        "AWS.SimpleQueueService.NonExistentQueue",
    ] {
        let aws = account(&[]).await;
        answer(
            &aws,
            body_string_contains("parcels-dead"),
            1,
            error(400, code),
        )
        .await;
        let report: Value =
            serde_json::from_str(&with_aws(&aws, None, DOCTOR).failed_text(3)).unwrap();
        assert_not_checked(
            &report,
            &[
                "dead-letter queue parcels-dead",
                "deleted",
                "sqs:GetQueueUrl",
            ],
        );
    }
}

#[tokio::test]
async fn watched_functions_are_requested_once_and_only_until_a_request_fails() {
    let aws = account(&["ship", "gone", "gone", "team-a", "team-b"]).await;
    answer(
        &aws,
        path_regex("/gone/"),
        2,
        error(404, "ResourceNotFoundException"),
    )
    .await;
    answer(
        &aws,
        path_regex("/team-a/"),
        1,
        error(400, "InvalidParameterValueException"),
    )
    .await;
    // The alarms of the deleted function are only notes, so the exit code is 0.
    let report = with_aws(&aws, None, DOCTOR).json();
    assert_eq!(report["findings"][0]["code"], "alarm-never-rings");
    assert_not_checked(&report, &["team-a, team-b"]);
    assert!(
        !report["findings"]
            .to_string()
            .contains("function_name=team"),
        "{report}"
    );
    assert_eq!(
        (
            requests(&aws, "/gone/").await,
            requests(&aws, "/team-b/").await
        ),
        (1, 0)
    );
}

#[tokio::test]
async fn the_suggested_command_preserves_an_alarms_name_and_actions() {
    let name = "Ann's $HOME queue";
    let action = "arn:aws:lambda:eu-west-1:111122223333:function:notify:$LATEST";
    let alarm = json!({
        "AlarmName": name,
        "AlarmActions": [action],
        "Namespace": "AWS/SQS",
        "MetricName": "NumberOfMessagesSent",
        "Dimensions": [{"Name": "QueueName", "Value": "parcels-dead"}],
    });
    let alarms = ResponseTemplate::new(200)
        .insert_header("smithy-protocol", "rpc-v2-cbor")
        .set_body_bytes(cbor(&json!({ "MetricAlarms": [alarm] })));
    let aws = account(&[]).await;
    answer(&aws, path_regex("DescribeAlarms"), 1, alarms).await;

    let report = with_aws(&aws, None, DOCTOR).json_whatever_the_code();
    let mut findings = report["findings"].as_array().unwrap().iter();
    let finding = findings.find(|finding| finding["code"] == "alarm-never-rings");
    let fix = finding.unwrap()["fix"].as_str().unwrap();

    // Print the arguments as the shell parses them, instead of running the AWS CLI.
    let script = format!("printf '[%s]' {fix}");
    let output = Command::new("sh").args(["-c", &script]).output().unwrap();
    let words = String::from_utf8_lossy(&output.stdout);
    for expected in [
        format!("[--alarm-name][{name}]"),
        format!("[--alarm-actions][{action}]"),
    ] {
        assert!(words.contains(&expected), "{fix}");
    }
}

#[tokio::test]
async fn a_denied_list_of_mappings_is_not_taken_for_an_empty_one() {
    let aws = account(&[]).await;
    answer(
        &aws,
        path_regex("event-source-mappings"),
        1,
        error(403, "AccessDeniedException"),
    )
    .await;
    let report = with_aws(&aws, None, DOCTOR).json();
    assert_not_checked(&report, &["allow lambda:ListEventSourceMappings"]);
    assert!(
        !report.to_string().contains("no event source mapping"),
        "{report}"
    );
}

#[tokio::test]
async fn a_mapping_that_is_being_deleted_is_not_taken_for_an_enabled_one() {
    let aws = account(&[]).await;
    let mapping = json!({"State": "Deleting", "EventSourceArn": QUEUE});
    answer(
        &aws,
        path_regex("event-source-mappings"),
        1,
        good(&json!({ "EventSourceMappings": [mapping] })),
    )
    .await;
    let report = with_aws(&aws, None, DOCTOR).json_whatever_the_code();
    assert_not_checked(&report, &["whether ship reads parcels", "Deleting"]);
}

#[tokio::test]
async fn verify_does_not_take_hidden_variables_for_missing_ones() {
    let aws = account(&[]).await;
    let hidden = json!({"FunctionName": "ship", "Timeout": 10, "Environment": {"Error": {"ErrorCode": "KMSAccessDeniedException"}}});
    answer(&aws, path_regex("configuration$"), 9, good(&hidden)).await;
    let report = with_aws(&aws, None, "verify ship --yes --json").json_whatever_the_code();
    let mut checks = report["checks"].as_array().unwrap().iter();
    let function = checks.find(|line| line["check"] == "function").unwrap();
    assert_eq!(function["status"], "not_checked", "{report}");
    assert!(function["seen"].as_str().unwrap().contains("kms:Decrypt"));
    assert_eq!(requests(&aws, "invocations").await, 0);
}

#[tokio::test]
async fn verify_names_a_denied_invoke_and_counts_each_check_once() {
    let aws = account(&["gone"]).await;
    let variables = json!({"LAMBDA_INBOX_PROBES": "on", "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES": "on", "LAMBDA_INBOX_MISMATCH_POLICY": "skip"});
    let function =
        json!({"FunctionName": "ship", "Timeout": 10, "Environment": {"Variables": variables}});
    answer(
        &aws,
        path_regex("/gone/"),
        1,
        error(404, "ResourceNotFoundException"),
    )
    .await;
    answer(&aws, path_regex("configuration$"), 9, good(&function)).await;
    answer(
        &aws,
        path_regex("invocations$"),
        1,
        error(403, "AccessDeniedException"),
    )
    .await;
    let text = with_aws(&aws, None, "verify ship --yes").failed_text(3);
    for part in [
        "lambda:InvokeFunction was denied",
        "Skipped because the function check failed or did not run",
        "(alarm-never-rings)",
        "(mismatches-skipped)",
        "1 passed, 0 failed, 15 not checked.",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[tokio::test]
async fn sarif_does_not_call_a_run_successful_if_a_request_has_failed() {
    let aws = account(&[]).await;
    let failure = error(400, "InvalidParameterValueException");
    answer(&aws, path_regex("concurrency$"), 1, failure).await;
    for (code, is_successful) in [(3, false), (0, true)] {
        let output = with_aws(&aws, None, "doctor ship --format sarif").failed_text(code);
        let sarif: Value = serde_json::from_str(&output).unwrap();
        let invocation = &sarif["runs"][0]["invocations"][0];
        assert_eq!(invocation["executionSuccessful"], is_successful);
    }
}
