//! No letter of a FIFO queue goes back before an earlier one of its group, however long the redrive takes.

use lambda_inbox_tests::bank::Bank;
use lambda_inbox_tests::{Emulator, Function, Queue, QueueSettings, run_inboxctl};
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};

/// Both have the same length, so the request's Content-Length stays right.
const FIVE_MINUTES: &str = "\"VisibilityTimeout\":300";
const ONE_SECOND: &str = "\"VisibilityTimeout\":  1";

/// Starts a way to the emulator on which the letters of the first receive show again after a second instead of five
/// minutes. Returns its URL, and whether that receive has passed.
async fn hurried_sqs() -> (String, Arc<AtomicBool>) {
    let emulator = std::env::var("AWS_ENDPOINT_URL")
        .unwrap()
        .replace("http://", "");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let is_done = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&is_done);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(&emulator).await.unwrap();
            tokio::spawn(pass_on(client, server, Arc::clone(&shared)));
        }
    });
    (url, is_done)
}

async fn pass_on(client: TcpStream, server: TcpStream, is_done: Arc<AtomicBool>) {
    let (mut requests, mut to_client) = client.into_split();
    let (mut answers, mut to_server) = server.into_split();
    tokio::spawn(async move { copy(&mut answers, &mut to_client).await });
    let mut bytes = vec![0; 1 << 16];
    while let Ok(count @ 1..) = requests.read(&mut bytes).await {
        let mut text = String::from_utf8_lossy(&bytes[..count]).into_owned();
        if text.contains(FIVE_MINUTES) && !is_done.swap(true, Ordering::SeqCst) {
            text = text.replace(FIVE_MINUTES, ONE_SECOND);
        }
        _ = to_server.write_all(text.as_bytes()).await;
    }
}

/// The first letter of a body is its message group.
async fn send(letters: &Queue, body: &str, attributes: &[(&str, &str)]) {
    let attributes = attributes.iter().map(|(name, value)| {
        (
            (*name).to_owned(),
            json!({ "DataType": "String", "StringValue": value }),
        )
    });
    let attributes: Map<String, Value> = attributes.collect();
    let letter = json!({
        "MessageBody": body, "MessageGroupId": body[..1], "MessageDeduplicationId": body,
        "MessageAttributes": attributes,
    });
    letters.send_with(letter).await;
}

#[tokio::test]
async fn a_group_that_was_left_stays_left_when_its_letters_show_again_and_in_the_next_call() {
    let emulator = Emulator::from_env();
    let bank = Bank::open().await;
    let settings = QueueSettings {
        fifo: true,
        ..QueueSettings::default()
    };
    let queue = Queue::create(&emulator, "payments", settings).await;
    let (from, to) = (queue.dead_letters_url(), queue.url());
    let letters = Queue::at(&emulator, from, to).await;
    // The first receive gets these ten.
    let no_room = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"].map(|name| (name, "x"));
    let stamp = [("inbox-redrive", "v1;first;1797000000000")];
    send(&letters, "x1", &no_room).await;
    send(&letters, "y1", &stamp).await;
    for number in 1..=8 {
        send(&letters, &format!("z{number}"), &[]).await;
    }
    send(&letters, "x2", &[]).await;
    // As if y1 had gone back and failed again.
    send(&letters, "y1-again", &stamp).await;
    send(&letters, "y2", &[]).await;

    let (sqs, was_hurried) = hurried_sqs().await;
    let operate = Function::builder(&emulator, "lambda-inbox-operate")
        .env("DATABASE_URL", bank.database.url())
        .timeout(Duration::from_secs(60))
        .deploy()
        .await;
    let command = format!(
        "redrive --from {from} --to {to} --consumer payments --key message-id --yes --json --function {}",
        operate.name()
    );
    let command: Vec<&str> = command.split(' ').collect();
    for expected in [[9, 4], [2, 2]] {
        let output = run_inboxctl(&command, &[("AWS_ENDPOINT_URL_SQS", &sqs)]).await;
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!([&answer["sent"], &answer["left"]], expected, "{answer}");
    }
    assert!(was_hurried.load(Ordering::SeqCst));
    queue
        .assert_dead_letters(["x1", "x2"].map(str::to_owned))
        .await;
}
