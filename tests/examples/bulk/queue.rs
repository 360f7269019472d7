//! A day of sales through a queue that delivers in any order and sometimes twice.

use std::collections::BTreeSet;
use std::time::Duration;

use lambda_inbox_testkit::queue::{QueueConfig, Simulator};

use super::sale::{POISONS, good};
use super::stock::{Function, assert_booked_once};

const SEED: u64 = 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// Of batching: duplicates turn up one by one.
const WINDOW: Duration = Duration::from_secs(20);
const INVOCATIONS_MAX: u64 = 100;

#[tokio::test]
async fn every_good_sale_is_counted_once_and_poison_ends_in_the_dead_letter_queue() {
    let sales: usize = 3_000;
    let poison_per_kind = 3;
    for function in Function::BOTH {
        for batch_size in [1_000, 10_000] {
            let context = format!("{function:?}, batches of {batch_size}");
            let mut world = function.world().await;
            let mut process = function.start(&world).await;
            let config = QueueConfig::builder()
                .batch_size(batch_size)
                .function_timeout(TIMEOUT)
                .visibility_timeout(TIMEOUT)
                .max_receive_count(3)
                .duplicate_rate(0.1)
                .shuffle(true)
                .build()
                .unwrap();
            let mut queue = Simulator::new(config, SEED);
            for n in 0..sales {
                queue.send(good(n)).unwrap();
            }
            let poison = POISONS
                .iter()
                .flat_map(|(_, body)| (0..poison_per_kind).map(body));
            let poison: BTreeSet<String> = poison.collect();
            for body in &poison {
                queue.send(body.as_str()).unwrap();
            }

            while queue.in_queue().len() > 0 {
                if queue.poll_once(&mut process).await.is_none() {
                    queue.advance(WINDOW);
                }
                let stats = queue.stats();
                assert!(stats.invocations < INVOCATIONS_MAX, "{context}: {stats:?}");
            }

            let stats = queue.stats();
            assert!(stats.duplicates_injected > 100, "{context}: {stats:?}");
            assert_booked_once(&mut world, 0..sales, &context).await;
            let dead = queue.dead_letters();
            assert_eq!(dead.len(), poison.len(), "{context}");
            let dead: BTreeSet<String> = dead.iter().map(|it| it.body().to_owned()).collect();
            assert_eq!(dead, poison, "{context}");
        }
    }
}
