//! Dead letters go back to their queue, and nothing is booked twice.

use lambda_inbox_store::Fingerprint;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_tests::bank::{Bank, payment};
use lambda_inbox_tests::{Emulator, Function, Queue, QueueSettings, inboxctl, run_inboxctl};
use serde_json::{Value, json};
use std::time::Duration;

struct Redrive {
    bank: Bank,
    queue: Queue,
    consumer: Function,
    operate: Function,
}

impl Redrive {
    async fn new() -> Self {
        let emulator = Emulator::from_env();
        let bank = Bank::open().await;
        let queue = Queue::create(&emulator, "payments", QueueSettings::default()).await;
        let consumer = bank.function(&emulator).deploy().await;
        let operate = Function::builder(&emulator, "lambda-inbox-operate")
            .env("DATABASE_URL", bank.database.url())
            .timeout(Duration::from_secs(60))
            .deploy()
            .await;
        Self {
            bank,
            queue,
            consumer,
            operate,
        }
    }

    /// Runs `inboxctl redrive`, and returns how many letters were sent, booked before, and left.
    async fn run(&self, more: &[&str]) -> [u64; 3] {
        let (from, to) = (self.queue.dead_letters_url(), self.queue.url());
        let command = [
            "redrive",
            "--function",
            self.operate.name(),
            "--from",
            from,
            "--to",
            to,
        ];
        let answer =
            inboxctl(&[&command[..], &["--consumer", "payments", "--yes"], more].concat()).await;
        assert_eq!(answer["finished"], true, "{answer}");
        ["sent", "booked", "left"].map(|name| answer[name].as_u64().unwrap())
    }

    /// Runs `inboxctl explain`.
    async fn explain(&self, id: &str, more: &[&str]) -> Value {
        let command = [
            "explain",
            id,
            "--function",
            self.operate.name(),
            "--queue",
            self.queue.url(),
        ];
        inboxctl(&[&command[..], more].concat()).await
    }
}

/// The letter was booked, and only its deletion was lost.
#[tokio::test]
async fn a_dead_letter_that_was_booked_is_deleted_and_the_others_are_booked_once() {
    let mut test = Redrive::new().await;
    let booked = test.queue.send_dead_letter(&payment(1)).await;
    sqlx::query(
        "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint) \
         VALUES ('payments', 'sqs', $1, $2)",
    )
    .bind(&booked)
    .bind(Fingerprint::of_body(&payment(1)).as_bytes())
    .execute(&mut test.bank.connection)
    .await
    .unwrap();
    test.queue.send_dead_letter(&payment(2)).await;
    let unwanted = test.queue.send_dead_letter(&payment(3)).await;

    assert_eq!(test.run(&["--dry-run"]).await, [2, 1, 0]);
    // The look has hidden nothing.
    assert_eq!(
        test.run(&["--skip", &unwanted.to_uppercase()]).await,
        [1, 1, 1]
    );
    test.consumer.map(&test.queue, 10).await;
    test.bank.assert_booked_once([2]).await;
    test.queue.wait_until_empty().await;
    test.bank.assert_booked_once([2]).await;
    test.queue.assert_dead_letters([payment(3)]).await;
}

/// The function could not know that the payment was booked, so it reported the message until that was a dead letter.
#[tokio::test]
async fn a_message_whose_commit_was_not_answered_is_booked_once() {
    let mut test = Redrive::new().await;
    let options = test.bank.database.options();
    let proxy = Proxy::start(options.get_host(), options.get_port())
        .await
        .unwrap();
    let server = format!("{}:{}", options.get_host(), options.get_port());
    let url = test
        .bank
        .database
        .url()
        .replace(&server, &proxy.addr().to_string());
    let emulator = Emulator::from_env();
    let consumer = test
        .bank
        .function(&emulator)
        .env("DATABASE_URL", url)
        .deploy()
        .await;
    let first = event([Record::new(payment(1)).to_value()]);
    assert_eq!(
        consumer.invoke(&first).await.unwrap()["batchItemFailures"],
        json!([])
    );

    let id = test.queue.send_dead_letter(&payment(2)).await;
    // The connection that there is stays.
    proxy.refuse(true);
    let lost = proxy.lose_reply_to(b"; COMMIT");
    let delivery = event([Record::new(payment(2)).message_id(&id).to_value()]);
    let answer = consumer.invoke(&delivery).await.unwrap();
    assert_eq!(
        answer["batchItemFailures"],
        json!([{ "itemIdentifier": id }])
    );
    assert!(lost.fired());

    assert_eq!(test.run(&[]).await, [0, 1, 0]);
    test.bank.assert_booked_once([1, 2]).await;
    test.queue.assert_dead_letters([]).await;
}

/// As if a run had died after it had sent the letter back, and before it deleted it.
#[tokio::test]
async fn a_run_that_died_halfway_books_nothing_twice() {
    let mut test = Redrive::new().await;
    let id = test.queue.send_dead_letter(&payment(1)).await;
    let stamp = json!({ "DataType": "String", "StringValue": format!("v1;{id};1797000000000") });
    let copy = json!({
        "MessageBody": payment(1), "MessageAttributes": { "inbox-redrive": stamp },
    });
    test.queue.send_with(copy).await;

    assert_eq!(test.run(&[]).await, [1, 0, 0]);
    test.consumer.map(&test.queue, 10).await;
    test.queue.wait_until_empty().await;
    test.bank.assert_booked_once([1]).await;
    test.queue.assert_dead_letters([]).await;
}

#[tokio::test]
async fn people_can_ask_what_happened_to_a_dead_letter_and_it_stays_where_it_is() {
    let test = Redrive::new().await;
    for number in 2..15 {
        test.queue.send_dead_letter(&payment(number)).await;
    }
    let id = test.queue.send_dead_letter(&payment(1)).await;
    // By its MessageId, and by the number that the producer knows.
    for known_as in [&id, &lambda_inbox_tests::bank::id(1)] {
        let answer = test.explain(known_as, &[]).await;
        assert_eq!(answer["keys"], json!([]), "{answer}");
        assert_eq!(answer["queue"]["letter"]["message_id"], *id, "{answer}");
        assert_eq!(answer["queue"]["letter"]["body"], Value::Null);
    }
    let answer = test.explain(&id, &["--show-body"]).await;
    assert_eq!(answer["queue"]["letter"]["body"], payment(1));

    assert_eq!(test.run(&["--only", &id.to_uppercase()]).await, [1, 0, 13]);
    test.consumer.map(&test.queue, 10).await;
    test.queue.wait_until_empty().await;
    let answer = test.explain(&id, &[]).await;
    assert_eq!(answer["keys"][0]["message_id"], *id, "{answer}");
    assert_eq!(answer["queue"]["letter"], Value::Null, "{answer}");
    assert_eq!(answer["queue"]["letters_seen"], 13, "{answer}");
}

/// Else the messages that wait would become dead letters.
#[tokio::test]
async fn queues_that_were_swapped_are_refused() {
    let test = Redrive::new().await;
    test.queue.send(&payment(1)).await;
    let (from, to) = (test.queue.url(), test.queue.dead_letters_url());
    let command = format!(
        "redrive --from {from} --to {to} --consumer payments --yes --function {}",
        test.operate.name()
    );
    let refused = run_inboxctl(&Vec::from_iter(command.split(' ')), &[]).await;
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(said.contains("swap"), "{said}");
    assert_eq!(test.queue.depth().await, 1);
}
