//! Which messages of the outbox may be sent now, and by whom.

mod plans;

use lambda_inbox_store::outbox::{
    Decision, DueMessage, OutboxRow, Search, SendResult, backlog, decide, due, note, publish,
    unsent,
};
use lambda_inbox_store::{Schema, Table, migration_script};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::{Connection, PgConnection};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

struct World {
    database: TestDatabase,
    connection: PgConnection,
}

impl World {
    async fn new() -> Self {
        let script = migration_script(&Schema::default());
        let database = TestDatabase::from_template(&script).await.unwrap();
        let connection = database.connect().await.unwrap();
        Self {
            database,
            connection,
        }
    }

    /// Publishes a message for each name: `group/name` to a FIFO queue, anything else to a standard one.
    async fn publish(&mut self, names: &[&str]) {
        for name in names {
            publish_on(&mut self.connection, name).await;
        }
    }

    async fn connect(&self) -> PgConnection {
        self.database.connect().await.unwrap()
    }

    async fn number(&mut self, sql: &'static str) -> i64 {
        let number = sqlx::query_scalar(sql).fetch_one(&mut self.connection);
        number.await.unwrap()
    }

    async fn run(&mut self, sql: &'static str) {
        sqlx::raw_sql(sql)
            .execute(&mut self.connection)
            .await
            .unwrap();
    }
}

async fn publish_on(connection: &mut PgConnection, name: &str) {
    let row = message(name);
    publish(connection, &Schema::default(), &row, true)
        .await
        .unwrap();
}

fn message(name: &str) -> OutboxRow {
    let group = name.split_once('/').map(|(group, _)| group.to_owned());
    let suffix = if group.is_some() { ".fifo" } else { "" };
    OutboxRow {
        id: uuid(name),
        destination: format!("arn:aws:sqs:eu-central-1:111122223333:orders{suffix}"),
        is_ordered: group.is_some(),
        group_id: group,
        body: name.to_owned(),
        attributes: "{}".to_owned(),
        delay_seconds: 0,
        trace: None,
    }
}

fn uuid(name: &str) -> String {
    let hex: String = name.bytes().map(|byte| format!("{byte:02x}")).collect();
    let hex = format!("{hex:0>32}");
    format!(
        "{}-{}-{}-{}-{}",
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..]
    )
}

/// Opens a transaction with what is due, and returns the names in their order within each group.
async fn take(connection: &mut PgConnection) -> Vec<String> {
    search(connection, Search::default()).await
}

async fn search(connection: &mut PgConnection, search: Search<'_>) -> Vec<String> {
    let table = Table::default();
    let due = due(connection, &table, search, LIMIT).await.unwrap();
    let mut names: Vec<String> = due
        .groups
        .into_iter()
        .flatten()
        .map(|row| row.body)
        .collect();
    // Groups come in any order, and sorting keeps the order within each.
    names.sort_by_key(|name| name.split('/').next().map(str::to_owned));
    names
}

/// Notes the results, and returns the ids of the messages that are now parked.
async fn finish(connection: &mut PgConnection, results: &[(&str, SendResult)]) -> Vec<String> {
    let message = |(name, _): &(&str, _)| DueMessage {
        id: uuid(name),
        ..DueMessage::default()
    };
    let messages: Vec<_> = results.iter().map(message).collect();
    let results = results.iter().map(|(_, result)| result.clone());
    let attempts: Vec<_> = messages.iter().zip(results).collect();
    note(connection, &Schema::default(), &attempts)
        .await
        .unwrap()
}

#[tokio::test]
async fn two_senders_never_have_the_same_message_nor_two_of_one_group() {
    let mut world = World::new().await;
    world.publish(&["a", "b", "x/1", "x/2"]).await;
    let mut first = world.connect().await;
    assert_eq!(take(&mut first).await, ["a", "b", "x/1", "x/2"]);
    world.publish(&["c", "x/3", "y/1"]).await;
    let mut second = world.connect().await;
    assert_eq!(take(&mut second).await, ["c", "y/1"]);
    finish(
        &mut second,
        &[("c", SendResult::Sent), ("y/1", SendResult::Sent)],
    )
    .await;

    // The first one dies.
    first.close_hard().await.unwrap();
    let mut third = world.connect().await;
    let mut found = Vec::new();
    while found.is_empty() {
        found = take(&mut third).await;
        finish(&mut third, &[]).await;
    }
    assert_eq!(found, ["a", "b", "x/1", "x/2", "x/3"]);
}

/// Whoever looks while another sends must not see that one's group as it was before.
#[tokio::test]
async fn senders_in_a_race_send_each_group_in_its_order_and_nothing_twice() {
    const GROUPS: usize = 4;
    const EACH: usize = 60;
    let mut world = World::new().await;
    for number in 0..EACH {
        for group in 0..GROUPS {
            world.publish(&[&format!("{group}/{number:03}")]).await;
        }
    }
    let sent = std::sync::Arc::new(std::sync::Mutex::new(Vec::<String>::new()));
    let mut tasks = tokio::task::JoinSet::new();
    for sender in 0..4_usize {
        let mut connection = world.connect().await;
        let sent = std::sync::Arc::clone(&sent);
        tasks.spawn(async move {
            let mut round = sender;
            while sent.lock().unwrap().len() < GROUPS * EACH {
                round += 1;
                let names = take(&mut connection).await;
                // Some are sent, and those behind them are not.
                let mut fates = Vec::new();
                for group in names.chunk_by(|a, b| a.split('/').next() == b.split('/').next()) {
                    let good = round % (group.len() + 1);
                    sent.lock().unwrap().extend_from_slice(&group[..good]);
                    fates.extend(
                        group[..good]
                            .iter()
                            .map(|name| (name.as_str(), SendResult::Sent)),
                    );
                }
                finish(&mut connection, &fates).await;
            }
        });
    }
    tasks.join_all().await;
    let sent = sent.lock().unwrap().clone();
    for group in 0..GROUPS {
        let mine: Vec<&String> = sent
            .iter()
            .filter(|name| name.starts_with(&format!("{group}/")))
            .collect();
        let expected: Vec<String> = (0..EACH)
            .map(|number| format!("{group}/{number:03}"))
            .collect();
        assert!(mine.iter().copied().eq(expected.iter()), "{mine:?}");
    }
}

/// Without the lock, the second could commit first, and be sent first.
#[tokio::test]
async fn the_order_of_a_group_is_the_order_in_which_its_publishers_commit() {
    let mut world = World::new().await;
    world.run("BEGIN").await;
    world.publish(&["x/1"]).await;
    publish_on(&mut world.connect().await, "x/0").await;
    // As in the middle of its COMMIT.
    world.run("SET CONSTRAINTS ALL IMMEDIATE").await;
    let mut other = world.connect().await;
    let second = tokio::spawn(async move { publish_on(&mut other, "x/2").await });
    let mut sender = world.connect().await;
    let waits = "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) \
                 WHERE datname = current_database() AND locktype = 'advisory' AND NOT granted";
    while sqlx::query_scalar::<_, i64>(waits)
        .fetch_one(&mut sender)
        .await
        .unwrap()
        == 0
    {}
    // Neither holds up another group.
    publish_on(&mut sender, "y/1").await;
    assert_eq!(take(&mut sender).await, ["x/0", "y/1"]);
    finish(
        &mut sender,
        &[("x/0", SendResult::Sent), ("y/1", SendResult::Sent)],
    )
    .await;

    world.run("COMMIT").await;
    second.await.unwrap();
    assert_eq!(take(&mut sender).await, ["x/1", "x/2"]);
}

#[tokio::test]
async fn a_message_that_waits_or_is_parked_holds_up_its_group_alone_until_a_person_decides() {
    let mut world = World::new().await;
    world.publish(&["a", "b", "x/1", "x/2", "y/1"]).await;
    world
        .run("UPDATE lambda_inbox.outbox SET refusals = 4")
        .await;
    let mut sender = world.connect().await;
    take(&mut sender).await;
    let refused = || SendResult::Refused("it's invalid".to_owned());
    let failed = || SendResult::Failed("it's full".to_owned());
    let results = [
        ("a", refused()),
        ("b", failed()),
        ("x/1", failed()),
        ("y/1", refused()),
    ];
    assert_eq!(finish(&mut sender, &results).await, ["a", "y/1"].map(uuid));
    world.publish(&["c", "x/3", "y/2", "z/1"]).await;
    assert_eq!(take(&mut sender).await, ["c", "z/1"]);
    finish(
        &mut sender,
        &[("c", SendResult::Sent), ("z/1", SendResult::Sent)],
    )
    .await;

    let schema = Schema::default();
    assert_eq!(backlog(&mut sender, &schema).await.unwrap().parked, 2);
    let left = unsent(&mut sender, &schema, 10).await.unwrap();
    let left: Vec<_> = left
        .iter()
        .map(|row| (&*row.id, &*row.status, row.behind))
        .collect();
    let ids = ["a", "b", "x/1", "y/1"].map(uuid);
    let [a, b, x, y] = &ids;
    let expected: [(&str, &str, i64); 4] = [
        (a, "parked", 0),
        (b, "waiting", 0),
        (x, "waiting", 2),
        (y, "parked", 1),
    ];
    assert_eq!(left, expected);

    let decisions = [
        (Decision::Skip(&ids[3..]), 1),
        (Decision::Retry(Some(&ids[..1])), 1),
        (Decision::Retry(Some(&ids[3..])), 0),
    ];
    for (decision, count) in decisions {
        let decided = decide(&mut sender, &schema, decision).await;
        assert_eq!(decided.unwrap(), count, "{decision:?}");
    }
    assert_eq!(take(&mut sender).await, ["a", "y/2"]);
    finish(&mut sender, &[]).await;
    let all = decide(&mut sender, &schema, Decision::Retry(None)).await;
    assert_eq!(all.unwrap(), 2);
    let found = take(&mut sender).await;
    assert_eq!(found, ["a", "b", "x/1", "x/2", "x/3", "y/2"]);
}

/// The sender has the whole group in its hands, and only the first row of it is locked.
#[tokio::test]
async fn a_decision_waits_for_whoever_is_sending_the_group() {
    let mut world = World::new().await;
    world.publish(&["x/1", "x/2", "x/3"]).await;
    let mut sender = world.connect().await;
    take(&mut sender).await;
    let mut person = world.connect().await;
    let skipping = tokio::spawn(async move {
        let ids = ["x/2", "x/3"].map(uuid);
        decide(&mut person, &Schema::default(), Decision::Skip(&ids)).await
    });
    let waits = "SELECT count(*) FROM pg_stat_activity \
         WHERE datname = current_database() AND wait_event_type = 'Lock'";
    while world.number(waits).await == 0 {}
    finish(
        &mut sender,
        &[("x/1", SendResult::Sent), ("x/2", SendResult::Sent)],
    )
    .await;
    assert_eq!(skipping.await.unwrap().unwrap(), 1);
    let skipped =
        "SELECT count(*) FROM lambda_inbox.outbox WHERE status = 'skipped' AND body = 'x/3'";
    assert_eq!(world.number(skipped).await, 1);
}

/// A queue was deleted, and what was in it is lost.
#[tokio::test]
async fn what_a_destination_has_lost_can_be_sent_again_in_its_order() {
    let mut world = World::new().await;
    world.publish(&["a", "x/1", "x/2"]).await;
    let mut sender = world.connect().await;
    take(&mut sender).await;
    finish(
        &mut sender,
        &["a", "x/1", "x/2"].map(|name| (name, SendResult::Sent)),
    )
    .await;
    world.publish(&["x/3"]).await;
    let fifo = message("x/1").destination;
    let day = Duration::from_secs(86_400);
    let again = decide(
        &mut sender,
        &Schema::default(),
        Decision::Resend(&fifo, day),
    )
    .await;
    assert_eq!(again.unwrap(), 2);
    assert_eq!(take(&mut sender).await, ["x/1", "x/2", "x/3"]);
}

/// Else a dead one would take the time of all others.
#[tokio::test]
async fn a_destination_can_be_left_out() {
    let mut world = World::new().await;
    world.publish(&["a", "x/1"]).await;
    let except = [message("a").destination];
    let others = Search {
        except: &except,
        ..Search::default()
    };
    assert_eq!(search(&mut world.connection, others).await, ["x/1"]);
}

/// What a consumer has published goes out at once, but never before what must go first.
#[tokio::test]
async fn a_consumer_gets_its_own_messages_and_those_before_them() {
    let mut world = World::new().await;
    world.publish(&["a", "b", "x/1", "x/2", "y/1"]).await;
    let mut sender = world.connect().await;
    let ids = [uuid("b"), uuid("x/2"), uuid("rolled back")];
    let mine = Search {
        only: Some(&ids),
        ..Search::default()
    };
    assert_eq!(search(&mut sender, mine).await, ["b", "x/1", "x/2"]);
}

#[tokio::test]
async fn large_messages_come_in_portions_that_fit_a_small_functions_memory() {
    let mut world = World::new().await;
    world
        .run(
            "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, position) \
             SELECT gen_random_uuid(), 'arn:aws:sqs:eu-central-1:111122223333:orders', repeat('x', 1000000), '{}', 0, NULL \
             FROM generate_series(1, 20)",
        )
        .await;
    let mut left = 20;
    while left > 0 {
        let found = due(
            &mut world.connection,
            &Table::default(),
            Search::default(),
            LIMIT,
        )
        .await
        .unwrap();
        let messages = found.groups.concat();
        assert!((1..=5).contains(&messages.len()), "{}", messages.len());
        left -= messages.len();
        assert_eq!(found.has_more, left > 0);
        let sent = messages.iter().map(|message| (message, SendResult::Sent));
        let sent: Vec<_> = sent.collect();
        note(&mut world.connection, &Schema::default(), &sent)
            .await
            .unwrap();
    }
}

/// Else a sender that may not send would postpone the message for all others, again and again.
#[tokio::test]
async fn a_message_that_has_failed_can_be_left_to_other_senders() {
    let mut world = World::new().await;
    world.publish(&["a", "b", "x/1", "y/1"]).await;
    world
        .run("UPDATE lambda_inbox.outbox SET error = 'AccessDenied' WHERE body IN ('a', 'x/1')")
        .await;
    let modest = Search {
        leaves_failed: 60 * LIMIT,
        ..Search::default()
    };
    assert_eq!(search(&mut world.connection, modest).await, ["b", "y/1"]);
    assert_eq!(take(&mut world.connect().await).await, ["a", "x/1"]);
}
