//! A FIFO queue: what cannot be carried out yet holds its own group up, and no other.

use lambda_inbox_tests::bank::{Bank, payment};
use lambda_inbox_tests::{
    Emulator, Function, Queue, QueueSettings, database, eventually, inboxctl,
};
use serde_json::json;
use sqlx::PgConnection;
use std::time::Duration;

#[tokio::test]
async fn a_failed_command_holds_up_its_group_alone_and_order_is_kept() {
    let emulator = Emulator::from_env();
    let (database, mut connection) = database(include_str!("../fixtures/fifo/schema.sql")).await;
    let settings = QueueSettings {
        max_receive_count: 50,
        fifo: true,
        ..QueueSettings::default()
    };
    let queue = Queue::create(&emulator, "commands", settings).await;
    let function = Function::builder(&emulator, "fifo")
        .env("DATABASE_URL", database.url())
        .deploy()
        .await;
    function.map(&queue, 10).await;
    for account in ["held", "free"] {
        send(&queue, account, 1, json!({ "action": "open" })).await;
    }
    assert_carried_out(&mut connection, "held", &[1]).await;
    assert_carried_out(&mut connection, "free", &[1]).await;
    queue.wait_until_empty().await;
    hold(&mut connection, true).await;

    for account in ["held", "free"] {
        for number in 2..=4 {
            send(
                &queue,
                account,
                number,
                json!({ "action": "deposit", "amount": 100 }),
            )
            .await;
        }
        send(
            &queue,
            account,
            5,
            json!({ "action": "withdraw", "amount": 300 }),
        )
        .await;
        send(&queue, account, 6, json!({ "action": "close" })).await;
    }
    assert_carried_out(&mut connection, "free", &[1, 2, 3, 4, 5, 6]).await;
    eventually("commands that wait", 5, async || queue.depth().await).await;
    assert_carried_out(&mut connection, "held", &[1]).await;

    hold(&mut connection, false).await;
    assert_carried_out(&mut connection, "held", &[1, 2, 3, 4, 5, 6]).await;
    queue.wait_until_empty().await;
    queue.assert_dead_letters([]).await;
    function.assert_counted("account-commands", 12).await;
}

/// This cannot show the order, because LocalStack, unlike AWS, delivers messages that are behind an
/// invisible one.
#[tokio::test]
async fn only_a_poison_message_that_is_retried_sooner_reaches_the_dead_letter_queue() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let settings = QueueSettings {
        visibility: Duration::from_secs(20),
        max_receive_count: 4,
        fifo: true,
    };
    let queue = Queue::create(&emulator, "payments", settings).await;
    let poison = "<payment/>".to_owned();
    let bodies = std::iter::once(poison.clone()).chain((1..=12).map(payment));
    for (number, body) in bodies.enumerate() {
        let input = json!({
            "MessageBody": body, "MessageGroupId": "till",
            "MessageDeduplicationId": number.to_string(),
        });
        queue.send_with(input).await;
    }
    let function = bank.function(&emulator);
    let function = function.env("LAMBDA_INBOX_POISON_RETRY_S", "1");
    let function = function.deploy().await;
    function.map(&queue, 10).await;

    bank.assert_booked_once(1..=12).await;
    queue.wait_until_empty().await;
    queue.assert_dead_letters([poison]).await;
}

#[tokio::test]
async fn dead_letters_go_back_in_the_order_of_their_groups() {
    let emulator = Emulator::from_env();
    let (database, mut connection) = database(include_str!("../fixtures/fifo/schema.sql")).await;
    let settings = QueueSettings {
        fifo: true,
        ..QueueSettings::default()
    };
    let queue = Queue::create(&emulator, "commands", settings).await;
    let (from, to) = (queue.dead_letters_url(), queue.url());
    let letters = Queue::at(&emulator, from, to).await;
    let numbers: Vec<i64> = (1..=12).collect();
    for number in &numbers {
        for account in ["one", "other"] {
            let command = match number {
                1 => json!({ "action": "open" }),
                _ => json!({ "action": "deposit", "amount": 100 }),
            };
            send(&letters, account, *number, command).await;
        }
    }
    let url = database.url();
    let operate = Function::builder(&emulator, "lambda-inbox-operate")
        .env("DATABASE_URL", &url)
        .timeout(Duration::from_secs(60))
        .deploy()
        .await;
    let command = ["redrive", "--from", from, "--to", to, "--yes"];
    let more = [
        "--consumer",
        "account-commands",
        "--function",
        operate.name(),
        "--key",
        "message-id",
    ];
    let command = [&command[..], &more].concat();
    // SQS does not show the last ones of a group before the others are gone.
    let look = inboxctl(&[&command[..], &["--dry-run"]].concat()).await;
    let number = |name: &str| look[name].as_u64().unwrap();
    assert_eq!(number("sent") + number("unseen"), 24, "{look}");
    assert!(number("unseen") > 0, "{look}");
    let answer = inboxctl(&command).await;
    assert_eq!(answer["sent"], 24, "{answer}");

    let function = Function::builder(&emulator, "fifo")
        .env("DATABASE_URL", url)
        .deploy()
        .await;
    function.map(&queue, 10).await;
    for account in ["one", "other"] {
        assert_carried_out(&mut connection, account, &numbers).await;
    }
    queue.assert_dead_letters([]).await;
}

pub(crate) async fn send(
    queue: &Queue,
    account: &str,
    number: i64,
    mut command: serde_json::Value,
) {
    command["account"] = account.into();
    command["number"] = number.into();
    let input = json!({
        "MessageBody": command.to_string(), "MessageGroupId": account,
        "MessageDeduplicationId": format!("{account}-{number}"),
    });
    queue.send_with(input).await;
}

/// Returns when these commands have been carried out, each once and in this order, and no other.
pub(crate) async fn assert_carried_out(
    connection: &mut PgConnection,
    account: &str,
    numbers: &[i64],
) {
    eventually("commands", numbers.to_vec(), async || {
        sqlx::query_scalar("SELECT number FROM account_entry WHERE account = $1 ORDER BY seq")
            .bind(account)
            .fetch_all(&mut *connection)
            .await
            .unwrap()
    })
    .await;
}

async fn hold(connection: &mut PgConnection, on: bool) {
    sqlx::query("UPDATE account SET on_hold = $1 WHERE id = 'held'")
        .bind(on)
        .execute(connection)
        .await
        .unwrap();
}
