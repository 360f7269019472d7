//! The redrive's dry run explains a DLQ. SQS is a mock, because an emulator takes minutes to fill.

use crate::redrive::{entries, mock, sqs};
use crate::support::{World, with_aws};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};
use wiremock::matchers::{header, path_regex};
use wiremock::{Mock, MockServer, Request, ResponseTemplate};

/// A DLQ that returns the messages `m-0`, `m-1` and so on once, and reports `count` messages.
pub(crate) async fn dlq(readable: usize, count: usize) -> MockServer {
    let sqs = sqs(&count.to_string(), "0").await;
    let next = AtomicUsize::new(0);
    let page = move |_: &Request| {
        let start = next.fetch_add(10, Ordering::SeqCst);
        let messages = (start..readable.min(start + 10)).map(|number| {
            let id = format!("m-{number}");
            json!({ "MessageId": id, "ReceiptHandle": id, "Body": "tea" })
        });
        ResponseTemplate::new(200).set_body_json(json!({ "Messages": Vec::from_iter(messages) }))
    };
    let receive = Mock::given(header("x-amz-target", "AmazonSQS.ReceiveMessage"));
    receive
        .respond_with(page)
        .with_priority(1)
        .mount(&sqs)
        .await;
    sqs
}

pub(crate) fn line(sqs: &MockServer, queue: &str, flags: &str) -> String {
    let url = sqs.uri();
    format!("redrive --from {url}/1/dead-{queue} --to {url}/1/{queue} --consumer shop {flags}")
}

/// Logs a failure of each message whose number `n` is in the range. The other arguments are SQL.
async fn fail(world: &mut World, range: &str, time: &str, error: &str) {
    let sql = format!(
        "INSERT INTO lambda_inbox.inbox_failure (failed_at, consumer, source, message_id, transport_message_id, outcome, error, receive_count) \
         SELECT {time}, 'shop', 'tenant-' || chr(97 + n % 20), 'order-' || n, 'm-' || n, 'failed', {error}, 1 \
         FROM generate_series({range}) AS n"
    );
    world.sql(&sql).await;
}

#[tokio::test]
async fn ten_thousand_messages_fit_on_one_screen() {
    let mut world = World::migrated().await;
    let time = "timestamptz '2027-01-04 10:00Z' + n * interval '1 s'";
    fail(&mut world, "0, 8999", "'2027-01-03'", "'an earlier outage'").await;
    let varying = "format('HTTP 503 for tenant-%s after %s ms', chr(97 + n % 20), n)";
    fail(&mut world, "0, 5999", time, varying).await;
    fail(&mut world, "6000, 8899", time, r"E'no stock\x1b[2K'").await;
    let unique = "'no user ' || translate(n::text, '0123456789', 'abcdefghij')";
    fail(&mut world, "8900, 8995", time, unique).await;
    let rare = "(ARRAY['timeout', 'disk full', 'card declined', 'bad request'])[n - 8995]";
    fail(&mut world, "8996, 8999", time, rare).await;
    world.key("shop", "sqs", "m-9000").await;
    world.key("shop", "tenant-t", "order-8899").await;

    let sqs = dlq(10_000, 10_000).await;
    let text = with_aws(&sqs, Some(&world), &line(&sqs, "orders", "--dry-run")).good();
    assert!(text.lines().count() <= 30, "{text}");
    for expected in [
        "  6000 failed: HTTP 503 for … after … ms
       scopes: tenant-a (300), tenant-b (300), tenant-c (300), tenant-d (300), tenant-e (300) and 15 more
       from 2027-01-04 10:00:00Z to 2027-01-04 11:39:59Z
       example: order-0 (MessageId m-0): HTTP 503 for tenant-a after 0 ms
  2899 failed: no stock\\u{1b}[2K\n",
        "96 failed: no user …\n",
        "3 failed for other reasons",
        "2 already processed",
        "999 no recorded failure",
        "LAMBDA_INBOX_FAILURE_LOG=on",
        "9999 would be redriven",
    ] {
        assert!(text.contains(expected), "{expected}\n{text}");
    }
    assert_eq!(
        entries(&sqs, "ChangeMessageVisibilityBatch").await.len(),
        1_000
    );
    assert_eq!(entries(&sqs, "DeleteMessageBatch").await.len(), 0);
}

#[tokio::test]
async fn a_reason_lists_a_few_values_and_a_complete_error_but_not_the_default_scope() {
    let mut world = World::migrated().await;
    let error = "format('depot %s said %s', n, (ARRAY[429, 500])[n % 2 + 1])";
    fail(&mut world, "0, 5", "now()", error).await;
    world
        .sql("UPDATE lambda_inbox.inbox_failure SET source = 'sqs', message_id = transport_message_id")
        .await;
    let sqs = dlq(6, 6).await;
    let ended = with_aws(&sqs, Some(&world), &line(&sqs, "orders", "--dry-run"));
    assert!(!ended.log.contains("sent="), "{}", ended.log);
    let text = ended.good();
    assert!(
        text.contains("6 failed: depot … said {429|500}\n"),
        "{text}"
    );
    assert!(text.contains("example: m-0: depot 0 said 429\n"), "{text}");
    assert!(
        !text.contains("scopes") && !text.contains("at least"),
        "{text}"
    );

    let sqs = dlq(6, 6).await;
    let line = line(&sqs, "orders", "--dry-run --json");
    let cause = with_aws(&sqs, Some(&world), &line).json()["causes"][0].take();
    assert_eq!(cause["reason"], "depot … said {429|500}");
    assert_eq!(cause["example_error"], "depot 0 said 429");
}

#[tokio::test]
async fn the_counts_are_lower_bounds_if_a_fifo_queue_hides_messages() {
    let sqs = dlq(3, 8).await;
    let line = line(&sqs, "orders.fifo", "--dry-run --key other --keys-kept 28d");
    let text = with_aws(&sqs, None, &line).good();
    assert!(text.contains("at least 3 would be redriven"), "{text}");
}

#[tokio::test]
async fn a_fifo_dry_run_names_the_groups_and_says_that_they_may_have_continued() {
    for (queue, is_fifo) in [("orders.fifo", true), ("orders", false)] {
        let sqs = sqs("1", "0").await;
        let line = line(&sqs, queue, "--dry-run --key other --keys-kept 9999d");
        let text = with_aws(&sqs, None, &line).good();
        assert_eq!(text.contains("groups: g (1)\n"), is_fifo, "{text}");
        assert_eq!(text.contains("may have run already"), is_fifo, "{text}");
    }
}

#[tokio::test]
async fn a_dry_run_warns_if_its_receives_can_move_messages_to_a_further_dlq() {
    for has_policy in [true, false] {
        let sqs = dlq(1, 1).await;
        let policy = json!({ "deadLetterTargetArn": "arn:aws:sqs:eu-west-1:111122223333:archive" });
        let attributes = json!({ "RedrivePolicy": policy.to_string() });
        if has_policy {
            let answer = mock("GetQueueAttributes", json!({ "Attributes": attributes }));
            answer.with_priority(1).mount(&sqs).await;
        }
        let line = line(&sqs, "orders", "--dry-run --key other --keys-kept 28d");
        let log = with_aws(&sqs, None, &line).failed(0);
        assert_eq!(log.contains("queue, archive"), has_policy, "{log}");
    }
}

#[tokio::test]
async fn the_json_counts_every_message_once_including_those_that_a_fifo_queue_hides() {
    let mut world = World::migrated().await;
    fail(&mut world, "0, 1", "'2027-01-04 10:00Z'", "'no stock'").await;
    // Another body was committed with this key, so the message is not processed.
    world.key("shop", "tenant-b", "order-1").await;
    world
        .sql("UPDATE lambda_inbox.inbox SET fingerprint = '\\x01'::bytea || sha256('coffee')")
        .await;
    let sqs = dlq(3, 8).await;
    let line = line(&sqs, "orders.fifo", "--dry-run --key other --json");
    let causes = with_aws(&sqs, Some(&world), &line).json()["causes"].take();
    let expected = json!({
        "kind": "failed", "outcome": "failed", "reason": "no stock", "count": 2,
        "scopes": { "tenant-a": 1, "tenant-b": 1 },
        "first_at": "2027-01-04T10:00:00.000Z", "last_at": "2027-01-04T10:00:00.000Z",
        "example_key": "order-0", "example_error": "no stock", "message_ids": ["m-0", "m-1"],
    });
    assert_eq!(causes[0], expected);
    let summary = |cause: &Value| json!([cause["kind"], cause["count"]]);
    let others = Value::from_iter(causes.as_array().unwrap()[1..].iter().map(summary));
    assert_eq!(others, json!([["no_recorded_failure", 1], ["unread", 5]]));
}

#[tokio::test]
async fn the_function_is_invoked_once_for_each_thousand_messages_and_gets_no_body() {
    for flag in ["--dry-run", "--yes"] {
        let aws = dlq(2_000, 0).await;
        let answer = json!({ "lookup": { "keys": [], "is_only_reader": true, "failures": [] } });
        let answer = ResponseTemplate::new(200).set_body_json(answer);
        Mock::given(path_regex("invocations$"))
            .respond_with(answer)
            .mount(&aws)
            .await;
        let line = line(&aws, "orders", &format!("{flag} --json --function operate"));
        assert_eq!(with_aws(&aws, None, &line).json()["sent"], 2_000);
        let requests = aws.received_requests().await.unwrap();
        let bodies = requests
            .iter()
            .map(|request| String::from_utf8_lossy(&request.body));
        let lookups = Vec::from_iter(bodies.filter(|body| body.starts_with(r#"{"lookup""#)));
        // The first lookup only checks that the inbox can be read.
        assert_eq!(lookups.len(), 3);
        assert!(!lookups.concat().contains("tea"));
    }
}

#[tokio::test]
async fn without_a_database_the_output_says_how_to_get_the_reasons() {
    let sqs = dlq(2, 2).await;
    let line = line(&sqs, "orders", "--dry-run --key other --keys-kept 28d");
    let text = with_aws(&sqs, None, &line).good();
    assert!(
        text.contains("2 reason not looked up") && text.contains("--function"),
        "{text}"
    );
}

#[tokio::test]
async fn the_doctors_command_for_a_fifo_queue_works_as_printed() {
    let aws = dlq(1, 1).await;
    let arn = "arn:aws:sqs:eu-west-1:111122223333:orders.fifo";
    let policy =
        json!({ "deadLetterTargetArn": arn.replace("orders", "dead"), "maxReceiveCount": 5 });
    let attributes = json!({ "FifoQueue": "true", "ApproximateNumberOfMessages": "1", "RedrivePolicy": policy.to_string() });
    mock("GetQueueAttributes", json!({ "Attributes": attributes }))
        .with_priority(1)
        .mount(&aws)
        .await;
    let url = aws.uri();
    let find = move |request: &Request| {
        let input: Value = request.body_json().unwrap();
        let url = format!(
            "{url}/111122223333/{}",
            input["QueueName"].as_str().unwrap()
        );
        ResponseTemplate::new(200).set_body_json(json!({ "QueueUrl": url }))
    };
    let request = Mock::given(header("x-amz-target", "AmazonSQS.GetQueueUrl"));
    request.respond_with(find).mount(&aws).await;
    let mapping = json!({ "UUID": "1", "State": "Enabled", "EventSourceArn": arn,
        "FunctionArn": "arn:aws:lambda:eu-west-1:111122223333:function:shop" });
    for (path, answer) in [
        (
            "invocations$",
            json!({ "lookup": { "keys": [], "is_only_reader": true, "failures": [] } }),
        ),
        (
            "event-source-mappings",
            json!({ "EventSourceMappings": [mapping] }),
        ),
        (
            "/functions/",
            json!({ "FunctionName": "shop", "Timeout": 10 }),
        ),
    ] {
        let answer = ResponseTemplate::new(200).set_body_json(answer);
        Mock::given(path_regex(path))
            .respond_with(answer)
            .mount(&aws)
            .await;
    }

    let report =
        with_aws(&aws, None, "doctor shop --json --function operate").json_whatever_the_code();
    let mut findings = report["findings"].as_array().unwrap().iter();
    let finding = findings.find(|finding| finding["code"] == "dead-letters-wait");
    let fix = finding.unwrap_or_else(|| panic!("{report}"))["fix"]
        .as_str()
        .unwrap();
    let (command, _) = fix
        .strip_prefix("inboxctl ")
        .unwrap()
        .split_once("   #")
        .unwrap();
    assert!(
        with_aws(&aws, None, command)
            .good()
            .contains("1 would be redriven")
    );

    let refusal = with_aws(&aws, None, &command.replace(" --key message-id", "")).failed(3);
    assert!(refusal.contains("--key message-id"), "{refusal}");
}
