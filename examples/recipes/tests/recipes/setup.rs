//! A function that keeps its own pool, migrations, subscriber and wrapper.

use crate::{create_database, rows};
use futures_util::FutureExt;
use lambda_inbox::sqlx::{self, PgPool};
use lambda_inbox::{Inbox, InboxEvent, Message, handler_fn};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_runtime::service_fn;
use recipes::{setup, wrapper};
use serde_json::json;
use std::panic::AssertUnwindSafe;
use std::process::Command;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn the_inbox_is_migrated_beside_sqlxs_migrator() {
    let database = TestDatabase::create().await.unwrap();
    let options = database.options().options([("search_path", "shop")]);
    let pool = PgPool::connect_lazy_with(options.clone());
    let create_schema = sqlx::query("CREATE SCHEMA shop");
    create_schema.execute(&pool).await.unwrap();
    let refund = handler_fn(async |sale: &Message<i64>, tx| {
        let insert = sqlx::query("INSERT INTO refund (sale) VALUES ($1)");
        insert.bind(sale.body).execute(tx).await?;
        Ok(())
    });
    let inbox = Inbox::builder("sales", options).build().unwrap();
    let service = inbox.handler(refund);
    let mut consumer = InProcess::<_, InboxEvent>::new(service);
    let batch = event([Record::new("7")]);
    for _ in 0..2 {
        setup::migrate(&pool).await.unwrap();
        let answer = consumer.invoke(batch.clone(), MINUTE).await;
        assert_eq!(answer, Invocation::success());
    }
    let refunds = sqlx::query_scalar::<_, i64>("SELECT sale FROM shop.refund");
    assert_eq!(refunds.fetch_all(&pool).await.unwrap(), [7]);
}

/// The subscriber and the TLS provider are global, so the test runs itself in a second process.
#[tokio::test]
async fn a_function_keeps_its_subscriber_and_its_wrapper() {
    const IS_CHILD: &str = "OWN_SETUP_CHILD";
    if std::env::var_os(IS_CHILD).is_some() {
        return run_function_with_own_setup().await;
    }
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.arg("setup::a_function_keeps_its_subscriber");
    let output = child.env(IS_CHILD, "on").env_remove("RUST_LOG").output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    let log = String::from_utf8(output.stdout).unwrap();
    assert!(log.contains(r#""records":1"#), "{log}");
    assert!(log.contains("a connection other than tx"), "{log}");
    assert!(!log.contains("INSERT INTO"), "{log}");
}

async fn run_function_with_own_setup() {
    setup::install_subscriber();
    setup::select_tls_provider();
    // rustls panics only if it must choose a provider from its features.
    assert!(rustls::crypto::CryptoProvider::get_default().is_some());

    let database = create_database().await;
    let pool = PgPool::connect_lazy_with(database.options());
    let inbox = Inbox::builder("sales", database.options()).build().unwrap();
    let service = inbox.handler(handler_fn(async move |_: &Message<i64>, _| {
        let insert = sqlx::query("INSERT INTO sale (item) VALUES (1)");
        insert.execute(&pool).await?;
        Ok(())
    }));
    let function = service_fn(move |event| wrapper::route(event, service.clone()));
    let mut consumer = InProcess::<_, InboxEvent>::new(function);
    let scheduled = json!({ "detail-type": "Scheduled Event", "source": "aws.events" });
    assert_eq!(
        consumer.invoke(scheduled, MINUTE).await,
        Invocation::success()
    );
    // The test kit panics if the subscriber lets the inbox detect the write.
    let invocation = consumer.invoke(event([Record::new("1")]), MINUTE);
    assert!(AssertUnwindSafe(invocation).catch_unwind().await.is_err());
    assert_eq!(rows(&database).await, (1, 0));
}
