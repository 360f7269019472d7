//! The recipe for tokio-postgres, through duplicates, failing handlers, dead connections and kills.

use crate::create_database;
use aws_lambda_events::sqs::{SqsEvent, SqsMessage};
use lambda_inbox::sqlx::{self, ConnectOptions};
use lambda_inbox::{Inbox, InboxEvent, Message, handler_fn};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::LocalRuntime;
use lambda_runtime::{Context, Error, LambdaEvent};
use recipes::other_client::{CONSUMER, Database, process_batch, run, sell};
use serde_json::Value;
use std::fs::{self, File};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::{Instant, timeout};
use tokio_postgres::Transaction;

const MINUTE: Duration = Duration::from_secs(60);
const NONE: [&str; 0] = [];

/// A database, and the recipe's connection to it through a proxy.
struct Shop {
    tables: TestDatabase,
    proxy: Proxy,
    url: String,
    database: Database,
}

impl Shop {
    async fn open() -> Self {
        let tables = create_database().await;
        let options = tables.options();
        let proxy = Proxy::start(options.get_host(), options.get_port()).await;
        let proxy = proxy.unwrap();
        let mut url = proxy.options(&options).to_url_lossy();
        // sqlx adds parameters that tokio-postgres does not know.
        url.set_query(None);
        Self {
            database: Database::new(url.as_str().parse().unwrap()),
            url: url.into(),
            tables,
            proxy,
        }
    }

    /// Returns the ids of the messages that are reported as failed.
    async fn deliver(
        &self,
        event: &Value,
        handler: impl AsyncFn(&SqsMessage, &Transaction<'_>) -> Result<(), Error>,
    ) -> Vec<String> {
        let event = with_deadline(event, SystemTime::now() + MINUTE);
        let response = process_batch(&self.database, event, handler).await.unwrap();
        let failures = response.batch_item_failures.into_iter();
        failures.map(|failure| failure.item_identifier).collect()
    }

    /// Waits until the server has ended the transactions of closed connections, so that a
    /// redelivery does not find its key busy.
    async fn wait_for_rollbacks(&self) {
        let mut connection = self.tables.connect().await.unwrap();
        let lock = sqlx::raw_sql("BEGIN; LOCK lambda_inbox.inbox; COMMIT");
        lock.execute(&mut connection).await.unwrap();
    }

    async fn sold(&self) -> Vec<i64> {
        let mut connection = self.tables.connect().await.unwrap();
        let items = sqlx::query_scalar("SELECT item FROM sale ORDER BY id");
        items.fetch_all(&mut connection).await.unwrap()
    }
}

fn with_deadline(event: &Value, deadline: SystemTime) -> LambdaEvent<SqsEvent> {
    let deadline = deadline.duration_since(UNIX_EPOCH).unwrap();
    let mut context = Context::default();
    context.deadline = deadline.as_millis().try_into().unwrap();
    LambdaEvent::new(serde_json::from_value(event.clone()).unwrap(), context)
}

fn sale(item: i64) -> Record {
    Record::new(item.to_string()).message_id(format!("m-{item}"))
}

async fn fail_on_2(message: &SqsMessage, tx: &Transaction<'_>) -> Result<(), Error> {
    sell(message, tx).await?;
    match message.body.as_deref() {
        Some("2") => Err("sold out".into()),
        _ => Ok(()),
    }
}

#[tokio::test]
async fn duplicates_have_no_second_effect() {
    let shop = Shop::open().await;
    let batch = event([sale(1), sale(2), sale(1)]);
    assert_eq!(shop.deliver(&batch, sell).await, NONE);
    assert_eq!(shop.proxy.connections(), 1);
    assert_eq!(shop.deliver(&batch, sell).await, NONE);
    assert_eq!(shop.sold().await, [1, 2]);
}

#[tokio::test]
async fn a_delivery_that_overlaps_with_another_is_reported() {
    let shop = Shop::open().await;
    let batch = event([sale(1)]);
    let overlap = async |message: &SqsMessage, tx: &Transaction<'_>| {
        assert_eq!(shop.deliver(&batch, sell).await, ["m-1"]);
        sell(message, tx).await
    };
    assert_eq!(shop.deliver(&batch, overlap).await, NONE);
    assert_eq!(shop.sold().await, [1]);
}

#[tokio::test]
async fn a_failure_is_rolled_back_and_blocks_only_its_own_fifo_group() {
    for (queue, failed, sold) in [
        ("sales.fifo", &["m-2", "m-3"][..], [1, 4, 2, 3]),
        ("sales", &["m-2"], [1, 3, 4, 2]),
    ] {
        let shop = Shop::open().await;
        let sales = [(1, "a"), (2, "a"), (3, "a"), (4, "b")];
        let batch = event(sales.map(|(item, group)| sale(item).group(group).queue(queue)));
        assert_eq!(shop.deliver(&batch, fail_on_2).await, failed);
        shop.wait_for_rollbacks().await;
        assert_eq!(shop.deliver(&batch, sell).await, NONE);
        assert_eq!(shop.sold().await, sold);
    }
}

#[tokio::test]
async fn a_handler_that_breaks_the_transaction_is_reported_and_stores_nothing() {
    let shop = Shop::open().await;
    let batch = event([sale(1)]);
    for sql in ["SELECT 1 / 0", "COMMIT", "ROLLBACK", "ROLLBACK; BEGIN"] {
        let ignore_the_result = async |message: &SqsMessage, tx: &Transaction<'_>| {
            sell(message, tx).await?;
            let _ = tx.batch_execute(sql).await;
            Ok(())
        };
        let failed = shop.deliver(&batch, ignore_the_result).await;
        assert_eq!(failed, ["m-1"], "{sql}");
        shop.wait_for_rollbacks().await;
    }
    assert_eq!(shop.deliver(&batch, sell).await, NONE);
    assert_eq!(shop.sold().await, [1]);
}

#[tokio::test]
async fn a_handler_that_hangs_is_stopped_and_earlier_messages_are_acknowledged() {
    let shop = Shop::open().await;
    let hang_on_2 = async |message: &SqsMessage, tx: &Transaction<'_>| {
        if fail_on_2(message, tx).await.is_err() {
            tokio::time::pause();
            std::future::pending().await
        }
        Ok(())
    };
    let failed = shop.deliver(&event([1, 2, 3].map(sale)), hang_on_2).await;
    tokio::time::resume();
    assert_eq!(failed, ["m-2", "m-3"]);
    assert_eq!(shop.sold().await, [1]);
}

#[tokio::test]
async fn a_statement_that_is_running_at_the_deadline_releases_its_locks() {
    let shop = Shop::open().await;
    let skip_to_deadline = async || {
        let mut connection = shop.tables.connect().await.unwrap();
        let sleepers = "SELECT FROM pg_stat_activity
            WHERE datname = current_database() AND wait_event = 'PgSleep'";
        while sqlx::query(sleepers)
            .fetch_all(&mut connection)
            .await
            .unwrap()
            .is_empty()
        {}
        tokio::time::pause();
        tokio::time::advance(MINUTE).await;
        tokio::time::resume();
    };
    let sleep = async |_: &SqsMessage, tx: &Transaction<'_>| {
        Ok(tx.batch_execute("SELECT pg_sleep(60)").await?)
    };
    let batch = event([sale(1)]);
    let (failed, ()) = tokio::join!(shop.deliver(&batch, sleep), skip_to_deadline());
    assert_eq!(failed, ["m-1"]);
    timeout(MINUTE / 3, shop.wait_for_rollbacks())
        .await
        .unwrap();
}

#[tokio::test]
async fn a_deadline_that_has_passed_runs_nothing_unless_it_is_in_1970() {
    let shop = Shop::open().await;
    let late = with_deadline(&event([sale(1)]), SystemTime::now() - MINUTE);
    let _ = process_batch(&shop.database, late, sell).await;
    let local = with_deadline(&event([sale(2)]), UNIX_EPOCH + 10 * MINUTE);
    process_batch(&shop.database, local, sell).await.unwrap();
    assert_eq!(shop.sold().await, [2]);
}

#[tokio::test]
async fn an_outage_fails_the_invocation_without_waiting_for_the_deadline() {
    for fault in [Proxy::refuse, Proxy::black_hole] {
        let shop = Shop::open().await;
        fault(&shop.proxy, true);
        let batch = with_deadline(&event([sale(1)]), SystemTime::now() + MINUTE);
        tokio::time::pause();
        let start = Instant::now();
        assert!(process_batch(&shop.database, batch, sell).await.is_err());
        assert!(start.elapsed() < MINUTE / 2);
        tokio::time::resume();
    }
}

#[tokio::test]
async fn the_log_has_the_cause_of_a_client_error_but_not_the_servers_text() {
    let shop = Shop::open().await;
    let path = format!(
        "{}/other-client-{}.log",
        env!("CARGO_TARGET_TMPDIR"),
        std::process::id()
    );
    let subscriber = tracing_subscriber::fmt().with_writer(File::create(&path).unwrap());
    let _here = lambda_inbox_testkit::log::capture(subscriber.finish());
    let fail = async |message: &SqsMessage, tx: &Transaction<'_>| {
        if message.body.as_deref() == Some("1") {
            tx.batch_execute("SELECT 's3cret'::int").await?;
        }
        tx.execute("SELECT $1::int", &[&"text"]).await?;
        Ok(())
    };
    shop.deliver(&event([1, 2].map(sale)), fail).await;
    let log = fs::read_to_string(&path).unwrap();
    fs::remove_file(path).unwrap();
    assert!(log.contains("22P02") && !log.contains("s3cret"), "{log}");
    assert!(log.contains("cannot convert between"), "{log}");
}

#[tokio::test]
async fn a_connection_that_died_while_idle_fails_no_message() {
    let shop = Shop::open().await;
    assert_eq!(shop.deliver(&event([sale(1)]), sell).await, NONE);
    shop.proxy.cut();
    assert_eq!(shop.deliver(&event([sale(2)]), sell).await, NONE);
    let _never_responds = shop.proxy.hold_before(b"");
    assert_eq!(shop.deliver(&event([sale(3)]), sell).await, NONE);
    assert_eq!(shop.sold().await, [1, 2, 3]);
}

#[tokio::test]
async fn a_connection_that_dies_during_a_commit_fails_only_that_message() {
    for fault in [Proxy::cut_before, Proxy::lose_reply_to] {
        let shop = Shop::open().await;
        let batch = event([sale(1), sale(2)]);
        let _fault = fault(&shop.proxy, b"COMMIT\0");
        assert_eq!(shop.deliver(&batch, sell).await, ["m-1"]);
        shop.wait_for_rollbacks().await;
        assert_eq!(shop.deliver(&batch, sell).await, NONE);
        let mut sold = shop.sold().await;
        sold.sort_unstable();
        assert_eq!(sold, [1, 2]);
    }
}

#[tokio::test]
async fn the_recipe_and_the_middleware_recognize_each_others_keys() {
    let shop = Shop::open().await;
    let inbox = Inbox::builder(CONSUMER, shop.tables.options());
    let handler = handler_fn(async |item: &Message<i64>, tx| {
        let insert = sqlx::query("INSERT INTO sale (item) VALUES ($1)");
        insert.bind(item.body).execute(tx).await?;
        Ok(())
    });
    let mut middleware = InProcess::<_, InboxEvent>::new(inbox.build().unwrap().handler(handler));
    // Each call gives the second and third message a new MessageId.
    let three_from = |first: i64| {
        let stamp = format!("v1;first-{first};1700000000000");
        let outbox_id = format!("018bcfe5-6800-7000-8000-00000000000{first}");
        event([
            sale(first),
            Record::new((first + 1).to_string()).attribute("inbox-redrive", "String", stamp),
            Record::new((first + 2).to_string()).attribute("inbox-id", "String", outbox_id),
        ])
    };
    assert_eq!(shop.deliver(&three_from(1), sell).await, NONE);
    for first in [1, 4] {
        let answer = middleware.invoke(three_from(first), MINUTE).await;
        assert_eq!(answer, Invocation::success());
    }
    assert_eq!(shop.deliver(&three_from(4), sell).await, NONE);
    let mut sold = shop.sold().await;
    sold.sort_unstable();
    assert_eq!(sold, [1, 2, 3, 4, 5, 6]);

    let malformed = event([
        sale(7).attribute("inbox-id", "String", "main"),
        sale(8).attribute("inbox-redrive", "String", "v1;m-1"),
    ]);
    assert_eq!(shop.deliver(&malformed, sell).await, ["m-7", "m-8"]);
}

/// The test starts its own program as the function.
#[tokio::test]
async fn a_kill_before_a_commit_neither_loses_nor_repeats_an_effect() {
    if std::env::var_os("TEST_PROGRAM").is_some() {
        return run().await.unwrap();
    }
    let shop = Shop::open().await;
    let bootstrap = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recipes/bootstrap");
    let name = "other_client::a_kill_before_a_commit_neither_loses_nor_repeats_an_effect";
    let function = LocalRuntime::builder(bootstrap)
        .env("TEST_PROGRAM", std::env::current_exe().unwrap())
        .env("TEST_NAME", name)
        .env("DATABASE_URL", &shop.url);
    let mut function = function.start().await.unwrap();
    let batch = event([1, 2, 3].map(sale));
    let killer = function.killer();
    let first_commit = shop.proxy.hold_before(b"COMMIT\0");
    let second_commit = shop.proxy.hold_before(b"COMMIT\0");
    let kill = async {
        first_commit.held().await;
        first_commit.release();
        second_commit.held().await;
        killer.kill();
    };
    let (invocation, ()) = tokio::join!(function.invoke(&batch), kill);
    assert_eq!(invocation, Invocation::Crashed);
    assert_eq!(shop.sold().await, [1]);

    shop.wait_for_rollbacks().await;
    assert_eq!(function.invoke(&batch).await, Invocation::success());
    assert_eq!(shop.sold().await, [1, 2, 3]);
}

#[tokio::test]
async fn a_handler_has_the_databases_isolation_level_and_may_not_lock_late() {
    let shop = Shop::open().await;
    let strict = format!(
        "ALTER DATABASE \"{}\" SET default_transaction_isolation = serializable",
        shop.tables.name()
    );
    let mut admin = shop.tables.connect().await.unwrap();
    let strict = sqlx::raw_sql(sqlx::AssertSqlSafe(strict));
    strict.execute(&mut admin).await.unwrap();
    let run_body = async |message: &SqsMessage, tx: &Transaction<'_>| {
        Ok(tx.batch_execute(message.body.as_deref().unwrap()).await?)
    };
    let needs_serializable =
        "SELECT 1 / (current_setting('transaction_isolation') = 'serializable')::int";
    let batch = event([
        Record::new(needs_serializable).message_id("reads"),
        Record::new("LOCK TABLE sale").message_id("locks"),
    ]);
    assert_eq!(shop.deliver(&batch, run_body).await, ["locks"]);
}
