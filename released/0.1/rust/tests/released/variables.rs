//! The settings in a consumer's environment.

use crate::emulator::Emulator;
use crate::json::assert_has;
use crate::shop::{MINUTE, OWN, Shop, eventually, printed, record};
use lambda_inbox::{Connector, sqlx};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::postgres::{Cluster, is_left_out};
use lambda_inbox_testkit::tls::Authority;
use serde_json::json;
use tokio::time::Instant;

const USUAL: &str = "LAMBDA_INBOX_SCHEMA=lambda_inbox LAMBDA_INBOX_LAYOUT=keyed LAMBDA_INBOX_CONNECTIONS=2
    LAMBDA_INBOX_CLAIM_WAIT_MS=250 LAMBDA_INBOX_SETTLE_MARGIN_MS=500 LAMBDA_INBOX_RESERVE_MS=1000
    LAMBDA_INBOX_TIME_LIMIT_S=30 LAMBDA_INBOX_RETRY_PAUSE_MAX_S=3600 LAMBDA_INBOX_SEND_OUTBOX=off
    LAMBDA_INBOX_OUTAGE_POLICY=fail-invocation LAMBDA_INBOX_MISMATCH_POLICY=report LAMBDA_INBOX_FAILURE_LOG=off
    LAMBDA_INBOX_DB_POOLED=off";

#[tokio::test]
async fn each_variable_is_read() {
    let shop = Shop::open().await;
    let answer = shop.invoke(OWN, USUAL, event([record("m-1", "tea")])).await;
    assert_eq!(answer["batchItemFailures"], json!([]));
    // Unknown variables are ignored, so only a refusal shows that one is still read.
    for (name, _) in USUAL.split_whitespace().filter_map(|it| it.split_once('=')) {
        let output = shop.command(OWN, "").env(name, "?").output().await.unwrap();
        assert!(
            String::from_utf8_lossy(&output.stderr).contains(name),
            "{name}: {output:?}"
        );
    }
}

#[tokio::test]
async fn variables_change_what_a_consumer_does() {
    let shop = Shop::open().await;
    let variables =
        "LAMBDA_INBOX_SCHEMA=branch LAMBDA_INBOX_LAYOUT=time-ordered LAMBDA_INBOX_FAILURE_LOG=on
        LAMBDA_INBOX_MISMATCH_POLICY=skip LAMBDA_INBOX_OUTAGE_POLICY=report-each";
    let mut function = shop.function(OWN, variables).await;
    let first = event([record("m-1", "tea"), record("m-2", "fail")]);
    // The tables are missing, which is an outage.
    assert_eq!(
        function.invoke(&first).await,
        Invocation::failures(["m-1", "m-2"])
    );
    shop.invoke("lambda-inbox-migrate", variables, json!({}))
        .await;
    let mut changed = first.clone();
    changed["Records"][0]["body"] = json!("coffee");
    for event in [first, changed] {
        assert_eq!(function.invoke(&event).await, Invocation::failures(["m-2"]));
    }
    assert_eq!(shop.bookings().await, ["tea"]);
    let status = printed(
        shop.command("inboxctl", "status --json")
            .env("LAMBDA_INBOX_SCHEMA", "branch"),
        0,
    )
    .await;
    assert_has(
        &status,
        json!({ "consumers": [{ "layout": "time-ordered" }], "is_failure_log_used": true }),
    );
}

#[tokio::test]
async fn a_program_polls_its_queue_and_logs_in_by_a_secret() {
    use lambda_inbox::sqlx::ConnectOptions;
    let (aws, shop) = Emulator::start().await;
    let role = shop.database.create_role(&[]).await.unwrap();
    let (user, url) = (role.get_username(), role.to_url_lossy());
    shop.invoke(
        "lambda-inbox-migrate",
        &format!("LAMBDA_INBOX_CONSUMER_ROLES={user}"),
        json!({}),
    )
    .await;
    let mut owner = shop.database.connect().await.unwrap();
    sqlx::query("GRANT INSERT ON booking TO PUBLIC")
        .execute(&mut owner)
        .await
        .unwrap();
    let secret = json!({ "username": user, "password": url.password() }).to_string();
    let secret = aws
        .call(
            "secretsmanager",
            "secretsmanager.CreateSecret",
            json!({ "Name": "shop", "SecretString": secret }),
        )
        .await;
    let queue = aws.queue("orders", json!({})).await;
    aws.send(&queue, "tea").await;

    let _program = shop
        .command(OWN, "")
        .env_remove("DATABASE_URL")
        .envs([
            ("LAMBDA_INBOX_QUEUE_URL", queue.url.as_str()),
            (
                "LAMBDA_INBOX_DB_SECRET_ARN",
                secret["ARN"].as_str().unwrap(),
            ),
            ("LAMBDA_INBOX_DB_HOST", role.get_host()),
            ("LAMBDA_INBOX_DB_PORT", &role.get_port().to_string()),
            ("LAMBDA_INBOX_DB_NAME", shop.database.name()),
            ("LAMBDA_INBOX_DB_USER", user),
            ("LAMBDA_INBOX_DB_TLS", "prefer"),
        ])
        .spawn()
        .unwrap();
    eventually("the message is booked", async || {
        shop.bookings().await == ["tea"]
    })
    .await;
}

fn connector(variables: &[(&str, &str)]) -> Connector {
    Connector::from_variables(|name| {
        variables
            .iter()
            .find(|it| it.0 == name)
            .map(|it| it.1.to_owned())
    })
    .unwrap()
}

/// Only RDS takes a token, so this does not connect.
#[test]
fn the_variables_for_iam_are_accepted() {
    let connector = connector(&[
        ("LAMBDA_INBOX_DB_AUTH", "iam"),
        ("LAMBDA_INBOX_DB_REGION", "eu-central-1"),
        ("LAMBDA_INBOX_DB_HOST", "shop.invalid"),
        ("LAMBDA_INBOX_DB_NAME", "shop"),
        ("LAMBDA_INBOX_DB_USER", "till"),
        ("LAMBDA_INBOX_DB_POOLED", "on"),
    ]);
    assert!(connector.is_pooled() && connector.weak_tls().is_none());
}

#[tokio::test]
async fn each_mode_of_tls_connects() {
    if is_left_out("TLS") {
        return;
    }
    let authority = Authority::new("Shop").unwrap();
    let identity = authority.issue(["127.0.0.1", "localhost"]).unwrap();
    assert!(identity.certificate().contains("CERTIFICATE") && identity.key().contains("KEY"));
    let cluster = Cluster::builder()
        .fsync(false)
        .setting("max_connections", "20")
        .tls(&identity)
        .start()
        .await
        .unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, authority.certificate()).unwrap();
    let url = cluster.url();
    for mode in ["verify-full", "verify-ca", "require", "prefer", "disable"] {
        let mut variables = vec![
            ("DATABASE_URL", url.split('?').next().unwrap()),
            ("LAMBDA_INBOX_DB_TLS", mode),
        ];
        if mode.starts_with("verify") {
            variables.push(("LAMBDA_INBOX_DB_CA", file.path().to_str().unwrap()));
        }
        let mut connection = connector(&variables)
            .connect(Instant::now() + MINUTE)
            .await
            .unwrap();
        let is_encrypted: bool =
            sqlx::query_scalar("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()")
                .fetch_one(&mut connection)
                .await
                .unwrap();
        assert_eq!(is_encrypted, mode != "disable");
    }
}
