//! What `inboxctl release` prints before it changes the queue. tests/localstack/release.rs has the
//! release itself.

use crate::causes::{change, fail, mount_older_function};
use crate::dry_run::dlq;
use crate::redrive::{entries, mock};
use crate::support::{World, with_aws};
use serde_json::json;
use std::process::{Command, Stdio};
use std::time::Duration;
use wiremock::matchers::{body_string_contains, header};
use wiremock::{Mock, MockServer, ResponseTemplate};

/// Returns an SQS whose DLQ has the message `m-0`, and the command line for its FIFO queue.
async fn fifo_queue(visibility_seconds: u32) -> (MockServer, String) {
    let sqs = dlq(1, 1).await;
    let arn = "arn:aws:sqs:eu-west-1:111122223333:dead.fifo";
    let attributes = json!({ "Attributes": {
        "RedrivePolicy": json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 640 }).to_string(),
        "VisibilityTimeout": visibility_seconds.to_string(),
    } });
    Mock::given(header("x-amz-target", "AmazonSQS.GetQueueAttributes"))
        .and(body_string_contains("bills.fifo"))
        .respond_with(ResponseTemplate::new(200).set_body_json(attributes))
        .with_priority(1)
        .mount(&sqs)
        .await;
    let account = format!("{}/111122223333", sqs.uri());
    let dlq_url = json!({ "QueueUrl": format!("{account}/dead.fifo") });
    mock("GetQueueUrl", dlq_url).mount(&sqs).await;
    let line = format!("release --queue {account}/bills.fifo --consumer billing");
    (sqs, line)
}

#[tokio::test]
async fn the_preview_lists_every_group_that_can_move_however_many_failures_are_newer() {
    let mut world = World::migrated().await;
    fail(&mut world, 60, "'old-' || n", "'shop-' || n", "'no tax'").await;
    fail(&mut world, 1, "'old-1'", "'same-key'", "'no tax'").await;
    for name in ["moved", "processed"] {
        let name = format!("'{name}'");
        fail(&mut world, 1, &name, &name, "'no tax'").await;
    }
    fail(&mut world, 1, "'standard'", "NULL", "'no queue'").await;
    let paused = "receive_count = 130, failed_at = now() - interval '3 days'";
    change(&mut world, paused, "true").await;
    change(
        &mut world,
        "transport_message_id = 'm-0'",
        "group_id = 'moved'",
    )
    .await;
    world.key("billing", "tenant-1", "processed").await;
    fail(&mut world, 1, "'soon'", "'soon'", "'no tax'").await;
    change(&mut world, "receive_count = 17", "group_id = 'soon'").await;
    fail(&mut world, 10_100, "'new-' || n", "'new-' || n", "'busy'").await;

    for (visibility_seconds, count) in [(360, 61), (30, 62)] {
        let (sqs, line) = fifo_queue(visibility_seconds).await;
        // Without a terminal, the command stops at its question.
        let text = with_aws(&sqs, Some(&world), &line).failed_text(3);
        assert!(
            text.contains(&format!("{count} failed: no tax\n")),
            "{text}"
        );
        assert_eq!(text.matches("failed: ").count(), 1, "{text}");
        assert_eq!(text.matches("shop-").count(), 60, "{text}");
        assert_eq!(text.contains("soon (1)"), count == 62, "{text}");
        assert!(!text.contains("may be affected"), "{text}");
    }
}

#[tokio::test]
async fn a_partial_answer_of_an_older_function_is_not_taken_for_no_blocked_group() {
    for is_truncated in [true, false] {
        let (aws, line) = fifo_queue(360).await;
        mount_older_function(&aws, false, is_truncated).await;
        let text = with_aws(&aws, None, &format!("{line} --function operate")).failed_text(3);
        assert_eq!(text.contains("may be affected"), is_truncated, "{text}");
        assert_eq!(text.contains("No message"), !is_truncated, "{text}");
    }
}

#[tokio::test]
async fn a_run_that_is_killed_while_it_lowers_the_count_has_printed_the_repair() {
    let (sqs, line) = fifo_queue(360).await;
    Mock::given(header("x-amz-target", "AmazonSQS.SetQueueAttributes"))
        .respond_with(ResponseTemplate::new(200).set_delay(Duration::from_secs(60)))
        .mount(&sqs)
        .await;
    let mut release = Command::new(env!("CARGO_BIN_EXE_inboxctl"))
        .args(line.split(' ').chain(["--yes", "--json"]))
        .env_remove("DATABASE_URL")
        .env("AWS_ENDPOINT_URL", sqs.uri())
        .env("AWS_REGION", "eu-west-1")
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", "test")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    while entries(&sqs, "SetQueueAttributes").await.is_empty()
        && release.try_wait().unwrap().is_none()
    {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    release.kill().unwrap();
    let log = String::from_utf8(release.wait_with_output().unwrap().stderr).unwrap();
    let repair = log.lines().last().unwrap_or_default();
    assert!(
        repair.starts_with("aws sqs set-queue-attributes --region eu-west-1 --queue-url ")
            && repair.contains(r#"maxReceiveCount\":640"#),
        "{log}"
    );
}
