//! The redrive reads a large DLQ to its end, and no further than it has to.

use crate::dry_run::{dlq, line};
use crate::redrive::{entries, sqs};
use crate::support::with_aws;
use serde_json::{Value, json};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use wiremock::matchers::header;
use wiremock::{Mock, MockServer, Request, ResponseTemplate};

const FLAGS: &str = "--key other --keys-kept 28d --json";

async fn answer_receives(
    sqs: &MockServer,
    answer: impl Fn(&Request) -> ResponseTemplate + Send + Sync + 'static,
) {
    let receive = Mock::given(header("x-amz-target", "AmazonSQS.ReceiveMessage"));
    let receive = receive.respond_with(answer).with_priority(1);
    receive.mount(sqs).await;
}

fn page(numbers: impl Iterator<Item = usize>) -> ResponseTemplate {
    let ids = numbers.map(|number| format!("m-{number}"));
    let messages = ids.map(|id| json!({ "MessageId": id, "ReceiptHandle": id, "Body": "tea" }));
    ResponseTemplate::new(200).set_body_json(json!({ "Messages": Vec::from_iter(messages) }))
}

#[tokio::test]
async fn a_scan_of_over_five_minutes_ends_although_sqs_prefers_messages_that_reappear() {
    assert_dry_run_ends(2_500, 2, FLAGS).await;
}

#[tokio::test]
async fn a_slow_dry_run_of_few_messages_ends_too_and_ignores_the_rate() {
    assert_dry_run_ends(950, 6, &format!("--per-second 1 {FLAGS}")).await;
}

/// Time passes on the queue's own clock.
async fn assert_dry_run_ends(count: usize, seconds_per_receive: u64, flags: &str) {
    let sqs = sqs(&count.to_string(), "0").await;
    let state = Mutex::new((0, vec![0; count]));
    answer_receives(&sqs, move |request| {
        let (now, visible_at) = &mut *state.lock().unwrap();
        *now += seconds_per_receive;
        if *now > 2_000 {
            return ResponseTemplate::new(400);
        }
        let timeout = request.body_json::<Value>().unwrap()["VisibilityTimeout"].as_u64();
        let visible = (0..count).filter(|number| visible_at[*number] <= *now);
        let numbers = Vec::from_iter(visible.take(10));
        for number in &numbers {
            visible_at[*number] = *now + timeout.unwrap();
        }
        page(numbers.into_iter())
    })
    .await;
    let line = line(&sqs, "orders", &format!("--dry-run {flags}"));
    let report = with_aws(&sqs, None, &line).json();
    assert_eq!(
        json!([report["sent"], report["finished"]]),
        json!([count, true])
    );
}

#[tokio::test]
async fn a_refused_receive_leaves_no_message_of_a_concurrent_one_hidden() {
    let sqs = sqs("5000", "0").await;
    let receives = AtomicUsize::new(0);
    answer_receives(&sqs, move |_| {
        match receives.fetch_add(1, Ordering::SeqCst) {
            100 => ResponseTemplate::new(400),
            number => page(number * 10..number * 10 + 10),
        }
    })
    .await;
    let line = line(&sqs, "orders", &format!("--dry-run {FLAGS}"));
    with_aws(&sqs, None, &line).failed(3);
    assert_eq!(entries(&sqs, "ReceiveMessage").await.len(), 110);
    let releases = entries(&sqs, "ChangeMessageVisibilityBatch").await;
    assert_eq!(releases.len(), 109);
}

#[tokio::test]
async fn only_stops_once_it_has_found_its_messages() {
    for (queue, flags, receives) in [
        ("orders", "--yes", 3),
        ("orders", "--dry-run", 3),
        ("orders.fifo", "--yes", 3),
        // The command must still find out whether the id to skip matches a message.
        ("orders", "--dry-run --skip m-45", 5),
    ] {
        let sqs = dlq(900, 900).await;
        let flags = format!("{flags} --only m-4 --only m-27 {FLAGS}");
        let report = with_aws(&sqs, None, &line(&sqs, queue, &flags)).json();
        let counts = ["sent", "left", "unseen", "finished", "reasons"].map(|name| &report[name]);
        assert_eq!(json!(counts), json!([2, 898, 0, true, {}]), "{flags}");
        assert_eq!(entries(&sqs, "ReceiveMessage").await.len(), receives);
    }
}
