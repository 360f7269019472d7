//! Which letters a redrive leaves in the dead-letter queue.

use crate::redrive::{entries, mock, redrive, sqs};
use crate::support::World;
use serde_json::{Value, json};

fn letter(id: &str, first_id: &str, queue: &str, group: &str) -> Value {
    let source = format!("arn:aws:sqs:eu-west-1:111122223333:{queue}");
    let stamp = format!("v1;{first_id};1797000000000");
    json!({
        "MessageId": id, "ReceiptHandle": id, "Body": id,
        "Attributes": { "MessageGroupId": group, "DeadLetterQueueSourceArn": source },
        "MessageAttributes": { "inbox-redrive": { "DataType": "String", "StringValue": stamp } },
    })
}

/// SQS gives out one page of letters after the other. Exactly the `expected` ones are sent back and deleted.
async fn assert_moved(queue: &str, pages: &[&[Value]], expected: &[&str]) {
    let sqs = sqs("0", "0").await;
    for page in pages {
        let page = mock("ReceiveMessage", json!({ "Messages": page }));
        page.up_to_n_times(1).with_priority(1).mount(&sqs).await;
    }
    let end = mock("ReceiveMessage", json!({}));
    end.with_priority(2).mount(&sqs).await;
    let answer = redrive(&sqs, &World::migrated().await, queue, "--yes");
    for (action, field) in [
        ("SendMessageBatch", "MessageBody"),
        ("DeleteMessageBatch", "ReceiptHandle"),
    ] {
        let entries = entries(&sqs, action).await;
        let mut ids: Vec<_> = entries.iter().filter_map(|it| it[field].as_str()).collect();
        ids.sort_unstable();
        assert_eq!(ids, expected, "{queue} {action} {answer}");
    }
}

#[tokio::test]
async fn a_letter_of_another_queue_stays_and_holds_up_its_group_on_a_fifo_queue_alone() {
    for (queue, moved) in [("orders", &["b", "c", "d"][..]), ("orders.fifo", &["c"])] {
        let first = [
            letter("a", "a", "invoices", "g"),
            letter("b", "b", queue, "g"),
            letter("c", "c", queue, "h"),
        ];
        assert_moved(queue, &[&first, &[letter("d", "d", queue, "g")]], moved).await;
    }
}

#[tokio::test]
async fn a_message_that_fails_again_during_the_run_goes_back_once() {
    let [first, again] = ["a", "b"].map(|id| [letter(id, "a", "orders", "g")]);
    assert_moved("orders", &[&first, &again], &["a"]).await;
}

#[tokio::test]
async fn a_dry_run_names_no_group_of_another_queue() {
    let sqs = sqs("0", "0").await;
    let messages = [
        letter("a", "a", "invoices.fifo", "theirs"),
        letter("b", "b", "orders.fifo", "ours"),
    ];
    let page = mock("ReceiveMessage", json!({ "Messages": messages }));
    page.up_to_n_times(1).with_priority(1).mount(&sqs).await;
    let end = mock("ReceiveMessage", json!({}));
    end.with_priority(2).mount(&sqs).await;
    let answer = redrive(&sqs, &World::migrated().await, "orders.fifo", "--dry-run");
    assert_eq!(answer["causes"][0]["groups"], json!({ "ours": 1 }));
}
