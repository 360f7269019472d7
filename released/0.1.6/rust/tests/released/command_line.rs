//! Session-mode poolers, and the doctor's new codes.

use crate::json::assert_has;
use crate::shop::{Shop, printed, record};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use serde_json::json;

#[tokio::test]
async fn the_command_line_and_the_functions_work_behind_a_session_pooler() {
    if is_left_out("pgbouncer") {
        return;
    }
    let shop = Shop::open().await;
    shop.outcome(shop.inbox(), record("m-1", "tea")).await;
    let settings = [("pool_mode", "session")];
    let pooler = PgBouncer::start_with(&shop.database.options(), 2, &settings)
        .await
        .unwrap();
    let expected = json!({"consumers": [{"consumer": "shop"}]});

    let mut status = shop.command("inboxctl", "status --json");
    status.env("DATABASE_URL", pooler.url());
    status.env("LAMBDA_INBOX_DB_POOLED", "session");
    assert_has(&printed(&mut status, 0).await, expected.clone());

    let variables = format!(
        "DATABASE_URL={} LAMBDA_INBOX_DB_POOLED=session",
        pooler.url()
    );
    let answer = shop
        .invoke("lambda-inbox-operate", &variables, json!({"status": {}}))
        .await;
    assert_has(&answer["status"], expected);
}

#[tokio::test]
async fn the_doctor_notes_alarms_that_notify_nobody() {
    const TEMPLATE: &str = "
Resources:
  Orders: { Type: AWS::SQS::Queue }
  Till:
    Type: AWS::Lambda::Function
    Properties:
      LoggingConfig: { LogFormat: JSON, ApplicationLogLevel: WARN }
      Environment: { Variables: { LAMBDA_INBOX_DB_HOST: localhost } }
  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties: { FunctionName: !Ref Till, EventSourceArn: !GetAtt Orders.Arn }
  Backlog:
    Type: AWS::CloudWatch::Alarm
    Properties:
      ActionsEnabled: false
      AlarmActions: ['arn:aws:sns:eu-central-1:111122223333:on-call']
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt Orders.QueueName }]
";
    let shop = Shop::open().await;
    let template = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&template, TEMPLATE).unwrap();
    let mut doctor = shop.command("inboxctl", "doctor --json --template");
    // The template has errors too, such as a mapping without partial batch responses.
    let report = printed(doctor.arg(template.path()), 1).await;
    for code in ["alarm-actions-disabled", "metrics-dropped"] {
        assert_has(
            &report,
            json!({"findings": [{"code": code, "severity": "note"}]}),
        );
    }
}
