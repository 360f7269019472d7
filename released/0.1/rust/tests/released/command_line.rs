//! The commands and flags of `inboxctl` that have no counterpart in a function.

use crate::edi::X12;
use crate::emulator::{Emulator, answer};
use crate::json::{NUMBER, TEXT, assert_has};
use crate::keys::{TOPIC, event_bridge, sns};
use crate::shop::{Shop, printed, program, record};
use base64::prelude::{BASE64_STANDARD, Engine};
use lambda_inbox_testkit::event::event;
use serde_json::{Value, json};
use std::io::{Cursor, Write};
use std::process::Stdio;
use tempfile::NamedTempFile;
use tokio::io::AsyncReadExt;
use wiremock::{Mock, ResponseTemplate, matchers::any};

fn file(text: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    file
}

fn finding(code: &str) -> Value {
    json!({
        "findings": [{ "severity": "error", "code": code, "subject": TEXT, "seen": TEXT, "why": TEXT, "fix": TEXT }],
        "not_checked": [],
    })
}

#[tokio::test]
async fn key_prints_the_source_and_the_id() {
    let shop = Shop::open().await;
    let record = record("m-1", sns(event_bridge()))
        .queue("orders.fifo")
        .group("g")
        .deduplication_id("d-1")
        .attribute("ref", "String", "r-1");
    let event = event([record]).to_string();
    let received = json!({ "Messages": [{ "MessageId": "m-2", "ReceiptHandle": "h", "Body": "tea", "Attributes": {} }] }).to_string();
    for (flags, input, source, id) in [
        ("", event.as_str(), "sqs", "m-1"),
        ("--by message-id", &received, "sqs", "m-2"),
        ("--by attribute:ref", &event, "ref", "r-1"),
        ("--by deduplication-id", &event, "orders.fifo/g", "d-1"),
        ("--by sns", &event, TOPIC, "n-1"),
        (
            "--by event-bridge",
            &event_bridge().to_string(),
            "shop.orders",
            "e-1",
        ),
        (
            "--by json:/id --unwrap sns --unwrap event-bridge",
            &event,
            "/id",
            "o-1",
        ),
        (
            "--by edi",
            X12,
            "x12:P:ZZ:TEAHOUSE:01:CORNERSHOP",
            "000000052",
        ),
    ] {
        let (input, mut command) = (
            file(input),
            shop.command("inboxctl", &format!("key {flags}")),
        );
        let output = command
            .stdin(input.reopen().unwrap())
            .output()
            .await
            .unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            format!("{source}\t{id}\n"),
            "{output:?}"
        );
        let json = printed(command.stdin(input.reopen().unwrap()).arg("--json"), 0).await;
        assert_has(&json, json!({ "source": source, "id": id }));
    }
}

#[tokio::test]
async fn exit_codes_keep_their_meaning() {
    let shop = Shop::open().await;
    for (arguments, code) in [
        ("--help", 0),
        ("--version", 0),
        ("--json status", 0),
        ("failures", 0),
        ("explain m-1", 0),
        ("outbox", 0),
        ("completions bash", 0),
        ("completions zsh", 0),
        ("completions fish", 0),
        ("completions elvish", 0),
        ("completions powershell", 0),
        ("--no-such-flag", 2),
        (
            "redrive --from a --to b --consumer shop --key deduplication-id --yes",
            3,
        ),
        ("prune --retention 1h --yes", 3),
    ] {
        let output = shop.command("inboxctl", arguments).output().await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    }
    let mut watch = shop
        .command("inboxctl", "status --watch --json")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    assert_eq!(
        watch.stdout.as_mut().unwrap().read_u8().await.unwrap(),
        b'{'
    );
}

#[tokio::test]
async fn the_doctor_reads_a_database_and_a_template() {
    let shop = Shop::open().await;
    let report = printed(
        shop.command("inboxctl", "doctor --json")
            .env("LAMBDA_INBOX_SCHEMA", "missing"),
        1,
    )
    .await;
    assert_has(&report, finding("tables-missing"));

    let template = file(
        "
Parameters:
  Seconds: { Type: Number, Default: 5 }
Resources:
  Orders: { Type: AWS::SQS::Queue, Properties: { VisibilityTimeout: 60 } }
  Till:
    Type: AWS::Lambda::Function
    Properties:
      Timeout: !Ref Seconds
      Environment: { Variables: { LAMBDA_INBOX_SCHEMA: lambda_inbox } }
  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties: { FunctionName: !Ref Till, EventSourceArn: !GetAtt Orders.Arn }
",
    );
    let mut command = shop.command(
        "inboxctl",
        "doctor --json --parameter Seconds=90 --template",
    );
    let report = printed(command.arg(template.path()), 1).await;
    assert_has(&report, finding("partial-responses-off"));
    assert_has(
        &report,
        json!({ "findings": [{ "code": "visibility-too-short" }, { "code": "no-dead-letter-queue" }] }),
    );
}

#[tokio::test]
async fn a_deployed_function_is_asked_and_examined() {
    let (aws, shop) = Emulator::start().await;
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file(
        "bootstrap",
        zip::write::SimpleFileOptions::default().unix_permissions(0o755),
    )
    .unwrap();
    zip.write_all(b"#!/bin/sh\nexec \"$BINARY\"\n").unwrap();
    let mut variables: Value = shop.variables().into_iter().collect();
    variables["BINARY"] = json!(program("lambda-inbox-operate"));
    variables["LAMBDA_INBOX_SCHEMA"] = json!("lambda_inbox");
    let function = json!({
        "FunctionName": "till", "Runtime": "provided.al2023", "Handler": "bootstrap", "Timeout": 30,
        "Role": "arn:aws:iam::000000000000:role/till", "Environment": { "Variables": variables },
        "Code": { "ZipFile": BASE64_STANDARD.encode(zip.finish().unwrap().into_inner()) },
    });
    answer(aws.post("lambda", "/2015-03-31/functions").json(&function)).await;
    let mut status = shop.command("inboxctl", "status --json --function till");
    assert_has(
        &printed(status.env_remove("DATABASE_URL"), 0).await,
        json!({ "schema_version": NUMBER }),
    );

    let mapping = json!({ "FunctionName": "till", "EventSourceArn": aws.queue("orders", json!({})).await.arn });
    answer(
        aws.post("lambda", "/2015-03-31/event-source-mappings")
            .json(&mapping),
    )
    .await;
    // The SDK cannot read the emulator's list of alarms. This is an empty one, in CBOR.
    let no_alarms = ResponseTemplate::new(200)
        .insert_header("smithy-protocol", "rpc-v2-cbor")
        .set_body_raw([0xa0], "application/cbor");
    Mock::given(any())
        .respond_with(no_alarms)
        .mount(&shop.server)
        .await;
    let mut doctor = shop.command("inboxctl", "doctor till --json");
    let report = printed(
        doctor.env("AWS_ENDPOINT_URL_CLOUDWATCH", shop.server.uri()),
        1,
    )
    .await;
    assert_has(&report, finding("partial-responses-off"));
}
