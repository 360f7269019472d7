//! A set whose keys another function with the same consumer name has partly committed.

use super::sale::good;
use super::stock::Function;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_tests::{NONE, failures};
use serde_json::Value;

fn batch(queue: &str, sales: &[usize]) -> Value {
    event(sales.iter().map(|&n| {
        let outbox_id = format!("01a30c11-5e00-7abc-9def-{n:012}");
        let record = Record::new(good(n)).attribute("inbox-id", "String", outbox_id);
        record.message_id(format!("{queue}-{n}")).queue(queue)
    }))
}

#[tokio::test]
async fn only_the_messages_whose_keys_the_other_function_committed_fail() {
    for [first, second] in [Function::BOTH, [Function::Statement, Function::Bulk]] {
        let mut world = Function::Statement.world().await;
        let mut north = first.start(&world).await;
        let mut south = second.start(&world).await;
        assert_eq!(
            failures(&north.invoke(&batch("north", &[1, 2])).await),
            NONE
        );
        for _delivery in 0..2 {
            let response = south.invoke(&batch("south", &[1, 2, 3, 4])).await;
            assert_eq!(failures(&response), ["south-1", "south-2"], "{second:?}");
        }
        assert_eq!(world.count("sale").await, 4);
    }
}
