//! The test kit's simulated queue.

use crate::shop::{DAY, MINUTE, SECOND, Shop, booking};
use lambda_inbox::InboxEvent;
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation, from_fn};
use lambda_inbox_testkit::queue::{
    BatchFailure, InvocationTime, Outgoing, QueueConfig, SendError, Simulator, Verdict,
};
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};

#[tokio::test]
async fn a_queue_with_duplicates_is_drained() {
    let shop = Shop::open().await;
    let config = QueueConfig::builder()
        .max_receive_count(3)
        .duplicate_rate(0.3)
        .shuffle(true)
        .build()
        .unwrap();
    let mut queue = Simulator::new(config, 42);
    let tea = queue.send("tea").unwrap();
    let poison = queue.send(String::from("poison")).unwrap();
    queue.send(json!(7)).unwrap();
    let mut consumer = InProcess::<_, InboxEvent>::new(booking(shop.inbox()));
    let summary = queue.run_until_drained(&mut consumer, 100).await;
    assert!(summary.drained && summary.stats.sent == 3);
    assert!(queue.deliver_again(&tea));
    assert!(
        queue
            .run_until_drained(&mut &mut consumer, 100)
            .await
            .drained
    );
    assert_eq!(shop.bookings().await, ["7", "tea"]);
    assert_eq!(queue.dead_letters()[0].id(), poison);
    let redriven = queue.redrive().remove(0);
    assert!(redriven.dead_letter_id == poison && redriven.message_id != poison);
}

#[tokio::test]
async fn a_fifo_queue_is_polled_step_by_step() {
    struct Crashes;
    impl Consumer for Crashes {
        async fn invoke(&mut self, _: Value, _: Duration) -> Invocation {
            Invocation::Crashed
        }
    }
    let start = UNIX_EPOCH + DAY * 20_000;
    let config = QueueConfig::builder()
        .queue_name("orders.fifo")
        .fifo(true)
        .content_based_deduplication(true)
        .visibility_timeout(MINUTE)
        .function_timeout(SECOND * 10)
        .max_receive_count(None)
        .retention(DAY)
        .dead_letter_retention(DAY * 2)
        .batch_size(5)
        .report_batch_item_failures(true)
        .invocation_time(InvocationTime::Zero)
        .clock_start(start);
    let mut queue = Simulator::new(config.build().unwrap(), 1);
    assert_eq!(queue.send("tea"), Err(SendError::GroupMissing));
    let message = Outgoing::new("tea")
        .group("g")
        .deduplication_id("d")
        .attribute("tenant", "String", "north")
        .binary_attribute("seal", [1])
        .trace_header("Root=1-67891233-abcdef012345678912345678");
    let id = queue.send(message).unwrap();
    let stored = queue.in_queue().next().unwrap();
    assert_eq!((stored.body(), stored.receive_count()), ("tea", 0));
    assert_eq!(
        [
            stored.group(),
            stored.deduplication_id(),
            stored.attribute("tenant")
        ],
        ["g", "d", "north"].map(Some)
    );
    assert_eq!(
        [stored.sent_at(), stored.visible_at(), queue.now()],
        [start; 3]
    );

    queue.throttle_next(1);
    for failure in [BatchFailure::Throttled, BatchFailure::Crashed] {
        assert_eq!(
            queue.poll_once(&mut Crashes).await.unwrap().verdict,
            Verdict::Failed(failure)
        );
        queue.advance(MINUTE * 2);
    }
    let mut works = from_fn(|_, _| async { Invocation::json(&json!({ "batchItemFailures": [] })) });
    let poll = queue.poll_once(&mut works).await.unwrap();
    assert_eq!((poll.verdict, poll.deleted), (Verdict::Complete, vec![id]));
    assert_eq!(
        (
            queue.stats().throttles,
            queue.stats().crashes,
            queue.in_queue().len()
        ),
        (1, 1, 0)
    );
}
