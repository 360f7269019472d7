//! Random FIFO traffic with failures, busy keys, short deadlines and second deliveries: whatever
//! happens, what has committed of a group is a prefix of what was sent, in order, each once.

use crate::support::{World, invoke};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{Handler, HandlerError, InboxService, Message};
use lambda_inbox_testkit::consumer::{Consumer, Invocation};
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Simulator};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::Value;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

const POLLS_MAX: usize = 60;

#[derive(Clone, Debug)]
struct Traffic {
    /// The group of each message, in sending order.
    groups: Vec<u8>,
    /// How often each message fails before it works.
    failures: Vec<u8>,
    /// Which of a poll's messages another delivery holds, by turns.
    busy: Vec<Option<usize>>,
    /// Which of a poll's messages stands in it a second time, at the end, by turns.
    copies: Vec<Option<usize>>,
    /// How much time each invocation has, by turns.
    time_left: Vec<Duration>,
    connections: usize,
    seed: u64,
}

fn traffic() -> impl Strategy<Value = Traffic> {
    let time_left = prop_oneof![
        4 => Just(Duration::from_secs(60)),
        1 => Just(Duration::from_millis(900)),
        1 => Just(Duration::from_millis(1010)),
    ];
    (
        proptest::collection::vec((0..4_u8, prop_oneof![4 => Just(0_u8), 1 => 1..3_u8]), 1..24),
        proptest::collection::vec(proptest::option::weighted(0.2, 0..10_usize), 4),
        proptest::collection::vec(proptest::option::weighted(0.3, 0..10_usize), 4),
        proptest::collection::vec(time_left, 4),
        1..4_usize,
        any::<u64>(),
    )
        .prop_map(|(messages, busy, copies, time_left, connections, seed)| {
            let (groups, failures) = messages.into_iter().unzip();
            Traffic {
                groups,
                failures,
                busy,
                copies,
                time_left,
                connections,
                seed,
            }
        })
}

/// Fails as often as it is told to for each message; else takes its effect down.
struct Flaky {
    failures: Mutex<HashMap<String, u8>>,
}

impl Handler<String> for Flaky {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        sqlx::query("INSERT INTO ordered (group_id, message) VALUES ($1, $2)")
            .bind(message.group_id())
            .bind(&message.body)
            .execute(connection)
            .await?;
        let mut failures = self.failures.lock().unwrap();
        match failures.get_mut(&message.body) {
            Some(left) if *left > 0 => {
                *left -= 1;
                Err("not yet".into())
            }
            _ => Ok(()),
        }
    }
}

struct Driver<'a> {
    world: &'a World,
    service: InboxService,
    traffic: &'a Traffic,
    polls: usize,
}

impl Consumer for Driver<'_> {
    async fn invoke(&mut self, mut event: Value, _: Duration) -> Invocation {
        let turn = self.polls % self.traffic.busy.len();
        self.polls += 1;
        let records = event["Records"].as_array_mut().unwrap();
        let copy = self.traffic.copies[turn].and_then(|index| records.get(index));
        records.extend(copy.cloned());
        let busy = self.traffic.busy[turn].and_then(|index| records.get(index));
        let busy = busy.map(|record| record["messageId"].as_str().unwrap().to_owned());
        let _holder = match &busy {
            Some(id) if !self.world.has_key(id).await => Some(self.world.hold(&[id]).await),
            _ => None,
        };
        match invoke(&self.service, self.traffic.time_left[turn], event).await {
            Ok(ids) => Invocation::failures(ids),
            Err(error) => Invocation::FunctionError(error),
        }
    }
}

impl World {
    async fn has_key(&self, id: &str) -> bool {
        let found: Option<i32> =
            sqlx::query_scalar("SELECT 1 FROM lambda_inbox.inbox WHERE message_id = $1")
                .bind(id)
                .fetch_optional(&mut *self.shared().await)
                .await
                .unwrap();
        found.is_some()
    }

    /// What has committed of each group, in the order in which it did.
    async fn committed(&self) -> HashMap<String, Vec<String>> {
        let rows: Vec<(String, String)> =
            sqlx::query_as("SELECT group_id, message FROM ordered ORDER BY position")
                .fetch_all(&mut *self.shared().await)
                .await
                .unwrap();
        let mut groups: HashMap<String, Vec<String>> = HashMap::new();
        for (group, message) in rows {
            groups.entry(group).or_default().push(message);
        }
        groups
    }
}

async fn run(traffic: Traffic) {
    let world = World::new().await;
    let table = "CREATE TABLE ordered (position bigserial, group_id text, message text)";
    sqlx::raw_sql(table)
        .execute(&mut world.admin().await)
        .await
        .unwrap();
    let config = QueueConfig::builder()
        .fifo(true)
        .max_receive_count(None)
        .duplicate_rate(0.1)
        .build()
        .unwrap();
    let mut queue = Simulator::new(config, traffic.seed);
    let mut sent: HashMap<String, Vec<String>> = HashMap::new();
    let mut failures = HashMap::new();
    for (index, (group, fails)) in traffic.groups.iter().zip(&traffic.failures).enumerate() {
        let (group, body) = (format!("g{group}"), format!("{index}"));
        let outgoing = Outgoing::new(body.clone()).group(group.clone());
        queue.send(outgoing.deduplication_id(body.clone())).unwrap();
        failures.insert(body.clone(), *fails);
        sent.entry(group).or_default().push(body);
    }
    let inbox = world
        .inbox()
        .connections(traffic.connections)
        .claim_wait(Duration::from_millis(20));
    let flaky = Flaky {
        failures: Mutex::new(failures),
    };
    let service = inbox.build().unwrap().text_handler(flaky);
    let mut driver = Driver {
        world: &world,
        service,
        traffic: &traffic,
        polls: 0,
    };

    for _ in 0..POLLS_MAX {
        if queue.poll_once(&mut driver).await.is_none() {
            queue.advance(Duration::from_secs(30));
        }
        for (group, committed) in world.committed().await {
            let prefix = &sent[&group][..committed.len().min(sent[&group].len())];
            assert_eq!(committed, prefix, "{group} of {traffic:?}");
        }
        if queue.in_queue().len() == 0 {
            break;
        }
    }
    // A group whose every turn meets the same obstacle may be left over; nothing is lost of it.
    let open: usize = queue.in_queue().len();
    let committed: usize = world.committed().await.values().map(Vec::len).sum();
    assert!(
        committed + open >= traffic.groups.len(),
        "{committed} {open} of {traffic:?}"
    );
}

#[test]
fn what_has_committed_of_a_group_is_always_a_prefix_of_what_was_sent() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let config = Config {
        cases: 16,
        failure_persistence: None,
        ..Config::default()
    };
    let mut runner = TestRunner::new(config);
    runner
        .run(&traffic(), |traffic| {
            runtime.block_on(run(traffic));
            Ok(())
        })
        .unwrap();
}
