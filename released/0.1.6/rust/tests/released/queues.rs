//! The new features that call SQS. They share one emulator, because it is slow to start.

use crate::PROGRAM;
use crate::emulator::Emulator;
use crate::json::assert_has;
use crate::shop::{Shop, eventually, printed, record};
use lambda_inbox_testkit::event::event;
use serde_json::{Value, json};

const QUEUES: &str = "arn:aws:sqs:eu-central-1:000000000000";

#[tokio::test]
async fn poison_is_retried_sooner_and_a_redrive_needs_no_database() {
    let mut shop = Shop::open().await;
    let emulator = Emulator::start(&mut shop).await;
    tokio::join!(
        only_poison_is_retried_sooner(&shop, &emulator, "option", "PROGRAM=poison-retry"),
        only_poison_is_retried_sooner(
            &shop,
            &emulator,
            "variable",
            "LAMBDA_INBOX_POISON_RETRY_S=1"
        ),
        redrive_without_a_database(&shop, &emulator),
    );
}

async fn only_poison_is_retried_sooner(
    shop: &Shop,
    emulator: &Emulator,
    name: &str,
    variables: &str,
) {
    let (queue, _) = create_queues(emulator, name).await;
    let mut records = Vec::new();
    for body in ["fail", "poison"] {
        emulator
            .sqs(
                "SendMessage",
                json!({"QueueUrl": queue, "MessageBody": body}),
            )
            .await;
        let message = receive(emulator, &queue).await;
        let mut record = record(message["MessageId"].as_str().unwrap(), body).to_value();
        record["receiptHandle"] = message["ReceiptHandle"].clone();
        record["eventSourceARN"] = format!("{QUEUES}:{name}").into();
        records.push(record);
    }
    // The inbox waits only briefly for SQS, so a busy machine may need another attempt.
    eventually("the poison message is redelivered", async || {
        shop.invoke(PROGRAM, variables, event(records.clone()))
            .await;
        let message = receive(emulator, &queue).await;
        assert_ne!(message["Body"], "fail");
        message["Body"] == "poison"
    })
    .await;
}

async fn redrive_without_a_database(shop: &Shop, emulator: &Emulator) {
    let (queue, dlq) = create_queues(emulator, "orders").await;
    emulator
        .sqs(
            "SendMessage",
            json!({"QueueUrl": dlq, "MessageBody": "tea"}),
        )
        .await;
    let arguments = format!(
        "redrive --from {QUEUES}:orders-dlq --to {QUEUES}:orders --consumer shop --key other --keys-kept 28d --yes --json"
    );
    let mut redrive = shop.command("inboxctl", &arguments);
    let report = printed(redrive.env_remove("DATABASE_URL"), 0).await;
    assert_has(&report, json!({"sent": 1, "left": 0, "finished": true}));
    assert_eq!(receive(emulator, &queue).await["Body"], "tea");
}

/// Returns the URLs of a queue and its DLQ. The visibility timeout outlasts the test.
async fn create_queues(emulator: &Emulator, name: &str) -> (Value, Value) {
    let dlq = emulator
        .sqs("CreateQueue", json!({"QueueName": format!("{name}-dlq")}))
        .await;
    let policy =
        json!({"deadLetterTargetArn": format!("{QUEUES}:{name}-dlq"), "maxReceiveCount": 22});
    let attributes = json!({"VisibilityTimeout": "3600", "RedrivePolicy": policy.to_string()});
    let queue = emulator
        .sqs(
            "CreateQueue",
            json!({"QueueName": name, "Attributes": attributes}),
        )
        .await;
    (queue["QueueUrl"].clone(), dlq["QueueUrl"].clone())
}

/// Returns the only visible message, or null if none appears within five seconds.
async fn receive(emulator: &Emulator, queue: &Value) -> Value {
    let request = json!({"QueueUrl": queue, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 5});
    let response = emulator.sqs("ReceiveMessage", request).await;
    assert_eq!(response["Messages"].get(1), None);
    response["Messages"][0].clone()
}
