//! A failing message holds its FIFO group for days, with the settings that our templates deploy.

use crate::support::{World, invoke};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, InboxService, Message};
use lambda_inbox_testkit::consumer::{Invocation, from_fn};
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Simulator};
use serde_json::Value;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
const CUSTOMERS: usize = 20;

fn shipped_queue() -> Simulator {
    let list = include_str!("../../../../../deploy/alarms-and-rights.json");
    let list: Value = serde_json::from_str(list).unwrap();
    let number = |name: &str| list["defaults"][name].as_u64().unwrap();
    let config = QueueConfig::builder()
        .fifo(true)
        .content_based_deduplication(true)
        .batch_size(number("fifoBatchSize") as usize)
        .max_receive_count(number("fifoMaxReceiveCount") as u32)
        .visibility_timeout(Duration::from_secs(number("fifoVisibilityTimeout")))
        .retention(Duration::from_secs(number("fifoQueueRetention")));
    Simulator::new(config.build().unwrap(), 7)
}

/// A message such as `price 3` sets its customer's price, and `usage 5` bills five units.
async fn bill(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let mut words = message.body.split(' ');
    let sql = match words.next() {
        Some("price") => "UPDATE customer SET price = $2 WHERE id = $1",
        Some("usage") => "UPDATE customer SET balance = balance + price * $2 WHERE id = $1",
        _ => return Err("unknown command".into()),
    };
    let amount: i32 = words.next().unwrap_or_default().parse()?;
    let query = sqlx::query(sql).bind(message.group_id()).bind(amount);
    query.execute(tx).await?;
    Ok(())
}

async fn bad_release(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    match message.body.starts_with("price") {
        true => Err("this release cannot change a price".into()),
        false => bill(message, tx).await,
    }
}

fn send(queue: &mut Simulator, customer: usize, command: &str) {
    let body = format!("{command} from {customer} at {:?}", queue.now());
    let message = Outgoing::new(body).group(customer.to_string());
    queue.send(message).unwrap();
}

async fn run_for(time: Duration, queue: &mut Simulator, service: &InboxService) {
    let mut consumer = from_fn(async |event, time_left| {
        Invocation::failures(invoke(service, time_left, event).await.unwrap())
    });
    let until = queue.now() + time;
    while queue.now() < until {
        if queue.poll_once(&mut consumer).await.is_none() {
            queue.advance(Duration::from_secs(10));
        }
    }
}

async fn balances(world: &World) -> Vec<i32> {
    let query = sqlx::query_scalar("SELECT balance FROM customer ORDER BY id::int");
    query.fetch_all(&mut *world.shared().await).await.unwrap()
}

#[tokio::test]
async fn every_bill_is_right_after_a_bad_release_of_four_days_and_only_a_released_group_is_overtaken()
 {
    let world = World::new().await;
    let table = "CREATE TABLE customer AS SELECT n::text AS id, 10 AS price, 0 AS balance FROM generate_series(0, 19) AS n";
    sqlx::raw_sql(table)
        .execute(&mut world.admin().await)
        .await
        .unwrap();
    let bad = world.inbox().build().unwrap().text_handler(bad_release);
    let fixed = world.inbox().build().unwrap().text_handler(bill);
    let mut queue = shipped_queue();

    send(&mut queue, 3, "price 2");
    send(&mut queue, 11, "price 30");
    for _day in 0..4 {
        (0..CUSTOMERS).for_each(|customer| send(&mut queue, customer, "usage 1"));
        run_for(24 * HOUR, &mut queue, &bad).await;
    }
    let mut expected = vec![40; CUSTOMERS];
    (expected[3], expected[11]) = (0, 0);
    assert_eq!(balances(&world).await, expected);

    run_for(HOUR / 6, &mut queue, &fixed).await;
    (expected[3], expected[11]) = (8, 120);
    assert_eq!(balances(&world).await, expected);
    assert!(queue.dead_letters().is_empty());

    // The second hopeless message is too new to be released.
    for (customer, time) in [(5, 3 * HOUR), (6, HOUR)] {
        send(&mut queue, customer, "refund 1");
        send(&mut queue, customer, "usage 1");
        run_for(time, &mut queue, &fixed).await;
    }
    queue.set_max_receive_count(22);
    run_for(Duration::from_secs(420), &mut queue, &fixed).await;
    expected[5] += 10;
    assert_eq!(balances(&world).await, expected);
    assert_eq!((queue.dead_letters().len(), queue.in_queue().len()), (1, 2));
}
