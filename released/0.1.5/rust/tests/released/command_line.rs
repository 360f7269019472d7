//! What was new in `inboxctl`, apart from `verify`.

use crate::emulator::Emulator;
use crate::json::{TEXT, assert_has};
use crate::shop::{Shop, printed};
use serde_json::json;

#[tokio::test]
async fn a_redrive_continues_if_a_message_to_skip_is_gone() {
    const GONE: &str = "01234567-89ab-4def-8123-456789abcdef";
    const QUEUES: &str = "arn:aws:sqs:eu-central-1:000000000000";
    let mut shop = Shop::open().await;
    let emulator = Emulator::start(&mut shop).await;
    let create = async |name: &str| {
        emulator
            .sqs("CreateQueue", json!({"QueueName": name}))
            .await
    };
    create("orders").await;
    let dlq = create("orders-dlq").await;
    let message = json!({"QueueUrl": dlq["QueueUrl"], "MessageBody": "tea"});
    emulator.sqs("SendMessage", message).await;

    let redrive = format!(
        "redrive --from {QUEUES}:orders-dlq --to {QUEUES}:orders --consumer shop --key message-id --yes --skip {GONE}"
    );
    assert_has(
        &shop.inboxctl(&redrive).await,
        json!({"sent": 1, "left": 0, "finished": true, "reasons": {GONE: TEXT}}),
    );
}

#[tokio::test]
async fn the_doctor_notes_a_function_that_skips_mismatches() {
    const TEMPLATE: &str = "
Resources:
  Orders: { Type: AWS::SQS::Queue }
  Till:
    Type: AWS::Lambda::Function
    Properties:
      Environment: { Variables: { LAMBDA_INBOX_MISMATCH_POLICY: skip } }
  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties: { FunctionName: !Ref Till, EventSourceArn: !GetAtt Orders.Arn }
";
    let shop = Shop::open().await;
    let template = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&template, TEMPLATE).unwrap();
    let mut doctor = shop.command("inboxctl", "doctor --json --template");
    // The template has errors too, such as a mapping without partial batch responses.
    assert_has(
        &printed(doctor.arg(template.path()), 1).await,
        json!({"findings": [{"code": "mismatches-skipped", "severity": "note"}]}),
    );
}
