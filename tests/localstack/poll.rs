//! The same binaries outside of Lambda: they poll their queue themselves.

use crate::fifo::{assert_carried_out, send};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_tests::bank::{Bank, payment};
use lambda_inbox_tests::{Emulator, Program, Queue, QueueSettings, database, eventually};
use serde_json::json;
use sqlx::PgConnection;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);

fn settings(visibility: Duration) -> QueueSettings {
    QueueSettings {
        visibility,
        max_receive_count: 100,
        ..QueueSettings::default()
    }
}

/// Nobody can pay this shop until the connection is dropped.
async fn lock(bank: &Bank, shop: &str) -> PgConnection {
    let mut connection = bank.database.connect().await.unwrap();
    let lock = "BEGIN; SELECT FROM account WHERE id = 'SHOP' FOR UPDATE".replace("SHOP", shop);
    sqlx::raw_sql(sqlx::AssertSqlSafe(lock))
        .execute(&mut connection)
        .await
        .unwrap();
    connection
}

#[tokio::test]
async fn a_program_that_is_killed_again_and_again_books_each_payment_once() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let queue = Queue::create(&emulator, "payments", settings(Duration::from_secs(30))).await;
    for number in 0..60 {
        queue.send(&payment(number)).await;
    }
    let url = bank.database.url();
    let variables = [("DATABASE_URL", url.as_str())];
    for booked in [5, 20, 35] {
        let mut program = Program::poll(&emulator, "payments", &queue, &variables);
        eventually("that some are booked", true, async || {
            bank.booked().await.len() >= booked
        })
        .await;
        program.kill();
    }
    let _program = Program::poll(&emulator, "payments", &queue, &variables);
    bank.assert_booked_once(0..60).await;
    queue.wait_until_empty().await;
    bank.assert_booked_once(0..60).await;
    queue.assert_dead_letters([]).await;
    bank.wait_for_rows("lambda_inbox.inbox_reader", 1).await;
}

/// The queue itself would deliver them again after an hour.
#[tokio::test]
async fn a_program_that_is_told_to_stop_finishes_its_message_and_gives_the_others_back() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let queue = Queue::create(&emulator, "payments", settings(HOUR)).await;
    let lock = lock(&bank, "till").await;
    for number in 0..5 {
        queue.send(&payment(number)).await;
    }
    let url = bank.database.url();
    let variables = [
        ("DATABASE_URL", url.as_str()),
        ("LAMBDA_INBOX_CONNECTIONS", "1"),
    ];
    let mut program = Program::poll(&emulator, "payments", &queue, &variables);
    bank.wait_until_a_handler_waits().await;
    program.terminate();
    // The signal must be there before the handler goes on.
    tokio::time::sleep(Duration::from_secs(1)).await;
    drop(lock);
    assert!(program.ended().await.success());
    let booked = bank.booked().await.len();
    assert!((1..5).contains(&booked), "{booked} booked");
    queue.take(5 - booked).await;
    assert_eq!(queue.depth().await, 0);
}

#[tokio::test]
async fn nobody_else_gets_a_message_while_its_batch_runs_longer_than_the_queue_hides_it() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let queue = Queue::create(&emulator, "payments", settings(Duration::from_secs(5))).await;
    let slow = "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS \
                'BEGIN PERFORM pg_sleep(45); RETURN new; END'; \
                CREATE TRIGGER slow BEFORE INSERT ON payment FOR EACH ROW EXECUTE FUNCTION slow()";
    sqlx::raw_sql(slow)
        .execute(&mut bank.connection)
        .await
        .unwrap();
    queue.send(&payment(1)).await;
    // This one is done at once.
    queue.send("no payment").await;
    let url = bank.database.url();
    let variables = [
        ("DATABASE_URL", url.as_str()),
        ("LAMBDA_INBOX_TIME_LIMIT_S", "120"),
    ];
    let _program = Program::poll(&emulator, "payments", &queue, &variables);
    eventually("handlers at work", 1, async || {
        let at_work = "SELECT count(*) FROM pg_stat_activity \
                       WHERE datname = current_database() AND wait_event = 'PgSleep'";
        let at_work: i64 = sqlx::query_scalar(at_work)
            .fetch_one(&mut bank.connection)
            .await
            .unwrap();
        at_work
    })
    .await;
    // Each waits for ten seconds.
    for _ in 0..4 {
        assert_eq!(queue.receive().await, None);
    }
    bank.assert_booked_once([1]).await;
    eventually("messages left", 1, async || queue.depth().await).await;
}

#[tokio::test]
async fn what_fails_stays_in_the_queue_and_the_rest_of_its_batch_does_not() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let queue = Queue::create(&emulator, "payments", settings(HOUR)).await;
    for number in 0..4 {
        queue.send(&payment(number)).await;
    }
    queue.send("no payment").await;
    let url = bank.database.url();
    let variables = [("DATABASE_URL", url.as_str())];
    let _program = Program::poll(&emulator, "payments", &queue, &variables);
    bank.assert_booked_once(0..4).await;
    eventually("messages left", 1, async || queue.depth().await).await;
}

#[tokio::test]
async fn a_program_whose_database_has_no_tables_ends_before_it_takes_a_message() {
    let emulator = Emulator::from_env();
    let database = TestDatabase::create().await.unwrap();
    let queue = Queue::create(&emulator, "payments", settings(HOUR)).await;
    queue.send(&payment(1)).await;
    let url = database.url();
    let variables = [("DATABASE_URL", url.as_str())];
    let mut program = Program::poll(&emulator, "payments", &queue, &variables);
    assert!(!program.ended().await.success());
    // It is not hidden.
    queue.take(1).await;
}

/// With a single receive, a message that was received in vain is a dead letter.
#[tokio::test]
async fn without_a_database_messages_stay_in_the_queue_and_keep_their_receives() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let settings = QueueSettings {
        max_receive_count: 1,
        ..settings(Duration::from_secs(5))
    };
    let queue = Queue::create(&emulator, "payments", settings).await;
    let options = bank.database.options();
    let proxy = Proxy::start(options.get_host(), options.get_port())
        .await
        .unwrap();
    let server = format!("{}:{}", options.get_host(), options.get_port());
    let url = bank.database.url();
    let url = url.replace(&server, &proxy.addr().to_string());
    let variables = [("DATABASE_URL", url.as_str())];
    let _program = Program::poll(&emulator, "payments", &queue, &variables);
    queue.send(&payment(1)).await;
    bank.assert_booked_once([1]).await;
    // Until its batch has ended, the program still uses its connection, and would notice the cut without a message.
    queue.wait_until_empty().await;

    proxy.refuse(true);
    proxy.cut();
    // By this one the program learns that there is no database.
    queue.send(&payment(2)).await;
    let refused = proxy.connections() + 2;
    eventually("that it tries to connect", true, async || {
        proxy.connections() > refused
    })
    .await;
    for number in 3..=5 {
        queue.send(&payment(number)).await;
    }
    let refused = proxy.connections() + 1;
    eventually("that it tries again", true, async || {
        proxy.connections() > refused
    })
    .await;
    proxy.refuse(false);
    bank.assert_booked_once([1, 3, 4, 5]).await;
    queue.assert_dead_letters([payment(2)]).await;
}

#[tokio::test]
async fn two_programs_on_a_fifo_queue_keep_the_order_of_each_group_though_one_is_killed() {
    let emulator = Emulator::from_env();
    let (database, mut connection) = database(include_str!("../fixtures/fifo/schema.sql")).await;
    let settings = QueueSettings {
        fifo: true,
        ..settings(Duration::from_secs(30))
    };
    let queue = Queue::create(&emulator, "commands", settings).await;
    let accounts = ["a", "b", "c", "d"];
    for account in accounts {
        send(&queue, account, 1, json!({ "action": "open" })).await;
        for number in 2..=8 {
            let deposit = json!({ "action": "deposit", "amount": 100 });
            send(&queue, account, number, deposit).await;
        }
        let all = json!({ "action": "withdraw", "amount": 700 });
        send(&queue, account, 9, all).await;
    }
    let url = database.url();
    let variables = [("DATABASE_URL", url.as_str())];
    let mut program = Program::poll(&emulator, "fifo", &queue, &variables);
    let _other = Program::poll(&emulator, "fifo", &queue, &variables);
    eventually("that something is carried out", true, async || {
        let count = "SELECT count(*) FROM account_entry";
        let count: i64 = sqlx::query_scalar(count)
            .fetch_one(&mut connection)
            .await
            .unwrap();
        count > 3
    })
    .await;
    program.kill();
    for account in accounts {
        assert_carried_out(&mut connection, account, &[1, 2, 3, 4, 5, 6, 7, 8, 9]).await;
    }
    queue.wait_until_empty().await;
}
