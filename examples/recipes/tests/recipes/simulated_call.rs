//! "Testing a call" in docs/guide/testing.md, behind the simulator.

use crate::create_database;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::{Inbox, InboxEvent, InboxService, Message, handler_fn, once_json, sqlx};
use lambda_inbox_testkit::consumer::InProcess;
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::queue::{QueueConfig, Simulator};
use serde_json::Value;
use std::time::Duration;

const SKIP_DELAY: &str =
    "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'";

/// The call never gets a response, so only `check` can complete the message.
fn function(database: &TestDatabase) -> InProcess<InboxService, InboxEvent> {
    let charge = handler_fn(async |order: &Message<Value>, tx| {
        let call = once_json(tx, "charge", &order.body, async {
            Err("no response".into())
        });
        Ok(call.check(async { Ok(()) }).await?)
    });
    let inbox = Inbox::builder("sales", database.options());
    let inbox = inbox.key(JsonPointer::new("/id")).build().unwrap();
    InProcess::new(inbox.handler(charge))
}

fn queue_with_an_order() -> Simulator {
    let config = QueueConfig::builder()
        .max_receive_count(3)
        .visibility_timeout(Duration::from_secs(3600));
    let mut queue = Simulator::new(config.build().unwrap(), 1);
    queue.send(r#"{"id": 7}"#).unwrap();
    queue
}

#[tokio::test]
async fn the_virtual_clock_does_not_make_a_check_due() {
    let database = create_database().await;
    let mut queue = queue_with_an_order();
    let summary = queue.run_until_drained(&mut function(&database), 10).await;
    assert!(summary.drained);
    assert_eq!(queue.dead_letters().len(), 1);
}

#[tokio::test]
async fn a_check_runs_if_the_delay_is_skipped_between_two_polls() {
    let database = create_database().await;
    let mut connection = database.connect().await.unwrap();
    let mut function = function(&database);
    let mut queue = queue_with_an_order();

    queue.poll_once(&mut function).await.unwrap();
    assert_eq!(queue.in_queue().len(), 1);
    let skip_delay = sqlx::query(SKIP_DELAY);
    skip_delay.execute(&mut connection).await.unwrap();
    let summary = queue.run_until_drained(&mut function, 1).await;
    assert!(summary.drained && queue.dead_letters().is_empty());
}
