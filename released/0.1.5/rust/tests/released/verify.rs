//! The new checks of `inboxctl verify`, with their exit codes and the codes that accept their findings.

use crate::emulator::Emulator;
use crate::json::{TEXT, assert_has};
use crate::shop::{Shop, eventually, printed};
use reqwest::Method;
use serde_json::{Value, json};

const QUEUES: &str = "arn:aws:sqs:eu-central-1:000000000000";

#[tokio::test]
async fn verify_reports_each_new_check_and_accepts_a_finding_by_its_code() {
    let mut shop = Shop::open().await;
    let emulator = Emulator::start(&mut shop).await;
    let account = Account { shop, emulator };

    account.deploy_consumer("till", "shop", "").await;
    account.deploy_prune("prune", "28d").await;
    let report = account.verify("till --prune prune", "", 0).await;
    assert_checks(
        &report,
        "passed",
        "dlq name inboxes redelivery batch retention",
    );

    // Each run of the command is slow in a debug build, so a case has several faults.
    tokio::join!(
        shared_name_dropped_redeliveries_and_second_prune(&account),
        changed_name_and_several_inboxes(&account),
        dropped_records(&account),
    );
}

async fn shared_name_dropped_redeliveries_and_second_prune(account: &Account) {
    account
        .deploy_consumer("copy", "shop", "first-receive")
        .await;
    account.deploy_prune("second-prune", "1d").await;
    let report = account.verify("copy --prune prune", "", 1).await;
    assert_checks(&report, "failed", "name redelivery retention");

    // An accepted finding no longer fails the command, but its check has not passed either.
    let codes = "consumer-name-shared redeliveries-dropped keys-pruned-too-early";
    let report = account.verify("copy --prune prune", codes, 0).await;
    assert_checks(&report, "not_checked", "name redelivery retention");
}

async fn changed_name_and_several_inboxes(account: &Account) {
    let settings =
        json!({"Environment": {"Variables": account.variables("renamed", "two-inboxes")}});
    let path = "functions/till/configuration";
    account.emulator.lambda(Method::PUT, path, settings).await;
    eventually("the update has finished", async || {
        let function = account.emulator.lambda(Method::GET, path, json!({})).await;
        function["LastUpdateStatus"] == "Successful"
    })
    .await;

    let report = account.verify("till", "consumer-name-changed", 3).await;
    assert_checks(&report, "not_checked", "name inboxes");
    account
        .verify("till", "consumer-name-changed several-inboxes", 0)
        .await;
}

async fn dropped_records(account: &Account) {
    account
        .deploy_consumer("hasty", "hasty", "first-record")
        .await;
    assert_checks(&account.verify("hasty", "", 1).await, "failed", "batch");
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

struct Account {
    shop: Shop,
    emulator: Emulator,
}

impl Account {
    /// Deploys a function, and a queue of the same name that has a dead-letter queue.
    async fn deploy_consumer(&self, name: &str, consumer: &str, wrapper: &str) {
        let dlq = json!({"QueueName": format!("{name}-dlq"), "Attributes": {"MessageRetentionPeriod": "1209600"}});
        self.emulator.sqs("CreateQueue", dlq).await;
        let policy =
            json!({"deadLetterTargetArn": format!("{QUEUES}:{name}-dlq"), "maxReceiveCount": 21});
        let attributes = json!({"VisibilityTimeout": "400", "RedrivePolicy": policy.to_string()});
        let queue = json!({"QueueName": name, "Attributes": attributes});
        self.emulator.sqs("CreateQueue", queue).await;
        let variables = self.variables(consumer, wrapper);
        self.emulator
            .deploy(name, "examples/released-0-1-5", variables)
            .await;
        let mapping = json!({
            "FunctionName": name,
            "EventSourceArn": format!("{QUEUES}:{name}"),
            "BatchSize": 10,
            "FunctionResponseTypes": ["ReportBatchItemFailures"],
            "ScalingConfig": {"MaximumConcurrency": 10},
        });
        self.emulator
            .lambda(Method::POST, "event-source-mappings", mapping)
            .await;
    }

    fn variables(&self, consumer: &str, wrapper: &str) -> Value {
        json!({
            "DATABASE_URL": self.shop.database.url(),
            "LAMBDA_INBOX_PROBES": "on",
            "CONSUMER": consumer,
            "WRAPPER": wrapper,
        })
    }

    async fn deploy_prune(&self, name: &str, retention: &str) {
        let variables = json!({
            "DATABASE_URL": self.shop.database.url(),
            "LAMBDA_INBOX_PRUNE_CONSUMERS": "shop",
            "LAMBDA_INBOX_RETENTION": retention,
            "LAMBDA_INBOX_SOURCE_RETENTION": "18d",
        });
        self.emulator
            .deploy(name, "lambda-inbox-prune", variables)
            .await;
    }

    /// `accepted` has the codes for `--accept`, separated by spaces.
    async fn verify(&self, arguments: &str, accepted: &str, exit_code: i32) -> Value {
        let mut command = self
            .shop
            .command("inboxctl", &format!("verify {arguments} --json --yes"));
        for code in accepted.split_whitespace() {
            command.args(["--accept", &format!("{code}=test")]);
        }
        printed(&mut command, exit_code).await
    }
}
