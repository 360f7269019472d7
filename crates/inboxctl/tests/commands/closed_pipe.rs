//! Commands whose output goes to a pipe that its reader has closed, as with `| head`.

use crate::support::World;
use std::io::{PipeWriter, Write, pipe};
use std::process::{Command, Stdio};

fn closed_pipe() -> PipeWriter {
    let (_, writer) = pipe().unwrap();
    writer
}

fn command(line: &str, input: &[u8]) -> Command {
    let (stdin, mut writer) = pipe().unwrap();
    writer.write_all(input).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_inboxctl"));
    command.args(line.split(' ')).stdin(stdin).env_clear();
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    command.env("AWS_ENDPOINT_URL", "http://127.0.0.1:9");
    command
}

/// Returns the exit code and standard error.
fn with_closed_stdout(command: &mut Command) -> (Option<i32>, String) {
    let output = command.stdout(closed_pipe()).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    (output.status.code(), log)
}

#[tokio::test]
async fn a_successful_command_ends_quietly_with_141() {
    let world = World::migrated().await;
    for line in [
        "completions zsh",
        "failures",
        "status --json",
        "status --watch",
        "ui --no-open --port 0",
        "migrate --print",
    ] {
        let mut command = command(line, b"");
        let ended = with_closed_stdout(command.env("DATABASE_URL", world.database.url()));
        assert_eq!(ended, (Some(141), String::new()), "{line}");
    }
}

#[test]
fn a_failure_keeps_its_exit_code() {
    let template = concat!(env!("CARGO_MANIFEST_DIR"), "/../../template.yaml");
    for flags in ["", " --json"] {
        let line = format!("doctor --parameter KeyRetentionDays=3{flags} --template");
        let ended = with_closed_stdout(command(&line, b"").arg(template));
        assert_eq!(ended, (Some(1), String::new()), "{line}");
    }
    // The first key is printed before the second record fails.
    let event = br#"{"Records": [{"messageId": "a", "body": "{\"id\": 7}"}, {"messageId": "b", "body": "{}"}]}"#;
    let (code, log) = with_closed_stdout(&mut command("key --by json:/id", event));
    assert_eq!(code, Some(3), "{log}");
}

#[tokio::test]
async fn a_closed_standard_error_changes_neither_the_work_nor_the_exit_code() {
    let mut world = World::migrated().await;
    world.key("payments", "order", "order-7").await;
    for (line, input, code) in [
        // It logs the deletion, and fails the second time.
        ("forget order-7 --consumer payments --yes", &b""[..], 0),
        ("forget order-7 --consumer payments --yes", b"", 3),
        // It prints an error about the encoding.
        ("key --by json:/id", b"{\"id\": \"\xe9\"}", 3),
    ] {
        let mut command = command(line, input);
        command.env("DATABASE_URL", world.database.url());
        let status = command.stdout(Stdio::null()).stderr(closed_pipe()).status();
        assert_eq!(status.unwrap().code(), Some(code), "{line}");
    }
    assert_eq!(world.keys().await, 0);
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_is_an_error() {
    let full = std::fs::File::options().write(true).open("/dev/full");
    let mut command = command("migrate --print", b"");
    let output = command.stdout(full.unwrap()).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(3), "{log}");
    assert!(log.contains("cannot write to standard output"), "{log}");
}
