//! A write through a connection other than `tx` gets one warning.

use crate::observation::Lines;
use crate::support::{MINUTE, World, invoke, many, one};
use lambda_inbox::sqlx::{self, PgPool};
use lambda_inbox::{InboxService, Message, handler_fn};
use lambda_inbox_connect::other_connections;
use lambda_inbox_testkit::consumer::{Consumer, InProcess};
use std::process::Command;
use tracing::level_filters::LevelFilter;

const WARNING: &str = "writes through a connection other than tx";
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
    let _here = tracing::subscriber::set_default(log);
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
        .arg("second_pool::the_test_kit_shows")
        .env(IS_CHILD, "on");
    let output = child.env_remove("RUST_LOG").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains(WARNING),
        "{output:?}"
    );
}
