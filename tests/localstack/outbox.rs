//! Messages in the outbox reach the next service, whatever happens on the way.

use lambda_inbox::outbox::{self, Outgoing, Relayed, relay};
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox::tables::Schema;
use lambda_inbox::{HandlerError, Inbox, InboxEvent, Message};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_tests::{Emulator, Function, Queue, QueueSettings, database, inboxctl};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

struct World {
    emulator: Emulator,
    queue: Queue,
    connection: PgConnection,
    database: TestDatabase,
}

impl World {
    async fn new(fifo: bool) -> Self {
        let emulator = Emulator::from_env();
        let settings = QueueSettings {
            fifo,
            ..QueueSettings::default()
        };
        let queue = Queue::create(&emulator, "next", settings).await;
        let (database, connection) = database("CREATE TABLE effect (body text)").await;
        Self {
            emulator,
            queue,
            connection,
            database,
        }
    }

    fn message(&self, body: &str) -> Outgoing {
        Outgoing::text(self.queue.arn(), body)
    }

    async fn publish(&mut self, bodies: impl IntoIterator<Item = &str>) {
        for body in bodies {
            let message = self.message(body);
            outbox::publish(&mut self.connection, message)
                .await
                .unwrap();
        }
    }

    /// One scheduled run.
    async fn relay(&mut self) -> Relayed {
        send(&mut self.connection).await.unwrap()
    }

    async fn run(&mut self, sql: &str) {
        let sql = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        sql.execute(&mut self.connection).await.unwrap();
    }

    async fn proxy(&self) -> (Proxy, PgConnection) {
        let options = self.database.options();
        let proxy = Proxy::start(options.get_host(), options.get_port())
            .await
            .unwrap();
        let connection = <PgConnection as sqlx::Connection>::connect_with(&proxy.options(&options))
            .await
            .unwrap();
        (proxy, connection)
    }

    /// Hands the records to a consumer with the default key, and returns how often each body had its effect.
    async fn consume(&mut self, records: Vec<Value>) -> Vec<(String, i64)> {
        async fn store(
            message: &Message<String>,
            connection: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            let effect = sqlx::query("INSERT INTO effect VALUES ($1)").bind(&message.body);
            effect.execute(connection).await?;
            Ok(())
        }
        let inbox = Inbox::builder("next", self.database.options())
            .build()
            .unwrap();
        let mut consumer = InProcess::<_, InboxEvent>::new(inbox.text_handler(store));
        for record in records {
            let event = json!({ "Records": [record] });
            let answer = consumer.invoke(event, Duration::from_secs(60)).await;
            assert_eq!(answer, Invocation::failures([""; 0]));
        }
        sqlx::query_as("SELECT body, count(*) FROM effect GROUP BY body ORDER BY body")
            .fetch_all(&mut self.connection)
            .await
            .unwrap()
    }
}

async fn send(connection: &mut PgConnection) -> Result<Relayed, outbox::RelayError> {
    relay(
        connection,
        &Schema::default(),
        Instant::now() + Duration::from_secs(60),
    )
    .await
}

fn counts(relayed: Relayed) -> [u64; 3] {
    [relayed.sent, relayed.failed, relayed.parked]
}

fn bodies(records: &[Value]) -> Vec<&str> {
    records
        .iter()
        .map(|record| record["body"].as_str().unwrap())
        .collect()
}

/// The next service need not wait for the schedule.
#[tokio::test]
async fn a_consumer_sends_what_its_messages_have_published_before_it_returns() {
    struct Tell(String);
    impl lambda_inbox::Handler<String> for Tell {
        type Error = HandlerError;
        async fn handle(
            &self,
            message: &Message<String>,
            connection: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            let next = Outgoing::text(&self.0, &message.body).attribute("amount", 12.5);
            outbox::publish(connection, next).await?;
            match message.body.as_str() {
                "bad" => Err("no".into()),
                _ => Ok(()),
            }
        }
    }
    let mut world = World::new(false).await;
    world.publish(["of somebody else"]).await;
    let inbox = Inbox::builder("first", world.database.options())
        .send_outbox(true)
        .build()
        .unwrap();
    let tell = Tell(world.queue.url().to_owned());
    let mut consumer = InProcess::<_, InboxEvent>::new(inbox.text_handler(tell));
    let record = |id: &str| {
        lambda_inbox_testkit::event::Record::new(id)
            .message_id(id)
            .to_value()
    };
    let event = lambda_inbox_testkit::event::event([record("good"), record("bad")]);
    let answer = consumer.invoke(event, Duration::from_secs(60)).await;
    assert_eq!(answer, Invocation::failures(["bad"]));

    let sent = world.queue.take(1).await;
    assert_eq!(bodies(&sent), ["good"]);
    assert_eq!(
        sent[0]["messageAttributes"]["amount"],
        json!({ "stringValue": "12.5", "dataType": "Number" })
    );
    let id: String =
        sqlx::query_scalar("SELECT id::text FROM lambda_inbox.outbox WHERE status = 'sent'")
            .fetch_one(&mut world.connection)
            .await
            .unwrap();
    assert_eq!(sent[0]["messageAttributes"]["inbox-id"]["stringValue"], *id);
    assert_eq!(counts(world.relay().await), [1, 0, 0]);
    assert_eq!(bodies(&world.queue.take(1).await), ["of somebody else"]);
}

/// A call answers 200 and has failed entries in it; SQS refuses control characters.
#[tokio::test]
async fn messages_that_sqs_refuses_are_parked_and_the_others_go_out() {
    let mut world = World::new(false).await;
    let names: Vec<String> = (1..=10)
        .map(|n| {
            if n == 3 || n == 8 {
                format!("\u{1}{n}")
            } else {
                n.to_string()
            }
        })
        .collect();
    world.publish(names.iter().map(String::as_str)).await;
    assert_eq!(counts(world.relay().await), [8, 2, 0]);
    let sent = world.queue.take(8).await;
    let mut sent = bodies(&sent);
    sent.sort_unstable();
    assert_eq!(sent, ["1", "10", "2", "4", "5", "6", "7", "9"]);
    for left in (1..=4).rev() {
        world
            .run("UPDATE lambda_inbox.outbox SET due_at = now() WHERE done_at IS NULL")
            .await;
        let expected = if left == 1 { [0, 0, 2] } else { [0, 2, 0] };
        assert_eq!(counts(world.relay().await), expected);
    }
    world.publish(["next"]).await;
    assert_eq!(counts(world.relay().await), [1, 0, 0]);

    // A person mends one and gives up the other.
    let operate = Function::builder(&world.emulator, "lambda-inbox-operate")
        .env("DATABASE_URL", world.database.url())
        .deploy()
        .await;
    let function = ["--function", operate.name()];
    let ask = async |command: &[&str]| inboxctl(&[command, &function].concat()).await;
    let found = ask(&["outbox"]).await;
    let left = found["unsent"].as_array().unwrap().clone();
    assert_eq!(left.len(), 2, "{found}");
    assert!(
        left[0]["error"].as_str().unwrap().contains("Invalid"),
        "{found}"
    );
    world
        .run("UPDATE lambda_inbox.outbox SET body = 'mended' WHERE status = 'parked'")
        .await;
    let [retry, skip] = [0, 1].map(|number| left[number]["id"].as_str().unwrap());
    let answer = ask(&["outbox", "--retry", retry, "--skip", skip, "--yes"]).await;
    assert_eq!(
        answer,
        json!({ "retried": 1, "skipped": 1, "resent": 0, "unsent": [] })
    );
    assert_eq!(
        ask(&["relay"]).await,
        json!({ "sent": 1, "failed": 0, "parked": 0, "all_parked": 0, "oldest_seconds": 0.0 })
    );
    let mut sent = world.queue.take(2).await;
    sent.sort_by_key(|record| record["body"].to_string());
    assert_eq!(bodies(&sent), ["mended", "next"]);
}

#[tokio::test]
async fn a_sender_that_dies_before_it_notes_what_it_has_sent_books_nothing_twice() {
    let mut world = World::new(false).await;
    world.publish(["a", "b"]).await;
    let (proxy, mut dying) = world.proxy().await;
    let killed = proxy.cut_before(b"note_sent(");
    send(&mut dying).await.unwrap_err();
    assert!(killed.fired());
    drop(dying);
    while counts(world.relay().await) != [2, 0, 0] {}

    let copies = world.queue.take(4).await;
    let once = [("a".to_owned(), 1), ("b".to_owned(), 1)];
    assert_eq!(world.consume(copies).await, once);
}

/// Messages with equal bodies are still two messages.
#[tokio::test]
async fn two_senders_of_which_one_dies_keep_the_order_of_each_group() {
    const GROUPS: [&str; 3] = ["x", "y", "z"];
    let mut world = World::new(true).await;
    for number in 0..24 {
        for group in GROUPS {
            // Each body comes twice.
            let message = world
                .message(&format!("{group} {:02}", number / 2))
                .group(group);
            outbox::publish(&mut world.connection, message)
                .await
                .unwrap();
        }
    }
    let (proxy, mut dying) = world.proxy().await;
    let killed = proxy.cut_before(b"note_sent(");
    let (died, _) = tokio::join!(send(&mut dying), world.relay());
    drop(dying);
    while world.relay().await.sent > 0 || unsent(&mut world.connection).await > 0 {}
    // The other one may have had nothing left to send.
    assert_eq!(died.is_err(), killed.fired());

    let sent = world.queue.take(24 * GROUPS.len()).await;
    for group in GROUPS {
        let mine: Vec<&str> = bodies(&sent)
            .into_iter()
            .filter(|body| body.starts_with(group))
            .collect();
        let expected: Vec<String> = (0..24)
            .map(|number| format!("{group} {:02}", number / 2))
            .collect();
        assert_eq!(mine, expected);
    }
    assert_eq!(world.queue.depth().await, 0);
}

async fn unsent(connection: &mut PgConnection) -> i64 {
    let sql = "SELECT count(*) FROM lambda_inbox.outbox WHERE done_at IS NULL";
    sqlx::query_scalar(sql).fetch_one(connection).await.unwrap()
}

#[tokio::test]
async fn ten_messages_take_two_round_trips_to_the_database() {
    let mut world = World::new(false).await;
    world
        .publish(["1", "2", "3", "4", "5", "6", "7", "8", "9", "10"])
        .await;
    let (proxy, mut connection) = world.proxy().await;
    proxy.reset_round_trips();
    assert_eq!(send(&mut connection).await.unwrap().sent, 10);
    assert_eq!(proxy.round_trips(), 2);
}

/// The network has no way to SNS, so nothing there ever answers. What SQS has taken must be noted all the same.
#[tokio::test]
async fn a_topic_that_never_answers_has_nothing_else_sent_twice() {
    let mut world = World::new(false).await;
    world
        .run(include_str!("../../examples/order-saga/schema.sql"))
        .await;
    world.run("INSERT INTO stock VALUES (1, 1)").await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = format!("http://{}", silent.local_addr().unwrap());
    let topic = "arn:aws:sns:eu-central-1:000000000000:refunds";
    let stock = Function::builder(&world.emulator, "order-saga")
        .env("DATABASE_URL", world.database.url())
        .env("LAMBDA_INBOX_SEND_OUTBOX", "on")
        .env("STEP", "stock")
        .env("ORDER_QUEUE", world.queue.arn())
        .env("PAYMENT_QUEUE", topic)
        .env("STOCK_QUEUE", topic)
        .env("AWS_ENDPOINT_URL_SNS", silent)
        .deploy()
        .await;
    let orders = [1, 2].map(|id| {
        let order = json!({ "id": id, "customer": 1, "item": 1, "price": 7 });
        lambda_inbox_testkit::event::Record::new(json!({ "order": order }).to_string()).to_value()
    });
    let answer = stock
        .invoke(&lambda_inbox_testkit::event::event(orders))
        .await;
    assert_eq!(answer.unwrap()["batchItemFailures"], json!([]));
    let rows: Vec<(String, String)> =
        sqlx::query_as("SELECT destination, status FROM lambda_inbox.outbox ORDER BY destination")
            .fetch_all(&mut world.connection)
            .await
            .unwrap();
    let (topic, queue) = (topic.to_owned(), world.queue.arn().to_owned());
    assert_eq!(
        rows,
        [(topic, "waiting".to_owned()), (queue, "sent".to_owned())]
    );
}

/// The queue that is missing may be there tomorrow, so nothing is parked.
#[tokio::test]
async fn a_destination_that_does_not_exist_holds_up_no_other() {
    let mut world = World::new(false).await;
    let missing = format!("{}-missing", world.queue.arn());
    for _ in 0..3 {
        let lost = Outgoing::text(&missing, "x");
        outbox::publish(&mut world.connection, lost).await.unwrap();
        world.publish(["good"]).await;
    }
    assert_eq!(counts(world.relay().await), [3, 3, 0]);
    for _ in 0..6 {
        world
            .run("UPDATE lambda_inbox.outbox SET due_at = now() WHERE done_at IS NULL")
            .await;
        assert_eq!(counts(world.relay().await), [0, 3, 0]);
    }
}

#[tokio::test]
async fn a_topic_hands_a_message_on_with_its_identity() {
    let mut world = World::new(false).await;
    let topic = world.emulator.topic("events", world.queue.arn()).await;
    let message = Outgoing::text(&topic, "it's <paid>").attribute("kind", "paid");
    outbox::publish(&mut world.connection, message)
        .await
        .unwrap();
    assert_eq!(counts(world.relay().await), [1, 0, 0]);
    let records = world.queue.take(1).await;
    let copies = vec![records[0].clone(), {
        let mut copy = records[0].clone();
        copy["messageId"] = "another".into();
        copy
    }];
    assert_eq!(world.consume(copies).await, [("it's <paid>".to_owned(), 1)]);
}

#[tokio::test]
async fn a_message_above_its_queues_own_limit_names_the_setting_and_goes_out_once_that_is_raised() {
    async fn limit(world: &World, bytes: &str) {
        let input =
            json!({"QueueUrl": world.queue.url(), "Attributes": {"MaximumMessageSize": bytes}});
        world.emulator.sqs("SetQueueAttributes", &input).await;
    }
    let mut world = World::new(false).await;
    limit(&world, "2048").await;
    world.publish([&*"x".repeat(3_000), "small"]).await;
    assert_eq!(counts(world.relay().await), [1, 1, 0]);
    let row =
        sqlx::query_scalar("SELECT outbox::text FROM lambda_inbox.outbox WHERE done_at IS NULL");
    let row: String = row.fetch_one(&mut world.connection).await.unwrap();
    assert!(row.contains("MaximumMessageSize is below"), "{row}");
    limit(&world, "4096").await;
    world
        .run("UPDATE lambda_inbox.outbox SET due_at = now() WHERE done_at IS NULL")
        .await;
    assert_eq!(counts(world.relay().await), [1, 0, 0]);
}
