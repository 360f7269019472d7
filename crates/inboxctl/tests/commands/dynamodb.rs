//! The commands with `LAMBDA_INBOX_DYNAMODB_TABLE`.

use crate::redrive::{entries, sqs};
use crate::support::{Ended, World, with_aws, with_variables};
use lambda_inbox_testkit::dynamodb::TestDynamoDb;
use serde_json::json;
use wiremock::matchers::{any, header, path_regex};
use wiremock::{Mock, MockServer, ResponseTemplate};

const TABLE: &str = "LAMBDA_INBOX_DYNAMODB_TABLE";
const UUID: &str = "7f0c1d2e-aaaa-4bbb-8ccc-0123456789ab";

fn run(aws: &str, line: &str) -> Ended {
    let variables = [
        ("AWS_ENDPOINT_URL", aws),
        ("AWS_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        (TABLE, "keys"),
    ];
    with_variables(&Vec::from_iter(line.split(' ')), &variables)
}

/// This is one test, because the emulator takes seconds to start.
#[tokio::test]
async fn the_doctor_checks_the_table_and_a_key_is_explained_until_it_is_forgotten() {
    let dynamodb = TestDynamoDb::start().await.unwrap();
    // Its first answer can take longer than a command waits.
    dynamodb.create_table("stock").await.unwrap();
    let run = |line: &str| run(dynamodb.url(), line);
    assert_eq!(run("doctor --json").findings(), ["dynamodb-table-missing"]);
    assert!(
        run("explain --consumer shop a")
            .failed(3)
            .contains("there is no table keys")
    );
    dynamodb.create_table("keys").await.unwrap();
    assert_eq!(run("doctor --json").findings(), ["dynamodb-ttl-off"]);
    let ttl = json!({"TableName": "keys", "TimeToLiveSpecification": {"Enabled": true, "AttributeName": "expires_at"}});
    dynamodb.call("UpdateTimeToLive", &ttl).await.unwrap();
    assert!(run("doctor").good().contains("the table keys"));

    for key in [
        &format!("sqs|{UUID}"),
        "a%7Cb|order|7",
        "sqs|twin",
        "outbox|twin",
    ] {
        let item = json!({
            "id": {"S": format!("lambda-inbox|shop|{key}")},
            "delivery": {"S": "m-1"},
            "processed_at": {"S": "2026-01-02T03:04:05Z"},
            "run": {"S": "r"},
        });
        dynamodb
            .call("PutItem", &json!({"TableName": "keys", "Item": item}))
            .await
            .unwrap();
    }
    assert!(run("explain twin").failed(3).contains("add --consumer"));
    assert!(
        run("explain --consumer mail twin")
            .good()
            .contains("no key")
    );
    assert!(
        run("forget --yes --consumer shop twin")
            .failed(3)
            .contains("--source outbox")
    );
    for key in [&UUID.to_uppercase(), "--source a|b order|7"] {
        let with = |command: &str| run(&format!("{command} --consumer shop {key}"));
        with("forget --dry-run").good();
        assert!(with("forget").failed(3).contains("--yes"));
        let told = with("explain").good();
        assert!(
            told.contains("2026-01-02 03:04:05Z  shop processed it: MessageId m-1"),
            "{told}"
        );
        assert_eq!(with("forget --yes --json").json()["deleted"], 1);
        let told = with("explain").good();
        assert!(
            told.contains("no key") && told.contains("--source"),
            "{told}"
        );
    }
    for (fault, code, text) in [
        (
            "error:AccessDeniedException",
            3,
            "allow dynamodb:DeleteItem",
        ),
        (
            "error:ConditionalCheckFailedException",
            3,
            "Nothing was deleted",
        ),
        ("lose", 0, ""),
    ] {
        dynamodb
            .plan("keys", &json!({"script": {"DeleteItem": [fault]}}))
            .await
            .unwrap();
        let said = run("forget --yes --consumer shop --source sqs twin").failed(code);
        assert!(said.contains(text), "{said}");
    }
    let left = run("explain --json --consumer shop twin").json();
    assert_eq!(left["keys"][0]["source"], "outbox");
}

#[tokio::test]
async fn the_doctor_follows_a_deployed_function_to_its_table() {
    let aws = MockServer::start().await;
    let answer = |status, body| ResponseTemplate::new(status).set_body_json(body);
    let function = json!({"FunctionName": "shop", "Environment": {"Variables": {TABLE: "keys"}}});
    Mock::given(path_regex("^/20"))
        .respond_with(answer(200, function))
        .mount(&aws)
        .await;
    let table = json!({"Table": {
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}],
        "Replicas": [{"RegionName": "us-east-2"}],
    }});
    let denied = json!({"__type": "AccessDeniedException"});
    for (action, answer) in [
        ("Table", answer(200, table)),
        ("TimeToLive", answer(400, denied)),
    ] {
        let asked = header(
            "x-amz-target",
            format!("DynamoDB_20120810.Describe{action}"),
        );
        Mock::given(asked).respond_with(answer).mount(&aws).await;
    }
    // CloudWatch answers in CBOR, where this is an empty map.
    let no_alarms = ResponseTemplate::new(200).set_body_bytes([0xa0]);
    Mock::given(any())
        .respond_with(no_alarms.insert_header("smithy-protocol", "rpc-v2-cbor"))
        .mount(&aws)
        .await;
    let ended = with_aws(&aws, None, "doctor shop --json");
    let said = format!("{}{}", ended.output, ended.log);
    assert!(
        said.contains("allow dynamodb:DescribeTimeToLive") && !said.contains("database"),
        "{said}"
    );
    assert_eq!(
        ended.findings(),
        ["dynamodb-key-schema", "dynamodb-table-global"]
    );
}

#[tokio::test]
async fn the_other_commands_say_that_they_do_not_read_it() {
    for line in [
        "ui --no-open --port 0",
        "status",
        "failures",
        "prune",
        "migrate",
        "relay",
        "outbox",
        "parked list",
        "calls",
    ] {
        let said = run("http://127.0.0.1:9", line).failed(3);
        assert!(said.contains("does not read DynamoDB"), "{said}");
    }
    let world = World::migrated().await;
    let said = world.run_with(&["status"], &[(TABLE, "keys")]).failed(0);
    assert!(said.contains("about Postgres only"), "{said}");
    assert!(
        world
            .run(&["explain", "--source", "a", "b"])
            .failed(3)
            .contains(TABLE)
    );
}

#[tokio::test]
async fn letters_go_back_under_their_first_id() {
    let sqs = sqs("1", "0").await;
    let line = format!(
        "redrive --from {0}/1/dead --to {0}/1/shop --consumer shop --yes --json",
        sqs.uri()
    );
    assert_eq!(run(&sqs.uri(), &line).json()["sent"], 1);
    let copy = &entries(&sqs, "SendMessageBatch").await[0];
    let stamp = &copy["MessageAttributes"]["inbox-redrive"]["StringValue"];
    assert_eq!(stamp, "v1;m-1;1797000000000");
}

#[tokio::test]
async fn a_dead_letter_does_not_replace_the_key_that_was_asked_for() {
    let aws = sqs("1", "0").await;
    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:us-east-1:111122223333:dead", "maxReceiveCount": 5});
    let attributes = json!({"Attributes": {"RedrivePolicy": policy.to_string()}});
    for (action, body) in [
        ("AmazonSQS.GetQueueAttributes", attributes),
        (
            "AmazonSQS.GetQueueUrl",
            json!({"QueueUrl": format!("{}/1/dead", aws.uri())}),
        ),
        ("DynamoDB_20120810.GetItem", json!({})),
    ] {
        let answer = ResponseTemplate::new(200).set_body_json(body);
        let mock = Mock::given(header("x-amz-target", action)).respond_with(answer);
        mock.with_priority(1).mount(&aws).await;
    }
    let line = format!(
        "explain --consumer shop --source /id tea --queue {}/1/shop",
        aws.uri()
    );
    let told = run(&aws.uri(), &line).good();
    assert!(
        told.contains("has no key tea") && told.contains("m-1"),
        "{told}"
    );
}
