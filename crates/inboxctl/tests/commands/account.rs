//! The doctor in an account that throttles, denies or hides what it asks for. No emulator gives these answers.

use crate::support::with_aws;
use serde_json::{Value, json};
use std::process::Command;
use wiremock::matchers::{body_string_contains, path_regex};
use wiremock::{Match, Mock, MockServer, Request, ResponseTemplate};

const QUEUE: &str = "arn:aws:sqs:eu-west-1:111122223333:parcels";
const DOCTOR: &str = "doctor ship --json";

fn good(body: &Value) -> ResponseTemplate {
    ResponseTemplate::new(200).set_body_json(body)
}

fn error(status: u16, code: &str) -> ResponseTemplate {
    ResponseTemplate::new(status).set_body_json(json!({ "__type": code, "message": "no" }))
}

/// Encodes 16-bit numbers, and strings, arrays and objects of fewer than 256 items.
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
    if let Some(number) = value.as_u64() {
        return [&[0x19][..], &u16::try_from(number).unwrap().to_be_bytes()].concat();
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
async fn a_deployed_alarm_must_cover_the_backoff_on_a_fifo_queue() {
    let variables = json!({"LAMBDA_INBOX_RETRY_PAUSE_MAX_S": "3600"});
    let function =
        json!({"FunctionName": "ship", "Timeout": 10, "Environment": {"Variables": variables}});
    let mappings = json!({"EventSourceMappings": [{"UUID": "1", "State": "Enabled", "EventSourceArn": format!("{QUEUE}.fifo"),
        "FunctionArn": "arn:aws:lambda:eu-west-1:111122223333:function:ship"}]});
    for (periods, is_reported) in [(4, true), (40, false)] {
        let alarm = json!({"AlarmName": "failures", "Namespace": "lambda-inbox", "MetricName": "lambda_inbox.inbox.failed",
            "Dimensions": [{"Name": "function_name", "Value": "ship"}], "Period": 300, "EvaluationPeriods": periods, "DatapointsToAlarm": 3});
        let alarms = ResponseTemplate::new(200)
            .insert_header("smithy-protocol", "rpc-v2-cbor")
            .set_body_bytes(cbor(&json!({ "MetricAlarms": [alarm] })));
        let aws = account(&[]).await;
        answer(&aws, path_regex("DescribeAlarms"), 9, alarms).await;
        answer(&aws, path_regex("configuration$"), 9, good(&function)).await;
        answer(&aws, path_regex("source-mappings"), 9, good(&mappings)).await;
        // The mapping lacks ReportBatchItemFailures, which is an error.
        let report = with_aws(&aws, None, DOCTOR).failed_text(1);
        let has_fix = report.contains("set EvaluationPeriods to 40 and DatapointsToAlarm to 3");
        assert_eq!(has_fix, is_reported, "{report}");
    }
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
        "1 passed, 0 failed, 16 not checked.",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

/// Responds like an inbox that does not know how to simulate an outage, as in release 0.2.
fn inbox_response(event: &Value) -> ResponseTemplate {
    let records = event["Records"].as_array().unwrap();
    let is_probe = event["lambdaInbox"] == "probe";
    let failures = records.iter().filter(|_| !is_probe);
    let failures = failures.map(|record| json!({ "itemIdentifier": record["messageId"] }));
    let outcome = if is_probe { "ignored" } else { "not_started" };
    let answer = json!({"consumer": "ship", "engine": "postgres", "records": records.len(), "outcome": outcome});
    good(&json!({ "batchItemFailures": Vec::from_iter(failures), "lambdaInbox": answer }))
}

/// Runs `verify` on a function that answers a simulated outage with `in_outage`. Returns each
/// check's line by its name, and the number of simulated outages.
async fn verify_with(
    declared: &str,
    options: &str,
    in_outage: fn(&Value) -> ResponseTemplate,
) -> (Value, usize) {
    let aws = account(&[]).await;
    let variables =
        json!({"LAMBDA_INBOX_PROBES": "on", "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES": declared});
    let function =
        json!({"FunctionName": "ship", "Timeout": 10, "Environment": {"Variables": variables}});
    answer(&aws, path_regex("configuration$"), 99, good(&function)).await;
    let respond = move |request: &Request| {
        let event: Value = request.body_json().unwrap();
        match event["simulate"] == "outage" {
            true => in_outage(&event),
            false => inbox_response(&event),
        }
    };
    let invocations = Mock::given(path_regex("invocations$")).respond_with(respond);
    invocations.with_priority(1).mount(&aws).await;

    let command = format!("verify ship --yes --json --wait 0s{options}");
    let report = with_aws(&aws, None, &command).json_whatever_the_code();
    let checks = report["checks"].as_array().unwrap().iter();
    let checks = checks.map(|line| (line["check"].as_str().unwrap(), line.clone()));
    let requests = aws.received_requests().await.unwrap();
    let is_outage =
        |request: &&Request| String::from_utf8_lossy(&request.body).contains("simulate");
    (checks.collect(), requests.iter().filter(is_outage).count())
}

#[tokio::test]
async fn verify_fails_only_if_lambda_would_delete_a_message_in_an_outage() {
    type Wrapper = fn(&Value) -> ResponseTemplate;
    let rethrows: Wrapper = |_| {
        good(&json!({ "errorMessage": "no database" }))
            .insert_header("X-Amz-Function-Error", "Unhandled")
    };
    let reports: Wrapper = |event| {
        let id = &event["Records"][0]["messageId"];
        good(&json!({ "batchItemFailures": [{ "itemIdentifier": id }] }))
    };
    let cases: [(Wrapper, &str, &str); 6] = [
        (rethrows, "passed", "reached Lambda"),
        (reports, "passed", "reported the message as failed"),
        (|_| good(&Value::Null), "failed", "swallowed"),
        (
            |_| good(&json!({ "batchItemFailures": [] })),
            "failed",
            "swallowed",
        ),
        (inbox_response, "not_checked", "needs lambda-inbox 0.3"),
        (
            |_| error(403, "AccessDeniedException"),
            "not_checked",
            "denied",
        ),
    ];
    for (wrapper, status, text) in cases {
        let (checks, outages) = verify_with("on", " --alarm", wrapper).await;
        let line = &checks["outage"];
        assert_eq!(
            (line["status"].as_str(), outages),
            (Some(status), 1),
            "{checks}"
        );
        assert!(line["seen"].as_str().unwrap().contains(text), "{line}");
    }
}

#[tokio::test]
async fn verify_simulates_no_outage_without_the_alarm_option() {
    let (checks, outages) = verify_with("on", "", inbox_response).await;
    assert_eq!(outages, 0);
    let seen = checks["outage"]["seen"].as_str().unwrap();
    assert!(seen.contains("Add --alarm"), "{checks}");
}

#[tokio::test]
async fn verify_queues_no_probe_for_a_function_that_would_exit_on_it() {
    let (checks, _) = verify_with("off", "", inbox_response).await;
    assert_eq!(checks["commit"]["status"], "passed", "{checks}");
    let seen = checks["queue"]["seen"].as_str().unwrap();
    assert!(seen.contains("would exit"), "{checks}");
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
