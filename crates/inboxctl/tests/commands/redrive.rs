//! The redrive and an SQS whose counts lag or that refuses single entries, which no emulator does.

use crate::support::{World, with_aws, with_variables};
use serde_json::{Value, json};
use wiremock::matchers::header;
use wiremock::{Mock, MockServer, ResponseTemplate};

pub(crate) fn mock(action: &str, answer: Value) -> Mock {
    let answer = ResponseTemplate::new(200).set_body_json(answer);
    Mock::given(header("x-amz-target", format!("AmazonSQS.{action}"))).respond_with(answer)
}

/// Gives out one letter, and always reports the same counts.
pub(crate) async fn sqs(visible: &str, hidden: &str) -> MockServer {
    let sqs = MockServer::start().await;
    let trace = "Root=1-6b1c2d3e-00112233445566778899aabb;Lineage=1:5c0ffee5:16;Sampled=1";
    let letter = json!({
        "MessageId": "m-1", "ReceiptHandle": "receipt-1", "Body": "tea",
        "Attributes": { "SentTimestamp": "1797000000000", "MessageGroupId": "g", "AWSTraceHeader": trace },
    });
    let counts = json!({ "ApproximateNumberOfMessages": visible, "ApproximateNumberOfMessagesNotVisible": hidden });
    let done = json!({ "Successful": [{ "Id": "0" }] });
    for mock in [
        mock("GetQueueAttributes", json!({ "Attributes": counts })),
        mock("ReceiveMessage", json!({ "Messages": [letter] })).up_to_n_times(1),
        mock("ReceiveMessage", json!({})),
        mock("SendMessageBatch", done.clone()),
        mock("DeleteMessageBatch", done.clone()),
        mock("ChangeMessageVisibilityBatch", done),
    ] {
        mock.mount(&sqs).await;
    }
    sqs
}

pub(crate) fn redrive(sqs: &MockServer, world: &World, queue: &str, flag: &str) -> Value {
    let queues = format!("--from {0}/1/dead-{queue} --to {0}/1/{queue}", sqs.uri());
    let line = format!("redrive {queues} --consumer shop --key message-id --json {flag}");
    let ended = with_aws(sqs, Some(world), &line);
    let report: Value = serde_json::from_str(&ended.output).expect(&ended.log);
    let is_complete = report["finished"] == true && report["error"].is_null();
    ended.failed(if is_complete || flag == "--dry-run" {
        0
    } else {
        3
    });
    report
}

#[tokio::test]
async fn hidden_letters_are_unseen_and_deleted_ones_that_sqs_still_counts_are_not() {
    let world = World::migrated().await;
    for (queue, flag, visible, hidden, unseen, finished) in [
        ("orders.fifo", "--yes", "1", "0", 0, true),
        ("orders", "--yes", "1", "0", 0, true),
        ("orders", "--yes", "1", "4", 4, false),
        ("orders.fifo", "--yes", "1", "4", 4, false),
        // These wait behind the letter that stays.
        ("orders.fifo", "--dry-run", "5", "0", 4, true),
        // But not if somebody hides letters.
        ("orders.fifo", "--dry-run", "1", "4", 4, false),
    ] {
        let answer = redrive(&sqs(visible, hidden).await, &world, queue, flag);
        let said = json!([answer["sent"], answer["unseen"], answer["finished"]]);
        assert_eq!(said, json!([1, unseen, finished]), "{queue} {answer}");
    }
}

#[tokio::test]
async fn without_aws_region_the_region_is_from_the_url_or_the_default() {
    let world = World::migrated().await;
    for (host, region) in [
        ("sqs.ap-south-1.localhost", "ap-south-1"),
        ("127.0.0.1", "eu-north-1"),
    ] {
        let sqs = sqs("1", "0").await;
        let queues = format!("--from http://{host}/1/dead --to http://{host}/1/orders");
        let line = format!("redrive {queues} --consumer shop --key message-id --json --yes");
        let variables = [
            ("DATABASE_URL", &*world.database.url()),
            ("AWS_ENDPOINT_URL", &sqs.uri()),
            ("AWS_REGION", ""),
            ("AWS_DEFAULT_REGION", "eu-north-1"),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        let answer = with_variables(&line.split(' ').collect::<Vec<_>>(), &variables).json();
        assert_eq!(answer["sent"], 1, "{answer}");
        for request in sqs.received_requests().await.unwrap() {
            let signature = request.headers["authorization"].to_str().unwrap();
            assert!(signature.contains(region), "{signature}");
        }
    }
}

#[tokio::test]
async fn a_key_in_place_of_a_message_id_gets_a_warning() {
    let (world, sqs) = (World::migrated().await, sqs("1", "0").await);
    let queues = format!("--from {0}/1/dead --to {0}/1/orders", sqs.uri());
    let skip = "--skip order-7 --skip 7c1de2aa-40bf-4e6d-9a3c-5f0b8d2e71c4";
    let line = format!("redrive {queues} --consumer shop --dry-run {skip}");
    let said = with_aws(&sqs, Some(&world), &line).log;
    assert!(said.contains("order-7 is not an SQS MessageId"), "{said}");
    assert!(!said.contains("7c1de2aa"), "{said}");
}

#[tokio::test]
async fn explain_answers_about_the_key_if_the_inbox_does_not_know_the_letter_that_mentions_it() {
    let (world, sqs) = (World::migrated().await, sqs("1", "0").await);
    let policy = json!({ "deadLetterTargetArn": "arn:aws:sqs:eu-west-1:111122223333:dead", "maxReceiveCount": 5 });
    let attributes = json!({ "Attributes": { "RedrivePolicy": policy.to_string() } });
    let url = json!({ "QueueUrl": format!("{}/1/dead", sqs.uri()) });
    for (action, answer) in [("GetQueueAttributes", attributes), ("GetQueueUrl", url)] {
        mock(action, answer).with_priority(1).mount(&sqs).await;
    }
    let line = format!("explain tea --queue {}/1/orders --json", sqs.uri());
    let answer = with_aws(&sqs, Some(&world), &line).json();
    assert_eq!(answer["queue"]["letter"]["message_id"], "m-1");
    assert_eq!(answer["id"], "tea");
}

pub(crate) async fn entries(sqs: &MockServer, action: &str) -> Vec<Value> {
    let mut requests = sqs.received_requests().await.unwrap();
    requests.retain(|it| it.headers["x-amz-target"] == format!("AmazonSQS.{action}"));
    let bodies = requests.iter().map(|it| it.body_json::<Value>().unwrap());
    bodies.map(|body| body["Entries"][0].clone()).collect()
}

#[tokio::test]
async fn a_letter_is_deleted_only_if_its_copy_was_taken_and_no_receipt_is_printed() {
    let world = World::migrated().await;
    let refusal = |text: &str| json!({ "Failed": [{ "Id": "0", "Code": "InvalidParameterValue", "Message": text }] });
    for (action, answer, reason, deletions) in [
        ("SendMessageBatch", refusal("too long"), "too long", 0),
        ("SendMessageBatch", json!({}), "said nothing", 0),
        ("DeleteMessageBatch", refusal("receipt-1"), "not delete", 1),
    ] {
        let sqs = sqs("1", "0").await;
        mock(action, answer).with_priority(1).mount(&sqs).await;
        let answer = redrive(&sqs, &world, "orders", "--yes");
        let said = answer["reasons"]["m-1"].as_str().unwrap();
        assert!(said.contains(reason) && !said.contains("receipt"), "{said}");
        assert_eq!(entries(&sqs, "DeleteMessageBatch").await.len(), deletions);
        assert_eq!(entries(&sqs, "ChangeMessageVisibilityBatch").await.len(), 1);
    }
}

#[tokio::test]
async fn a_letter_keeps_its_trace_but_not_lambdas_count_of_invocations() {
    let sqs = sqs("1", "0").await;
    redrive(&sqs, &World::migrated().await, "orders", "--yes");
    let copy = &entries(&sqs, "SendMessageBatch").await[0];
    let trace = &copy["MessageSystemAttributes"]["AWSTraceHeader"]["StringValue"];
    assert_eq!(trace, "Root=1-6b1c2d3e-00112233445566778899aabb;Sampled=1");
}

#[tokio::test]
async fn neither_a_first_count_that_lags_nor_a_letter_that_fails_again_makes_a_run_finished() {
    let world = World::migrated().await;
    let letter = |id: &str| {
        json!({
            "MessageId": id, "ReceiptHandle": id, "Body": "tea",
            "MessageAttributes": { "inbox-redrive": { "DataType": "String", "StringValue": "v1;m-1;1797000000000" } },
        })
    };
    for (visible, action, first_answer) in [
        ("0", "GetQueueAttributes", json!({ "Attributes": {} })),
        (
            "1",
            "ReceiveMessage",
            json!({ "Messages": [letter("m-2")] }),
        ),
    ] {
        let sqs = sqs(visible, "1").await;
        mock(action, first_answer)
            .up_to_n_times(1)
            .with_priority(1)
            .mount(&sqs)
            .await;
        let answer = redrive(&sqs, &world, "orders", "--yes");
        assert_eq!(
            json!([answer["unseen"], answer["finished"]]),
            json!([1, false]),
            "{action} {answer}"
        );
    }
}
