//! A program that polls is configured by its environment. So such a case runs in a process of its own: this test once more.

use crate::case::Case;
use crate::finding::{Finding, Rule};
use crate::published::{NAME, judge_outbox};
use crate::world::World;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

/// An emulator of SQS, and its address. It ends when this process does, which closes its input.
pub(crate) static SQS: LazyLock<(Child, String)> = LazyLock::new(|| {
    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../localstack/with_ministack"
    );
    let mut emulator = Command::new(script)
        .args(["sh", "-c", "echo $AWS_ENDPOINT_URL; cat"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let address = BufReader::new(emulator.stdout.take().unwrap())
        .lines()
        .next();
    assert!(address.is_some(), "{script} does not start");
    (emulator, address.unwrap().unwrap())
});

pub(crate) async fn run(seed: u64, case: &Case) -> Result<(), Finding> {
    let mut world = World::new().await;
    let suffix = if case.is_fifo() { ".fifo" } else { "" };
    let url = world.database.url();
    let process = tokio::task::spawn_blocking(move || {
        let (_, sqs) = &*SQS;
        Command::new(std::env::current_exe().unwrap())
            .arg("whatever_a_handler_does_each_message_has_one_effect")
            .env_clear()
            .envs(std::env::vars().filter(|(name, _)| name.starts_with("HOSTILE_")))
            .envs([NAME, "HOSTILE_SEED"].map(|name| (name, seed.to_string())))
            .env("HOSTILE_SOURCE", "sqs")
            .env("DATABASE_URL", url)
            .env(
                "LAMBDA_INBOX_QUEUE_URL",
                format!("{sqs}/000000000000/live-{seed}{suffix}"),
            )
            .env("AWS_ENDPOINT_URL", sqs)
            .env("AWS_REGION", "eu-central-1")
            .env("AWS_ACCESS_KEY_ID", "test")
            .env("AWS_SECRET_ACCESS_KEY", "test")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .output()
    });
    let ended = process.await.unwrap().unwrap();
    let effects = world.effects().await;
    let result = match ended.status.success() && effects.len() == case.messages.len() {
        true => judge_outbox(case, &mut world, &effects).await,
        false => Err(Finding::new(
            Rule::Polled,
            String::from_utf8_lossy(&ended.stdout),
        )),
    };
    world.database.drop_now().await.unwrap();
    result
}
