//! Sources other than SQS in an account: how long keys must be kept for them, and their mappings.

use crate::support::{World, with_aws};
use serde_json::{Value, json};
use wiremock::matchers::{header, path_regex};
use wiremock::{Mock, MockServer, ResponseTemplate};

const CLICKS: &str = "arn:aws:kinesis:eu-north-1:111122223333:stream/clicks";
const CARTS: &str =
    "arn:aws:dynamodb:eu-west-1:111122223333:table/carts/stream/2026-01-01T00:00:00.000";

async fn kinesis(status: u16, answer: Value) -> MockServer {
    let aws = MockServer::start().await;
    let asked = header("x-amz-target", "Kinesis_20131202.DescribeStreamSummary");
    let answer = ResponseTemplate::new(status).set_body_json(answer);
    Mock::given(asked).respond_with(answer).mount(&aws).await;
    aws
}

async fn keeping_for_a_year() -> MockServer {
    kinesis(
        200,
        json!({"StreamDescriptionSummary": {"RetentionPeriodHours": 8760}}),
    )
    .await
}

async fn with_an_old_key() -> World {
    let mut world = World::migrated().await;
    world.key("count", "kinesis:clicks", "shardId-0:1").await;
    let age = "UPDATE lambda_inbox.inbox SET processed_at = now() - interval '400 days'";
    world.sql(age).await;
    world
}

#[tokio::test]
async fn the_prune_asks_kinesis_and_refuses_a_retention_that_is_shorter() {
    let (mut world, aws) = (with_an_old_key().await, keeping_for_a_year().await);
    let prune = |days| {
        format!(
            "prune --consumer * --yes --retention {days}d --stream {CLICKS}/consumer/fast:1766570400"
        )
    };
    let said = with_aws(&aws, Some(&world), &prune(364)).failed(3);
    assert!(
        said.contains("365d (stream clicks)") && said.contains("LAMBDA_INBOX_RETENTION=365d"),
        "{said}"
    );
    assert_eq!(world.keys().await, 1);
    with_aws(&aws, Some(&world), &prune(365)).good();
    assert_eq!(world.keys().await, 0);
    let request = &aws.received_requests().await.unwrap()[0];
    assert_eq!(request.body_json::<Value>().unwrap()["StreamARN"], CLICKS);
    let signature = request.headers["authorization"].to_str().unwrap();
    assert!(
        signature.contains("/eu-north-1/kinesis/aws4_request"),
        "{signature}"
    );
}

#[tokio::test]
async fn nothing_is_pruned_if_kinesis_does_not_tell() {
    let mut world = with_an_old_key().await;
    for (status, answer) in [
        (400, json!({"__type": "AccessDeniedException"})),
        (200, json!({})),
    ] {
        let aws = kinesis(status, answer).await;
        let prune = format!("prune --consumer * --yes --retention 30d --stream {CLICKS}");
        let said = with_aws(&aws, Some(&world), &prune).failed(3);
        assert!(said.contains("kinesis:DescribeStreamSummary"), "{said}");
    }
    assert_eq!(world.keys().await, 1);
}

#[tokio::test]
async fn dynamodb_and_a_declared_retention_need_no_call() {
    let world = World::migrated().await;
    let (streams, declared) = ("LAMBDA_INBOX_STREAMS", "LAMBDA_INBOX_SOURCE_RETENTION");
    let own = format!("carts={CARTS}");
    for (line, variable, refusal) in [
        ("1d", (streams, CARTS), None),
        ("23h", (streams, CARTS), Some("RETENTION=1d")),
        ("7d", (declared, "7d"), None),
        ("28d", (declared, "90d"), Some("RETENTION=90d")),
        (
            "28d",
            (declared, "sales=90d"),
            Some("PER_CONSUMER=sales=90d"),
        ),
        // Other consumers may read SQS.
        ("1d", (streams, &own), Some("RETENTION=14d")),
        // An option adds to what the environment says.
        (
            "7d --source-retention 1d",
            (declared, "90d"),
            Some("RETENTION=90d"),
        ),
        (
            "7d --source-retention 8d",
            (streams, CARTS),
            Some("RETENTION=8d"),
        ),
        (
            "7d --stream clicks",
            (streams, ""),
            Some("ARNs of Kinesis or DynamoDB"),
        ),
    ] {
        let line = format!("prune --consumer * --dry-run --retention {line}");
        let ended = world.run_with(&Vec::from_iter(line.split(' ')), &[variable]);
        match refusal {
            None => drop(ended.good()),
            Some(part) => assert!(ended.failed(3).contains(part), "{line} {variable:?}"),
        }
    }
}

/// The functions `count` and `prune`. Lambda lists `mappings` for the first, and `of_sources` for any source.
async fn account(mappings: Value, of_sources: Value) -> MockServer {
    let aws = keeping_for_a_year().await;
    let function = |name: &str, variable: &str| json!({"FunctionName": name, "Environment": {"Variables": {variable: "14d"}}});
    let good = |answer: Value| ResponseTemplate::new(200).set_body_json(answer);
    let of_count = Mock::given(wiremock::matchers::query_param("FunctionName", "count"));
    of_count.respond_with(good(mappings)).mount(&aws).await;
    // An empty map in CBOR.
    let no_alarms = ResponseTemplate::new(200).set_body_bytes([0xa0]);
    for (path, answer) in [
        (
            "count/configuration",
            good(function("count", "LAMBDA_INBOX_SCHEMA")),
        ),
        (
            "prune/configuration",
            good(function("prune", "LAMBDA_INBOX_RETENTION")),
        ),
        ("event-source-mappings", good(of_sources)),
        ("^/20", good(json!({}))),
        (
            "DescribeAlarms",
            no_alarms.insert_header("smithy-protocol", "rpc-v2-cbor"),
        ),
    ] {
        Mock::given(path_regex(path))
            .respond_with(answer)
            .mount(&aws)
            .await;
    }
    aws
}

#[tokio::test]
async fn the_doctor_reads_the_mappings_of_an_account() {
    let mappings = json!({"EventSourceMappings": [
        {"UUID": "u-1", "EventSourceArn": CLICKS, "StartingPosition": "LATEST", "MaximumRetryAttempts": -1,
         "MaximumRecordAgeInSeconds": -1, "DestinationConfig": {"OnFailure": {}}, "TumblingWindowInSeconds": 0},
        {"UUID": "u-2", "EventSourceArn": CARTS, "StartingPosition": "TRIM_HORIZON", "MaximumRetryAttempts": 999,
         "DestinationConfig": {"OnFailure": {"Destination": "arn:aws:s3:::kept"}}},
        {"UUID": "u-3", "SelfManagedEventSource": {"Endpoints": {}}, "Topics": ["sales"], "MaximumRetryAttempts": 999,
         "ProvisionedPollerConfig": {"MinimumPollers": 1}, "BisectBatchOnFunctionError": true},
        {"UUID": "u-4", "EventSourceArn": "arn:aws:mq:eu-west-1:111122223333:broker:shop:b-1", "Queues": ["jobs"],
         "State": "Disabled"},
    ]});
    let aws = account(mappings, json!({})).await;
    let report = with_aws(&aws, None, "doctor count prune --json").json_whatever_the_code();
    let findings = report["findings"].as_array().unwrap();
    let line = |it: &Value| format!("{} {}", it["subject"], it["code"]).replace('"', "");
    let expected = [
        "carts -> count good-records-discarded",
        "sales -> count no-failure-destination",
        "jobs -> count mapping-disabled",
        "prune keys-pruned-too-early",
        "clicks -> count starts-at-latest",
        "clicks -> count no-retry-limit",
    ];
    assert_eq!(Vec::from_iter(findings.iter().map(line)), expected);
    let fix = findings[0]["fix"].as_str().unwrap();
    assert!(
        fix.ends_with("--uuid u-2 --bisect-batch-on-function-error"),
        "{fix}"
    );
    assert!(
        !report["not_checked"].to_string().contains("no queue"),
        "{report}"
    );
}

#[tokio::test]
async fn the_doctor_repeats_what_lambda_reports_of_a_mapping() {
    let (login, call) = (
        "PROBLEM: SASL authentication failed.",
        "PROBLEM: Function call failed",
    );
    for (state, result, reason, parts) in [
        ("Enabled", "No records processed", "USER_INITIATED", vec![]),
        ("Disabled", "OK", "User action", vec![]),
        ("Enabled", login, "USER_INITIATED", vec![login, "secret"]),
        ("Enabled", call, "USER_INITIATED", vec![call, "parked list"]),
        (
            "Disabled",
            "OK",
            "Lambda initiated",
            vec!["Lambda initiated"],
        ),
    ] {
        let mappings = json!({"EventSourceMappings": [{
            "SelfManagedEventSource": {}, "State": state, "LastProcessingResult": result, "StateTransitionReason": reason,
        }]});
        let aws = account(mappings, json!({})).await;
        let report = with_aws(&aws, None, "doctor count --json")
            .json_whatever_the_code()
            .to_string();
        assert_eq!(
            report.contains("mapping-has-problem"),
            !parts.is_empty(),
            "{report}"
        );
        assert!(parts.iter().all(|it| report.contains(it)), "{report}");
    }
}

#[tokio::test]
async fn the_doctor_finds_readers_that_nobody_named_and_says_what_it_cannot_see() {
    let broker = "arn:aws:mq:eu-west-1:111122223333:broker:shop:b-1";
    let mut all = vec![
        json!({"UUID": "1", "EventSourceArn": CARTS, "KMSKeyArn": "arn:aws:kms:eu-west-1:111122223333:key/a"}),
        json!({"UUID": "2", "EventSourceArn": broker, "Queues": ["jobs"]}),
        json!({"UUID": "3", "SelfManagedEventSource": {}, "SelfManagedKafkaEventSourceConfig": {"ConsumptionMode": "Queue"}}),
        json!({"UUID": "4", "EventSourceArn": "arn:aws:rds:eu-west-1:111122223333:cluster:papers"}),
        json!({"UUID": "5", "EventSourceArn": CLICKS}),
    ];
    let own = json!({"EventSourceMappings": all});
    all.extend([
        json!({"UUID": "6", "FunctionArn": "index", "EventSourceArn": CARTS}),
        json!({"UUID": "7", "FunctionArn": "audit", "EventSourceArn": CARTS}),
        json!({"UUID": "8", "FunctionArn": "print", "EventSourceArn": broker, "Queues": ["jobs"]}),
        json!({"UUID": "9", "FunctionArn": "mail", "EventSourceArn": broker, "Queues": ["letters"]}),
    ]);
    let aws = account(own, json!({"EventSourceMappings": all})).await;
    let said = with_aws(&aws, Some(&World::migrated().await), "doctor count").failed_text(1);
    for part in [
        "stream: count, index, audit.",
        "is read by count and print.",
        "queue-mode-gives-up",
        "encrypted filters",
        "cluster:papers: the doctor knows only",
        "whether a table of DynamoDB feeds clicks",
        "how many connections count opens for carts",
    ] {
        assert!(said.contains(part), "no {part:?} in {said}");
    }
}
