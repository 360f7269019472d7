//! Metrics and log lines, which users' alarms and queries name.

use crate::json::{TEXT, assert_has};
use crate::shop::{MINUTE, OWN, Shop, record};
use lambda_inbox::metrics as inbox;
use lambda_inbox_functions::metrics as functions;
use lambda_inbox_testkit::event::event;
use serde_json::{Value, json};

#[test]
fn metrics_keep_their_names() {
    assert_eq!(inbox::PROCESS_DURATION, "messaging.process.duration");
    assert_eq!(inbox::CLAIM_DURATION, "lambda_inbox.claim.duration");
    assert_eq!(inbox::PROCESSED, "lambda_inbox.inbox.processed");
    assert_eq!(inbox::IGNORED, "lambda_inbox.inbox.ignored");
    assert_eq!(inbox::DUPLICATES, "lambda_inbox.inbox.duplicates");
    assert_eq!(inbox::MISMATCHES, "lambda_inbox.inbox.mismatches");
    assert_eq!(inbox::BUSY, "lambda_inbox.inbox.busy");
    assert_eq!(inbox::NOT_STARTED, "lambda_inbox.inbox.not_started");
    assert_eq!(inbox::FAILED, "lambda_inbox.inbox.failed");
    assert_eq!(inbox::POISON, "lambda_inbox.inbox.poison");
    assert_eq!(inbox::UNKNOWN, "lambda_inbox.inbox.unknown");
    assert_eq!(
        inbox::BOUNDARY_VIOLATIONS,
        "lambda_inbox.inbox.boundary_violations"
    );
    assert_eq!(inbox::OUTAGES, "lambda_inbox.inbox.outages");
    assert_eq!(functions::ROWS, "lambda_inbox.prune.rows");
    assert_eq!(
        functions::PARTITIONS_DROPPED,
        "lambda_inbox.prune.partitions_dropped"
    );
    assert_eq!(functions::OLDEST_KEY, "lambda_inbox.prune.oldest_key");
    assert_eq!(functions::ROWS_LEFT, "lambda_inbox.prune.rows_left");
    assert_eq!(functions::FINISHED, "lambda_inbox.prune.finished");
    assert_eq!(
        functions::OLDEST_TRANSACTION,
        "lambda_inbox.prune.oldest_transaction"
    );
    assert_eq!(functions::DURATION, "lambda_inbox.prune.duration");
    assert_eq!(functions::OUTBOX_SENT, "lambda_inbox.outbox.sent");
    assert_eq!(functions::OUTBOX_PARKED, "lambda_inbox.outbox.parked");
    assert_eq!(functions::OUTBOX_OLDEST, "lambda_inbox.outbox.oldest");
}

async fn line_with(shop: &Shop, text: &str) -> Value {
    let line = tokio::time::timeout(MINUTE, shop.log.line_with(text)).await;
    serde_json::from_str(&line.unwrap_or_else(|_| panic!("no {text} in {:#?}", shop.log.all())))
        .unwrap()
}

async fn assert_written(shop: &Shop, names: &[&str]) {
    for name in names {
        let definition = json!({ "Namespace": "lambda-inbox", "Dimensions": [["function_name"]], "Metrics": [{ "Name": name }] });
        let line = line_with(shop, &format!("\"{name}\"")).await;
        assert_has(
            &line,
            json!({ "function_name": "till", "_aws": { "CloudWatchMetrics": [definition] } }),
        );
    }
}

#[tokio::test]
async fn a_consumer_writes_metrics_and_failures_into_its_log() {
    use inbox::*;
    for program in ["", "PROGRAM=own-runtime"] {
        let shop = Shop::open().await;
        let mut function = shop.function(OWN, program).await;
        for body in ["fail", "poison", "ignore an error", "tea", "tea", "coffee"] {
            function.invoke(&event([record("m-1", body)])).await;
        }
        let s3 = json!({ "Service": "Amazon S3", "Event": "s3:TestEvent" });
        function.invoke(&event([record("m-2", s3)])).await;
        let mut without_tables = shop.function(OWN, "LAMBDA_INBOX_SCHEMA=missing").await;
        without_tables.invoke(&event([record("m-3", "tea")])).await;
        assert_written(
            &shop,
            &[
                FAILED,
                POISON,
                BOUNDARY_VIOLATIONS,
                PROCESSED,
                DUPLICATES,
                MISMATCHES,
                IGNORED,
                OUTAGES,
                PROCESS_DURATION,
                CLAIM_DURATION,
            ],
        )
        .await;
        assert_has(
            &line_with(&shop, PROCESSED).await,
            json!({ PROCESSED: 1, "consumer": "shop" }),
        );
        let failure =
            json!({ "message_id": "m-1", "key": TEXT, "outcome": "failed", "reason": TEXT });
        assert_has(&line_with(&shop, "not now").await["fields"], failure);
    }
}

#[tokio::test]
async fn the_functions_write_their_metrics() {
    use functions::*;
    let shop = Shop::open().await;
    let mut prune = shop.function("lambda-inbox-prune", "").await;
    prune.invoke(&json!({})).await;
    let mut operate = shop.function("lambda-inbox-operate", "").await;
    operate.invoke(&json!({ "relay": {} })).await;
    assert_written(
        &shop,
        &[
            OLDEST_KEY,
            ROWS_LEFT,
            FINISHED,
            OLDEST_TRANSACTION,
            DURATION,
            OUTBOX_PARKED,
            OUTBOX_OLDEST,
        ],
    )
    .await;
}
