//! The flags, exit codes and JSON of `inboxctl verify`, as a deployment script uses them.

use crate::emulator::Emulator;
use crate::json::{ANY, TEXT, assert_has};
use crate::shop::{OWN, Shop, printed};
use lambda_inbox::sqlx;
use reqwest::Method;
use serde_json::{Value, json};

const ACCOUNT: &str = "000000000000";
const ACCEPT: &str = "--accept no-dead-letter-queue=test";

#[tokio::test]
async fn verify_reports_each_check_and_ends_with_its_exit_code() {
    let mut shop = Shop::open().await;
    let emulator = Emulator::start(&mut shop).await;
    let mapping = deploy(&emulator, &shop).await;

    let mut misspelt = shop.command("inboxctl", "verify till --wait soon");
    assert_eq!(misspelt.output().await.unwrap().status.code(), Some(2));

    // Without --yes and without a terminal, nothing is invoked.
    let report = verify(&shop, &format!("--prune prune {ACCEPT}"), 3).await;
    assert_has(&report, json!({"status": "not_checked"}));
    assert_checks(
        &report,
        "not_checked",
        "function commit response queue duplicate prune",
    );
    assert_eq!(key_sources(&shop).await, [""; 0]);

    let report = verify(
        &shop,
        &format!("--prune prune --queue orders --wait 2m --yes {ACCEPT}"),
        0,
    )
    .await;
    assert_has(
        &report,
        json!({"inboxctl": TEXT, "status": "passed", "checks": [{"check": "doctor", "status": ANY}]}),
    );
    assert_checks(
        &report,
        "passed",
        "mapping function commit response queue duplicate prune",
    );
    assert_checks(&report, "not_checked", "metrics alarm");
    assert!(!report.to_string().contains(ACCOUNT), "{report}");
    let sources = key_sources(&shop).await;
    assert!(
        !sources.is_empty() && sources.iter().all(|source| source == "inbox-probe"),
        "{sources:?}"
    );
    assert_eq!(
        shop.bookings().await,
        [""; 0],
        "no probe reaches the handler"
    );

    let path = format!("event-source-mappings/{mapping}");
    emulator
        .lambda(Method::PUT, &path, json!({"FunctionResponseTypes": []}))
        .await;
    let report = verify(&shop, &format!("--alarm {ACCEPT}"), 1).await;
    assert_has(
        &report,
        json!({"status": "failed", "checks": [
            {"check": "mapping", "status": "failed", "seen": TEXT, "fix": TEXT},
            {"check": "alarm", "status": TEXT},
        ]}),
    );
}

/// Deploys a consumer, its queue and its prune. Returns the id of the mapping.
async fn deploy(emulator: &Emulator, shop: &Shop) -> String {
    let queue = json!({"QueueName": "orders", "Attributes": {"VisibilityTimeout": "400"}});
    emulator.sqs("CreateQueue", queue).await;
    let url = shop.database.url();
    emulator
        .deploy(
            "till",
            OWN,
            json!({"DATABASE_URL": url, "LAMBDA_INBOX_PROBES": "on"}),
        )
        .await;
    let variables = json!({
        "DATABASE_URL": url,
        "LAMBDA_INBOX_PRUNE_CONSUMERS": "shop",
        "LAMBDA_INBOX_RETENTION": "28d",
        "LAMBDA_INBOX_SOURCE_RETENTION": "18d",
    });
    emulator
        .deploy("prune", "lambda-inbox-prune", variables)
        .await;
    let mapping = json!({
        "FunctionName": "till",
        "EventSourceArn": format!("arn:aws:sqs:eu-central-1:{ACCOUNT}:orders"),
        "FunctionResponseTypes": ["ReportBatchItemFailures"],
        "ScalingConfig": {"MaximumConcurrency": 10},
    });
    let created = emulator
        .lambda(Method::POST, "event-source-mappings", mapping)
        .await;
    created["UUID"].as_str().unwrap().to_owned()
}

async fn verify(shop: &Shop, flags: &str, exit_code: i32) -> Value {
    let mut command = shop.command("inboxctl", &format!("verify till --json {flags}"));
    printed(&mut command, exit_code).await
}

#[track_caller]
fn assert_checks(report: &Value, status: &str, checks: &str) {
    for check in checks.split(' ') {
        assert_has(
            report,
            json!({"checks": [{"check": check, "status": status, "seen": TEXT}]}),
        );
    }
}

async fn key_sources(shop: &Shop) -> Vec<String> {
    let mut connection = shop.database.connect().await.unwrap();
    sqlx::query_scalar("SELECT source FROM lambda_inbox.inbox")
        .fetch_all(&mut connection)
        .await
        .unwrap()
}
