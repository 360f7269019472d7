//! The test kit's other sources, and what its queue has learnt.

use crate::shop::{MINUTE, SECOND, Shop, booking};
use lambda_inbox::InboxEvent;
use lambda_inbox_testkit::consumer::{InProcess, Invocation, from_fn};
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, ReceiveError, Received, Simulator};
use lambda_inbox_testkit::source::{Delivered, Item, Mapping, Source};
use serde_json::json;
use std::time::{Duration, SystemTime};

#[tokio::test]
async fn a_mapping_of_each_source_delivers_twice() {
    let shop = Shop::open().await;
    let mut consumer = InProcess::<_, InboxEvent>::new(booking(shop.inbox()));
    let mut item = Item::new(1, "tea").key("a").header("ref", "r-1");
    (item.partition, item.id, item.sent_at) = (2, Some("o-1".into()), SystemTime::now());
    for (source, name, is_ordered) in [
        (Source::Kinesis, "kinesis", true),
        (Source::DynamoDb, "dynamodb", true),
        (Source::Kafka, "kafka", true),
        (Source::RabbitMq, "rabbitmq", false),
        (Source::ActiveMq, "activemq", false),
    ] {
        assert!(Source::ALL.contains(&source) && name.parse() == Ok(source));
        assert_eq!(
            (source.name(), &*source.to_string(), source.is_ordered()),
            (name, name, is_ordered)
        );
        let mut mapping = Mapping::new(source);
        (mapping.retries, mapping.timeout) = (Some(1), MINUTE);
        for _ in 0..2 {
            let delivered: Delivered = mapping.deliver(&[item.clone()], &mut consumer).await;
            assert_eq!((delivered.invocations, delivered.given_up.len()), (1, 0));
        }
    }
    assert_eq!(shop.bookings().await.len(), 5);
}

#[tokio::test]
async fn a_mapping_bisects_and_gives_up() {
    let batch = Vec::from_iter((0..4).map(|offset| Item::new(offset, "tea")));
    let mut consumer = from_fn(|event, _| {
        let kills = event["records"]["orders-0"]
            .as_array()
            .unwrap()
            .iter()
            .any(|it| it["offset"] == 2);
        async move {
            if kills {
                Invocation::Crashed
            } else {
                Invocation::success()
            }
        }
    });
    let mut mapping = Mapping::new(Source::Kafka);
    (mapping.retries, mapping.bisects, mapping.pause) = (Some(1), true, Duration::ZERO);
    assert_eq!(
        mapping.deliver(&batch, &mut consumer).await.given_up,
        batch[2..3]
    );
}

#[test]
fn a_test_receives_by_itself_and_moves_dead_letters() {
    let config = QueueConfig::builder()
        .delay(SECOND)
        .maximum_message_size(1_024)
        .max_receive_count(1);
    let mut queue = Simulator::new(config.build().unwrap(), 1);
    assert!(queue.send("x".repeat(2_000)).is_err());
    queue.send("tea").unwrap();
    queue.send(Outgoing::new("jam").delay(MINUTE)).unwrap();
    assert!(queue.receive(10).unwrap().is_empty());
    queue.advance(SECOND);
    let tea: Received = queue.receive(10).unwrap().remove(0);
    assert_eq!(tea.record["body"], "tea");
    queue.delete(&tea.receipt_handle).unwrap();
    assert_eq!(queue.delete("unknown"), Err(ReceiveError::UnknownHandle));

    queue.advance(MINUTE);
    let jam = queue.receive(10).unwrap().remove(0);
    queue
        .change_visibility(&jam.receipt_handle, Duration::ZERO)
        .unwrap();
    assert!(queue.receive(10).unwrap().is_empty());
    let mut dead = Simulator::new(
        QueueConfig::builder().queue_name("dead").build().unwrap(),
        2,
    );
    queue.move_dead_letters_to(&mut dead);
    assert_eq!(queue.redrive_from(&mut dead).len(), 1);
}

#[tokio::test]
async fn a_mapping_of_a_queue_filters() {
    let config = QueueConfig::builder()
        .batching_window(SECOND)
        .filter(json!({ "body": { "type": ["order"] } }));
    let mut queue = Simulator::new(config.build().unwrap(), 1);
    queue.send(json!({ "type": "order" })).unwrap();
    queue.send(json!({ "type": "ping" })).unwrap();
    let summary = queue
        .run_until_drained(&mut from_fn(|_, _| async { Invocation::success() }), 10)
        .await;
    assert!(summary.drained && summary.stats.filtered == 1);
}
