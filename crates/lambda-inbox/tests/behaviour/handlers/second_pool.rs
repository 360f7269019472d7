//! A write through a connection other than `tx` stops the handler.

use crate::observability::telemetry::Lines;
use crate::support::{MINUTE, World, invoke, many, one};
use futures_util::FutureExt;
use lambda_inbox::Outcome::{Duplicate, Failed, Processed};
use lambda_inbox::sqlx::{self, PgConnection, PgPool};
use lambda_inbox::{InboxService, Message, bulk_handler_fn, handler_fn, install_log};
use lambda_inbox::{nested, once, outside, second_pool_layer};
use lambda_inbox_connect::other_connections;
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use std::panic::AssertUnwindSafe;
use std::process::Command;
use tracing::Subscriber;
use tracing::dispatcher::DefaultGuard;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{EnvFilter, fmt, prelude::*, registry};

const ERROR: &str = "through a connection other than tx";
const HIDDEN: &str = "another filter hides";
const WRITE: &str = "INSERT INTO effect (message_id) VALUES ('s3cret')";

async fn write_atomically(connection: &mut PgConnection) -> sqlx::Result<()> {
    nested(connection, async |tx| {
        sqlx::query(WRITE).execute(tx).await.map(drop)
    })
    .await
}

/// Writes through `tx`, and then uses a pool as the body says.
fn service(world: &World) -> InboxService {
    let pool = PgPool::connect_lazy_with(world.database.options());
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        sqlx::query(WRITE).execute(&mut *tx).await?;
        let write = sqlx::query(WRITE).execute(&pool);
        match message.body.as_str() {
            "reads" => _ = sqlx::query("TABLE effect").execute(&pool).await?,
            "outside" => _ = outside(write).await?,
            "nested" => outside(write_atomically(&mut *pool.acquire().await?)).await?,
            "once" => drop(
                once(tx, "audit", &(), async {
                    Ok(format!("{:?}", write.await?))
                })
                .id(1)
                .await?,
            ),
            _ => _ = write.await?,
        }
        assert_ne!(message.body, "panics");
        tracing::info!(target: "shop", "the handler is done");
        Ok(())
    });
    world.inbox().build().unwrap().text_handler(handler)
}

fn capture_log() -> (Lines, DefaultGuard) {
    let lines = Lines::default();
    let log = tracing_subscriber::fmt().json().with_writer(lines.clone());
    let log = log.with_max_level(LevelFilter::TRACE).finish();
    let log = other_connections::with_filter(log, "info".into());
    (lines, lambda_inbox_testkit::log::capture(log))
}

#[tokio::test]
async fn the_message_that_writes_commits_and_later_ones_fail_before_they_run() {
    let (lines, _here) = capture_log();
    let world = World::new().await;
    let service = service(&world);

    let answer = world.deliver(&service, MINUTE, one("writes")).await;
    assert_eq!((answer, world.outcomes()), (Ok(vec![]), vec![Processed]));
    assert_eq!(lines.text().matches(ERROR).count(), 1, "{}", lines.text());

    let answer = world.deliver(&service, MINUTE, many(["reads", "writes"]));
    assert_eq!(answer.await, Ok(vec!["reads".into()]));
    let reports = world.reports();
    assert_eq!(
        [reports[0].outcome, reports[1].outcome],
        [Failed, Duplicate]
    );
    let reason = reports[0].reason.as_ref().unwrap();
    assert!(reason.contains("lambda_inbox::outside"), "{reason}");
    assert_eq!((world.keys().await, world.effects().await), (1, 2));
    assert!(!lines.text().contains("s3cret"), "{}", lines.text());
}

#[tokio::test]
async fn a_handler_that_writes_and_then_panics_does_not_repeat_the_write() {
    let _log = capture_log();
    let world = World::new().await;
    let service = service(&world);
    for _ in 0..2 {
        let answer = world.deliver(&service, MINUTE, one("panics")).await;
        assert_eq!(answer, Ok(vec!["panics".into()]));
    }
    assert_eq!(world.effects().await, 1);
}

#[tokio::test]
async fn a_read_and_a_deliberate_write_do_not_stop_the_handler() {
    let (lines, _here) = capture_log();
    let world = World::new().await;
    let batch = many(["outside", "nested", "once", "reads"]);
    let answer = world.deliver(&service(&world), MINUTE, batch).await;
    assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
    assert_eq!(world.effects().await, 7);
    assert!(!lines.text().contains(ERROR), "{}", lines.text());
}

#[tokio::test]
async fn a_bulk_handler_is_stopped_too() {
    let _log = capture_log();
    let world = World::new().await;
    let pool = PgPool::connect_lazy_with(world.database.options());
    let handler = bulk_handler_fn(async move |_: &[Message<i32>], _| {
        sqlx::query(WRITE).execute(&pool).await?;
        Ok(())
    });
    let service = world.inbox().build().unwrap().bulk_handler(handler);
    for expected in [Processed, Failed] {
        let batch = event(["1", "2", "3"].map(Record::new));
        world.deliver(&service, MINUTE, batch).await.unwrap();
        assert_eq!(world.outcomes(), [expected; 3]);
    }
    assert_eq!((world.keys().await, world.effects().await), (3, 1));
}

/// Delivers one message that reads through the pool and one that writes, and returns the log.
async fn log_of<S: Subscriber + Send + Sync>(
    world: &World,
    subscriber: impl FnOnce(Lines) -> S,
) -> String {
    world.clear().await;
    let lines = Lines::default();
    let _here = lambda_inbox_testkit::log::capture(subscriber(lines.clone()));
    let answer = invoke(&service(world), MINUTE, many(["reads", "writes"])).await;
    assert_eq!(answer, Ok(vec![]));
    lines.text()
}

#[tokio::test]
async fn the_layer_adds_the_detection_to_a_users_subscriber_and_changes_nothing_else() {
    let world = World::new().await;
    let logs = [
        log_of(&world, |lines| {
            let output = fmt::layer().with_writer(lines);
            let filter = second_pool_layer("shop=info,lambda_inbox=info".into());
            registry().with(output).with(filter)
        })
        .await,
        log_of(&world, |lines| {
            let output = fmt::layer().with_writer(lines);
            let filter = second_pool_layer("info".into());
            registry().with(filter).with(output)
        })
        .await,
        log_of(&world, |lines| {
            let output = fmt::layer().with_writer(lines);
            let output = output.with_filter(LevelFilter::INFO);
            let filter = second_pool_layer("trace".into());
            registry().with(output).with(filter)
        })
        .await,
        log_of(&world, |lines| {
            let output = fmt::layer().with_writer(lines);
            let output = output.with_filter(LevelFilter::INFO);
            let filter = second_pool_layer("info".into());
            registry().with(output).with(filter)
        })
        .await,
    ];
    for log in logs {
        assert_eq!(log.matches(ERROR).count(), 1, "{log}");
        assert_eq!(log.matches("the handler is done").count(), 2, "{log}");
        assert!(!log.contains("s3cret") && !log.contains(HIDDEN), "{log}");
    }
}

#[tokio::test]
async fn the_layer_passes_on_the_pools_statements_if_the_users_filter_asks_for_them() {
    let log = log_of(&World::new().await, |lines| {
        let output = fmt::layer().with_writer(lines);
        let filter = second_pool_layer("sqlx::query=debug".into());
        registry().with(output).with(filter)
    })
    .await;
    // The statements on `tx` are never logged.
    assert_eq!(log.matches("s3cret").count(), 1, "{log}");
}

#[tokio::test]
async fn a_filter_that_hides_the_statements_from_the_layer_is_reported_once() {
    let log = log_of(&World::new().await, |lines| {
        let at_info = fmt().with_writer(lines).finish();
        at_info.with(second_pool_layer("info".into()))
    })
    .await;
    assert_eq!(log.matches(HIDDEN).count(), 1, "{log}");
}

#[tokio::test]
async fn a_filter_that_hides_the_inboxs_log_does_not_disable_the_detection() {
    let layer = second_pool_layer("off".into());
    let _here = lambda_inbox_testkit::log::capture(registry().with(layer));
    let world = World::new().await;
    let answer = invoke(&service(&world), MINUTE, many(["writes", "reads"])).await;
    assert_eq!(answer, Ok(vec!["reads".into()]));
}

/// The test runs itself in other processes, because `tracing` combines the interest in a callsite
/// of all the subscribers in a process.
#[test]
fn spans_are_filtered_as_they_are_without_write_detection() {
    const SUBSCRIBER: &str = "SECOND_POOL_SUBSCRIBER";
    if let Ok(subscriber) = std::env::var(SUBSCRIBER) {
        return log_in_spans(&subscriber);
    }
    for (subscriber, filter, expected) in [
        ("default", "warn,[refund]=info", "refunded"),
        ("default", "warn,[refund{tenant=7}]=info", "refunded"),
        ("layer", "warn,[refund]=info", "refunded"),
        ("layer", "warn,[refund{tenant=7}]=info", "refunded"),
        ("per-layer", "info", "checkout: shop: paid"),
    ] {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child
            .arg("handlers::second_pool::spans_are_filtered")
            .env(SUBSCRIBER, subscriber)
            .env("RUST_LOG", filter)
            .env_remove("AWS_LAMBDA_LOG_LEVEL");
        let log = String::from_utf8(child.output().unwrap().stdout).unwrap();
        assert!(log.contains(expected), "{subscriber}, {filter}: {log}");
    }
}

fn log_in_spans(subscriber: &str) {
    let output = fmt::layer().with_ansi(false);
    let filter = EnvFilter::from_default_env();
    match subscriber {
        "default" => install_log(),
        "layer" => registry()
            .with(output)
            .with(second_pool_layer(filter))
            .init(),
        _ => {
            let output = output.with_filter(LevelFilter::INFO);
            registry()
                .with(output)
                .with(second_pool_layer(filter))
                .init();
        }
    }
    tracing::debug!(target: "sqlx::query", summary = WRITE);
    tracing::info_span!("checkout").in_scope(|| tracing::info!(target: "shop", "paid"));
    tracing::debug_span!("refund", tenant = 7).in_scope(|| tracing::info!("refunded"));
}

#[tokio::test]
async fn the_test_kit_fails_at_the_first_write_unless_it_is_deliberate() {
    let world = World::new().await;
    let mut function = InProcess::new(service(&world));
    let answer = function.invoke(many(["reads", "outside"]), MINUTE).await;
    assert_eq!(answer, Invocation::success());

    let invocation = AssertUnwindSafe(function.invoke(one("writes"), MINUTE));
    let panic = invocation.catch_unwind().await.unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains(ERROR));
}
