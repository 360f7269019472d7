//! URLs as people paste them, and a certificate as Citus makes it.

use crate::support::{PATIENCE, Private, connect, refusal, url};
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const URL: &str = "DATABASE_URL";

#[tokio::test]
async fn a_pasted_url_connects_and_its_schema_changes_nothing() {
    let Some(server) = Private::start().await else {
        return;
    };
    let plain = url(&server.cluster.options());
    let rest = plain.split_once(':').unwrap().1;
    for pasted in [
        format!("\u{feff}\"{plain}\"\r\n"),
        format!("'PostgreSQL+psycopg:{rest}?sslmode=no-verify'"),
        format!("{plain}?schema=tenant&connection_limit=1&pgbouncer=true&connect_timeout=5"),
    ] {
        let mut connection = connect(&[(URL, &pasted)]).await.unwrap();
        assert_eq!(
            show(&mut connection, "SHOW search_path").await,
            "\"$user\", public"
        );
    }
}

#[tokio::test]
async fn a_url_that_requires_channel_binding_connects_only_to_a_verified_server() {
    let Some(server) = Private::start().await else {
        return;
    };
    let plain = url(&server.cluster.options().host("localhost"));
    let pasted = format!("{plain}?sslmode=require&channel_binding=require");
    let error = refusal(&[(URL, &pasted)]).await;
    assert!(error.contains("unknown authority"), "{error}");
    let ca = server.ca();
    let ca = ("LAMBDA_INBOX_DB_CA", ca.path().to_str().unwrap());
    connect(&[(URL, &pasted), ca]).await.unwrap();
}

#[tokio::test]
async fn a_certificate_of_version_1_is_refused_with_two_fixes_that_work() {
    let Some(server) = Private::start().await else {
        return;
    };
    let plain = url(&server.cluster.options());
    let (required, disabled) = (
        format!("{plain}?sslmode=require"),
        format!("{plain}?sslmode=disable"),
    );
    let file = server.cluster.folder().join("server.crt");
    let version_3 = std::fs::read_to_string(&file).unwrap();
    // This changes the byte of the version, in base64. A server does not check its own certificate's signature.
    let version_1 = version_3.replacen("AgEC", "AgEA", 1);
    assert_ne!(version_1, version_3);

    for (certificate, is_readable) in [(version_1, false), (version_3, true)] {
        std::fs::write(&file, certificate).unwrap();
        let mut admin = connect(&[(URL, &disabled)]).await.unwrap();
        show(&mut admin, "SELECT pg_reload_conf()::text").await;
        let reloaded = async {
            while connect(&[(URL, &required)]).await.is_ok() != is_readable {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(PATIENCE, reloaded).await.unwrap();
        for url in [&plain, &required].into_iter().filter(|_| !is_readable) {
            let error = refusal(&[(URL, url)]).await;
            for words in ["cannot be read", "X.509 version 3", "sslmode to disable"] {
                assert!(error.contains(words), "{error}");
            }
        }
    }
}

async fn show(connection: &mut PgConnection, sql: &'static str) -> String {
    sqlx::query_scalar(sql).fetch_one(connection).await.unwrap()
}

/// A function sets its log up after it has read its settings.
#[tokio::test]
async fn another_schema_is_named_once_in_a_log_that_begins_later() {
    let database = lambda_inbox_testkit::postgres::TestDatabase::create()
        .await
        .unwrap();
    let pasted = format!(
        "{}?schema=tenant",
        database.url().split('?').next().unwrap()
    );
    let read = |name| (name == URL).then(|| pasted.clone());
    let connector = lambda_inbox_connect::Connector::from_variables(read).unwrap();
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap());
    let _here = lambda_inbox_testkit::log::capture(subscriber.finish());
    for _ in 0..2 {
        let until = tokio::time::Instant::now() + PATIENCE;
        connector.connect(until).await.unwrap();
    }
    let log = std::fs::read_to_string(log.path()).unwrap();
    assert_eq!(log.matches("LAMBDA_INBOX_SCHEMA").count(), 1, "{log}");
}
