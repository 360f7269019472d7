//! The doctor as people and pipelines run it. `sam.yaml`, `cdk.template.json` and `plan.json` are healthy. A test breaks one
//! setting, and the doctor must find that and nothing else.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

mod advice;
mod arguments;
mod blocked_groups;
mod doubts;
mod dynamodb;
mod faults;
mod folder;
mod login;
mod notifications;
mod output;
mod partial_responses;
mod prune;
mod readers;
mod redis;
mod streams;
mod support;
mod terraform;
mod together;
mod topics;
mod unknown;

use folder::{Folder, Said, assert_has, check};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// A queue and a function that has never heard of the inbox.
const LONE: &str = "Resources:
  Mail:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 40
  Send:
    Type: AWS::Serverless::Function
    Properties:
      Timeout: 45
      Events:
        In:
          Type: SQS
          Properties:
            Queue: !GetAtt Mail.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
";
/// What is wrong with it.
const SLOW: [&str; 2] = ["error visibility-too-short", "error no-dead-letter-queue"];

fn doctor(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_inboxctl"));
    command.arg("doctor").args(arguments);
    command.env_remove("LAMBDA_INBOX_REDIS_URL");
    command.env_remove("LAMBDA_INBOX_DYNAMODB_TABLE");
    command.env_remove("DATABASE_URL").output().unwrap()
}

/// The report about a file, and the exit code.
fn report(path: &Path, more: &[&str]) -> (Value, Option<i32>) {
    let arguments = [&["--json", "--template", path.to_str().unwrap()], more].concat();
    let output = doctor(&arguments);
    let complained = String::from_utf8_lossy(&output.stderr);
    let report = serde_json::from_slice(&output.stdout).expect(&complained);
    (report, output.status.code())
}

fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/doctor")
        .join(name)
}

/// A file with this text, for one test.
fn file(name: &str, text: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, text).unwrap();
    path
}

fn lines(report: &Value) -> Vec<&str> {
    let lines = report["not_checked"].as_array().unwrap();
    lines.iter().map(|line| line.as_str().unwrap()).collect()
}

#[test]
fn healthy_deployments_have_no_findings() {
    for name in ["sam.yaml", "cdk.template.json", "plan.json"] {
        let (report, code) = report(&sample(name), &[]);
        assert_eq!(
            (&report["findings"], code),
            (&Value::Array(vec![]), Some(0)),
            "{name}"
        );
    }
}

#[test]
fn the_projects_own_template_is_healthy_with_each_kind_of_queue() {
    let template = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../template.yaml");
    let queue = "SourceQueue=arn:aws:sqs:eu-central-1:111122223333:orders";
    let both = format!("{queue},arn:aws:sqs:eu-central-1:111122223333:orders-dead");
    for (parameters, not_known) in [
        (vec!["SourceQueue=standard"], 0),
        (vec!["SourceQueue=fifo"], 0),
        (
            vec!["SourceQueue=fifo", "ReachesSqs=true", "FunctionTimeout=900"],
            0,
        ),
        (vec!["BatchSize=1000", "FunctionTimeout=300"], 0),
        (vec!["KeyRetentionDays=14", "DeadLetterRetentionDays=10"], 0),
        (
            vec![
                "SourceQueue=fifo",
                "KeyRetentionDays=28",
                "DeadLetterRetentionDays=10",
            ],
            0,
        ),
        (vec![queue], 1),
        (vec![&both], 1),
    ] {
        let options = parameters.iter().flat_map(|it| ["--parameter", *it]);
        let (report, code) = report(&template, &options.collect::<Vec<_>>());
        assert_eq!(
            (&report["findings"], code),
            (&Value::Array(vec![]), Some(0)),
            "{parameters:?}"
        );
        let lines = lines(&report);
        let lines = lines
            .iter()
            .filter(|line| !line.starts_with("the database:"));
        assert_eq!(lines.count(), not_known, "{parameters:?}: {report}");
    }
}

#[test]
fn what_is_not_known_is_named_with_what_to_give() {
    let text = std::fs::read_to_string(sample("sam.yaml")).unwrap();
    let text = text.replace("{ Type: Number, Default: 30 }", "{ Type: Number }");
    let path = file("unknown.yaml", &text);
    let (before, code) = report(&path, &[]);
    let line = "Timeout of Consumer: not known; pass --parameter FunctionTimeout=...";
    assert!(lines(&before).contains(&line), "{before}");
    assert_eq!(code, Some(0));
    let (after, code) = report(&path, &["--parameter", "FunctionTimeout=300"]);
    assert!(!lines(&after).contains(&line), "{after}");
    assert_eq!(
        (&after["findings"][0]["code"], code),
        (&"visibility-too-short".into(), Some(1))
    );
}

#[test]
fn a_template_without_a_consumer_is_not_called_healthy() {
    let (report, _) = report(&file("empty.json", r#"{"Resources": {}}"#), &[]);
    assert!(
        lines(&report).contains(&"queues: no function here reads one"),
        "{report}"
    );
}

#[test]
fn a_template_that_refers_to_itself_ends() {
    let text = "Resources:\n  Q: { Type: AWS::SQS::Queue, Properties: { QueueName: !Sub '${Q}x${Q}' } }\n  M:\n    \
                Type: AWS::Lambda::EventSourceMapping\n    Properties: { EventSourceArn: !GetAtt Q.Arn, FunctionName: f }\n";
    report(&file("circle.yaml", text), &[]);
}

#[test]
fn a_file_of_another_kind_is_refused_with_what_is_accepted() {
    for (name, text) in [
        ("text.txt", "hello"),
        ("broken.json", "{"),
        ("other.json", r#"{"a": 1}"#),
        ("list.yaml", "- a: b"),
    ] {
        let path = file(name, text);
        let output = doctor(&["--template", path.to_str().unwrap()]);
        let said = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(3), "{said}");
        for part in [name, "cdk.out", "terraform show -json"] {
            assert!(said.contains(part), "{said}");
        }
    }
    let missing = doctor(&["--template", "no-such-file.yaml"]);
    assert_eq!(missing.status.code(), Some(3));
}

#[test]
fn wrong_arguments_are_refused() {
    let path = sample("sam.yaml");
    let path = path.to_str().unwrap();
    for (arguments, code, part) in [
        (vec![], 3, "DATABASE_URL"),
        (
            vec!["--template", path, "--parameter", "FunctionTimeout"],
            2,
            "KEY=VALUE",
        ),
        (
            vec!["--template", path, "--parameter", "FunctionsTimeout=3"],
            3,
            "FunctionsTimeout",
        ),
    ] {
        let output = doctor(&arguments);
        let said = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{said}");
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn an_event_type_that_sam_does_not_have_is_found_at_its_line() {
    for kind in ["Sqs", "Kinesys", "RabbitMQ"] {
        let said = check(&LONE.replace("Type: SQS", &format!("Type: {kind}")));
        assert_eq!(said.found(), ["error event-type-unknown"]);
        assert_eq!(said.json()["findings"][0]["line"], 12);
    }
    assert!(
        check(&LONE.replace("Type: SQS", "Type: ScheduleV2"))
            .found()
            .is_empty()
    );
}

#[test]
fn the_last_line_names_what_was_checked() {
    let said = Folder::of(include_str!("sam.yaml")).run("t.yaml");
    assert_has(
        &said.text,
        &["No problems found in 1 mapping in the files.\n"],
    );
}
