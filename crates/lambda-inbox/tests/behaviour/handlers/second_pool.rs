//! A write through a connection other than `tx` gets one warning.

use crate::observability::telemetry::Lines;
use crate::support::{MINUTE, World, invoke, many, one};
use lambda_inbox::sqlx::{self, PgPool};
use lambda_inbox::{InboxService, Message, handler_fn, install_log, second_pool_layer};
use lambda_inbox_connect::other_connections;
use lambda_inbox_testkit::consumer::{Consumer, InProcess};
use std::process::Command;
use tracing::Subscriber;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{EnvFilter, fmt, prelude::*, registry};

const WARNING: &str = "writes through a connection other than tx";
const HIDDEN: &str = "another filter hides";
const WRITE: &str = "INSERT INTO effect (message_id) VALUES ('s3cret')";

fn service(world: &World) -> InboxService {
    let pool = PgPool::connect_lazy_with(world.database.options());
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        sqlx::query(WRITE).execute(tx).await?;
        let sql = if message.body.starts_with("writes") {
            WRITE
        } else {
            "TABLE effect"
        };
        sqlx::query(sql).execute(&pool).await?;
        tracing::info!(target: "shop", "the handler is done");
        Ok(())
    });
    world.inbox().build().unwrap().text_handler(handler)
}

#[tokio::test]
async fn only_a_write_through_the_pool_is_named_and_no_statement_is_logged() {
    let lines = Lines::default();
    let log = tracing_subscriber::fmt().json().with_writer(lines.clone());
    let log = other_connections::with_filter(
        log.with_max_level(LevelFilter::TRACE).finish(),
        "info".into(),
    );
    let _here = lambda_inbox_testkit::log::capture(log);
    let world = World::new().await;
    let service = service(&world);

    assert_eq!(invoke(&service, MINUTE, one("reads")).await, Ok(vec![]));
    assert!(!lines.text().contains(WARNING));
    assert_eq!(
        invoke(&service, MINUTE, many(["writes", "writes too"])).await,
        Ok(vec![])
    );
    let log = lines.text();
    assert_eq!(log.matches(WARNING).count(), 1, "{log}");
    assert!(!log.contains("s3cret"), "{log}");
}

/// Delivers two messages whose handlers write through the pool, and returns the log.
async fn log_of<S: Subscriber + Send + Sync>(
    world: &World,
    subscriber: impl FnOnce(Lines) -> S,
) -> String {
    world.clear().await;
    let lines = Lines::default();
    let _here = lambda_inbox_testkit::log::capture(subscriber(lines.clone()));
    let answer = invoke(&service(world), MINUTE, many(["writes", "writes too"])).await;
    assert_eq!(answer, Ok(vec![]));
    lines.text()
}

#[tokio::test]
async fn the_layer_adds_the_warning_to_a_users_log_and_changes_nothing_else() {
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
        assert_eq!(log.matches(WARNING).count(), 1, "{log}");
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
    // Each handler runs the statement twice, and the one on `tx` is never logged.
    assert_eq!(log.matches("s3cret").count(), 2, "{log}");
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
async fn the_layer_respects_a_filter_that_disables_the_warning() {
    let log = log_of(&World::new().await, |lines| {
        let output = fmt::layer().with_writer(lines);
        let filter = second_pool_layer("info,lambda_inbox=off".into());
        registry().with(output).with(filter)
    })
    .await;
    assert!(log.contains("the handler is done"), "{log}");
    assert!(!log.contains(WARNING), "{log}");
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

/// The test runs itself in a second process, whose output it reads.
#[tokio::test]
async fn the_test_kit_shows_the_warning_for_a_test_that_passes() {
    const IS_CHILD: &str = "SECOND_POOL_CHILD";
    if std::env::var_os(IS_CHILD).is_some() {
        let world = World::new().await;
        let _ = InProcess::new(service(&world))
            .invoke(one("writes"), MINUTE)
            .await;
        return;
    }
    let mut child = Command::new(std::env::current_exe().unwrap());
    child
        .arg("handlers::second_pool::the_test_kit_shows")
        .env(IS_CHILD, "on");
    let output = child.env_remove("RUST_LOG").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains(WARNING),
        "{output:?}"
    );
}
