//! What the commands that read a DLQ report if SQS refuses a request, or the user makes a mistake.

use crate::redrive::{entries, mock, sqs};
use crate::support::{Ended, with_aws, with_variables};
use serde_json::{Value, json};
use wiremock::matchers::{body_string_contains, header};
use wiremock::{Mock, MockServer, ResponseTemplate};

const OUTBOX_ID: &str = "0194f3a2-5b7c-7d10-9e44-c2a81f6b03de";
const QUEUES: &str = "http://sqs.eu-west-1.localhost/111122223333";

fn line(from: &str, to: &str, flags: &str) -> String {
    format!(
        "redrive --from {QUEUES}/{from} --to {to} --consumer shop --key other --keys-kept 9999d --json {flags}"
    )
}

fn redrive(sqs: &MockServer, queue: &str, flags: &str) -> Ended {
    with_aws(
        sqs,
        None,
        &line(
            &format!("dead-{queue}"),
            &format!("{QUEUES}/{queue}"),
            flags,
        ),
    )
}

fn variables(url: &str) -> Vec<(&str, &str)> {
    vec![
        ("AWS_ENDPOINT_URL", url),
        ("AWS_REGION", "eu-west-1"),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ]
}

/// Returns one of these messages for each receive.
async fn dlq_with(messages: &[Value]) -> MockServer {
    let sqs = sqs(&messages.len().to_string(), "0").await;
    for message in messages {
        let page = mock("ReceiveMessage", json!({ "Messages": [message] }));
        page.up_to_n_times(1).with_priority(1).mount(&sqs).await;
    }
    mock("ReceiveMessage", json!({}))
        .with_priority(2)
        .mount(&sqs)
        .await;
    sqs
}

fn outbox_message() -> Value {
    let source = "arn:aws:sqs:eu-west-1:111122223333:mail";
    json!({
        "MessageId": "m-7", "ReceiptHandle": "receipt-7", "Body": "tea",
        "Attributes": { "SentTimestamp": "1797000000000", "DeadLetterQueueSourceArn": source },
        "MessageAttributes": { "inbox-id": { "DataType": "String", "StringValue": OUTBOX_ID } },
    })
}

async fn deny(sqs: &MockServer, action: &str) {
    let denial = ResponseTemplate::new(403)
        .set_body_json(json!({ "__type": "AccessDenied", "message": "no" }));
    let request = Mock::given(header("x-amz-target", format!("AmazonSQS.{action}")));
    request
        .respond_with(denial)
        .with_priority(1)
        .mount(sqs)
        .await;
}

#[tokio::test]
async fn a_denied_release_fails_a_fifo_redrive_only_if_it_may_hide_selected_messages() {
    for (visible, only, code) in [("2", "m-2", 0), ("5", "m-1", 0), ("5", "m-2", 3)] {
        let sqs = sqs(visible, "0").await;
        let other = mock("ReceiveMessage", json!({ "Messages": [outbox_message()] }));
        other.up_to_n_times(1).with_priority(1).mount(&sqs).await;
        deny(&sqs, "ChangeMessageVisibilityBatch").await;
        let ended = redrive(&sqs, "mail.fifo", &format!("--yes --only {only}"));
        assert_eq!(ended.failed_text(code).contains("AccessDenied"), code == 3);
    }
}

#[tokio::test]
async fn a_denied_request_fails_the_redrive() {
    for action in ["ReceiveMessage", "SendMessageBatch", "DeleteMessageBatch"] {
        let sqs = sqs("1", "0").await;
        deny(&sqs, action).await;
        let report: Value =
            serde_json::from_str(&redrive(&sqs, "mail", "--yes").failed_text(3)).unwrap();
        assert!(report["error"].to_string().contains("AccessDenied"));
    }
}

#[tokio::test]
async fn unread_messages_fail_the_redrive_only_if_it_may_have_had_to_move_them() {
    let skip = format!("--yes --skip {OUTBOX_ID}");
    for (queue, visible, hidden, flags, code) in [
        ("mail", "1", "2", "--yes", 3),
        ("mail", "1", "2", "--dry-run", 0),
        ("mail", "1", "2", "--yes --only m-1", 0),
        ("mail", "1", "2", "--yes --only m-2", 3),
        ("mail", "1", "0", "--yes --only m-2", 0),
        ("mail", "1", "1", &skip, 0),
        ("mail", "1", "2", &skip, 3),
        ("mail.fifo", "5", "0", "--yes --only m-2", 3),
    ] {
        redrive(&sqs(visible, hidden).await, queue, flags).failed(code);
    }
}

#[tokio::test]
async fn a_wrong_destination_moves_nothing() {
    for (to, code, words) in [
        ("http://localhost/111122223333/dead", 3, "are both"),
        ("http://localhost/999988887777/mail", 0, "another queue"),
        (
            "http://sqs.us-west-2.localhost/111122223333/mail",
            0,
            "another queue",
        ),
    ] {
        let sqs = dlq_with(&[outbox_message()]).await;
        let log = with_aws(&sqs, None, &line("dead", to, "--yes")).failed(code);
        assert!(log.contains(words), "{log}");
        assert!(entries(&sqs, "SendMessageBatch").await.is_empty());
        assert!(entries(&sqs, "DeleteMessageBatch").await.is_empty());
    }
}

#[tokio::test]
async fn an_outbox_message_keeps_its_id_and_its_age() {
    let sqs = dlq_with(&[outbox_message()]).await;
    assert!(!redrive(&sqs, "mail", "--yes").failed(0).contains("warning"));
    let attributes = &entries(&sqs, "SendMessageBatch").await[0]["MessageAttributes"];
    assert_eq!(attributes["inbox-id"]["StringValue"], OUTBOX_ID);
    assert_eq!(
        attributes["inbox-redrive"]["StringValue"],
        "v1;m-7;1797000000000"
    );
}

#[tokio::test]
async fn an_outbox_message_that_is_too_large_for_a_stamp_moves_with_a_warning() {
    let sqs = dlq_with(&[outbox_message()]).await;
    let refusal = json!({ "Failed": [{ "Id": "0", "Code": "InvalidParameterValue" }] });
    let refusal = ResponseTemplate::new(200).set_body_json(refusal);
    Mock::given(body_string_contains("inbox-redrive"))
        .respond_with(refusal)
        .with_priority(1)
        .mount(&sqs)
        .await;
    let ended = redrive(&sqs, "mail", "--yes");
    assert!(ended.log.contains("warning: 1 message had no room"));
    assert_eq!(ended.json()["sent"], 1);
}

#[cfg(unix)]
#[tokio::test]
async fn ctrl_c_makes_the_messages_visible_again() {
    use std::process::{Command, Stdio};
    // The same message keeps arriving, so the scan never ends by itself.
    let sqs = sqs("1", "0").await;
    mock("ReceiveMessage", json!({ "Messages": [outbox_message()] }))
        .with_priority(1)
        .mount(&sqs)
        .await;
    let mut child = Command::new(env!("CARGO_BIN_EXE_inboxctl"))
        .args(line("dead", &format!("{QUEUES}/mail"), "--dry-run").split(' '))
        .env_clear()
        .envs(variables(&sqs.uri()))
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    while entries(&sqs, "ReceiveMessage").await.is_empty() {
        assert_eq!(child.try_wait().unwrap(), None);
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    let kill = format!("kill -INT {}", child.id());
    Command::new("sh").args(["-c", &kill]).status().unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let released = entries(&sqs, "ChangeMessageVisibilityBatch").await;
    assert_eq!(released[0]["ReceiptHandle"], "receipt-7");
    assert_eq!(released[0]["VisibilityTimeout"], 0);
}

#[cfg(unix)]
#[tokio::test]
async fn ctrl_c_stops_a_redrive_within_its_batch() {
    use std::process::{Command, Stdio};
    let sqs = crate::dry_run::dlq(200, 200).await;
    // Slow sends keep the batch running until the signal has arrived.
    let sent = ResponseTemplate::new(200).set_body_json(json!({ "Successful": [{ "Id": "0" }] }));
    Mock::given(header("x-amz-target", "AmazonSQS.SendMessageBatch"))
        .respond_with(sent.set_delay(std::time::Duration::from_secs(2)))
        .with_priority(1)
        .mount(&sqs)
        .await;
    let child = Command::new(env!("CARGO_BIN_EXE_inboxctl"))
        .args(line("dead", &format!("{QUEUES}/mail"), "--yes").split(' '))
        .env_clear()
        .envs(variables(&sqs.uri()))
        .stdout(Stdio::piped())
        .spawn();
    let mut child = child.unwrap();
    while entries(&sqs, "SendMessageBatch").await.is_empty() {
        assert_eq!(child.try_wait().unwrap(), None);
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    let kill = format!("kill -INT {}", child.id());
    Command::new("sh").args(["-c", &kill]).status().unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130));
    let sent = entries(&sqs, "SendMessageBatch").await.len();
    assert!(sent < 200, "{sent}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["sent"], sent);
    assert_eq!(entries(&sqs, "DeleteMessageBatch").await.len(), sent);
    let releases = entries(&sqs, "ChangeMessageVisibilityBatch").await;
    assert_eq!(releases.len(), (200 - sent).div_ceil(10));
}

#[test]
fn a_redrive_in_a_function_says_that_it_ignores_the_dynamodb_table() {
    let line = "redrive --from a --to b --consumer shop --function f";
    let table = [("LAMBDA_INBOX_DYNAMODB_TABLE", "keys")];
    let log = with_variables(&Vec::from_iter(line.split(' ')), &table).log;
    assert!(log.contains("ignores LAMBDA_INBOX_DYNAMODB_TABLE"), "{log}");
}

#[tokio::test]
async fn explain_prefers_the_message_itself_to_a_mention_even_without_a_database() {
    let unreachable = ("DATABASE_URL", "postgres:///shop?host=/nonexistent");
    for (database, code) in [(None, 0), (Some(unreachable), 3)] {
        let reply = json!({ "MessageId": "m-6", "Body": format!("re: {OUTBOX_ID}") });
        let sqs = dlq_with(&[reply, outbox_message()]).await;
        let policy = json!({ "deadLetterTargetArn": "arn:aws:sqs:eu-west-1:111122223333:dead" });
        let attributes = json!({ "Attributes": { "RedrivePolicy": policy.to_string() } });
        let dlq = json!({ "QueueUrl": format!("{QUEUES}/dead") });
        for (action, answer) in [("GetQueueAttributes", attributes), ("GetQueueUrl", dlq)] {
            mock(action, answer).with_priority(1).mount(&sqs).await;
        }
        let url = sqs.uri();
        let mut variables = variables(&url);
        variables.extend(database);
        let arguments = [
            "explain",
            OUTBOX_ID,
            "--json",
            "--queue",
            &format!("{QUEUES}/mail"),
        ];
        let output = with_variables(&arguments, &variables).failed_text(code);
        let answer: Value = serde_json::from_str(&output).unwrap();
        assert_eq!(answer["queue"]["letter"]["message_id"], "m-7");
        assert_eq!(answer["queue"]["other_letters"][0]["message_id"], "m-6");
        assert_eq!(answer.get("keys"), None);
    }
}

#[tokio::test]
async fn explain_lists_every_match_in_the_same_order() {
    let mut outputs = Vec::new();
    for ids in [["m-1", "m-2"], ["m-2", "m-1"]] {
        let sqs = dlq_with(&ids.map(|id| json!({ "MessageId": id, "Body": "order-7" }))).await;
        let policy = json!({ "deadLetterTargetArn": "arn:aws:sqs:eu-west-1:111122223333:dead" });
        let attributes =
            json!({ "RedrivePolicy": policy.to_string(), "ApproximateNumberOfMessages": "5" });
        for (action, answer) in [
            ("GetQueueAttributes", json!({ "Attributes": attributes })),
            (
                "GetQueueUrl",
                json!({ "QueueUrl": format!("{QUEUES}/dead") }),
            ),
        ] {
            mock(action, answer).with_priority(1).mount(&sqs).await;
        }
        outputs.push(
            with_aws(
                &sqs,
                None,
                &format!("explain order-7 --queue {QUEUES}/mail"),
            )
            .good(),
        );
    }
    assert_eq!(outputs[0], outputs[1]);
    for words in ["message m-1", "message m-2", "3 messages could not be read"] {
        assert!(outputs[0].contains(words), "{}", outputs[0]);
    }
}
