//! What the function operate and `inboxctl --json` answer about messages.

use crate::json::{ANY, NUMBER, TEXT, assert_has};
use crate::shop::{OWN, Shop, record};
use lambda_inbox::Outcome;
use serde_json::{Value, json};

/// A shop with a message that failed once and then was booked.
async fn shop() -> Shop {
    let shop = Shop::open().await;
    for body in ["fail", "tea"] {
        shop.report(shop.inbox().failure_log(true), record("m-1", body))
            .await;
    }
    shop
}

fn key() -> Value {
    json!({
        "consumer": "shop", "source": "sqs", "message_id": "m-1", "transport_message_id": "m-1",
        "sent_at": TEXT, "processed_at": TEXT, "status": "processed", "layout": "keyed",
    })
}

#[tokio::test]
async fn explain_tells_what_happened() {
    let shop = shop().await;
    for answer in [
        shop.operate(
            "explain",
            json!({ "id": "m-1", "consumer": "shop", "seconds": 20 }),
        )
        .await,
        shop.inboxctl("explain m-1 --consumer shop --seconds 20")
            .await,
        shop.invoke(
            OWN,
            "PROGRAM=operate",
            json!({ "explain": { "id": "m-1" } }),
        )
        .await["explain"]
            .take(),
    ] {
        assert_has(
            &answer,
            json!({
                "id": "m-1", "now": TEXT, "keys": [key()], "outbox": null, "is_failure_log_used": true,
                "keys_searched_back_to": ANY, "failures_searched_back_to": ANY,
                "failures": [{
                    "failed_at": TEXT, "consumer": "shop", "source": "sqs", "message_id": "m-1", "transport_message_id": "m-1",
                    "outcome": "failed", "sqlstate": null, "error": TEXT, "receive_count": 1,
                }],
            }),
        );
    }
}

#[tokio::test]
async fn status_and_failures_tell_how_things_are() {
    let shop = shop().await;
    for answer in [
        shop.operate("status", json!({})).await,
        shop.inboxctl("status").await,
    ] {
        assert_has(
            &answer,
            json!({
                "now": TEXT, "schema_version": NUMBER, "is_failure_log_used": true,
                "consumers": [{
                    "consumer": "shop", "layout": "keyed", "keys": { "exactly": 1 }, "newest_at": TEXT, "oldest_at": TEXT,
                    "last_minute": { "exactly": NUMBER }, "last_hour": { "exactly": 1 },
                }],
                "failures": [{ "consumer": "shop", "outcome": "failed", "count": 1 }],
                "outbox": { "waiting": { "exactly": 0 }, "parked": { "exactly": 0 }, "oldest_at": null },
            }),
        );
    }
    for answer in [
        shop.operate("failures", json!({})).await,
        shop.operate(
            "failures",
            json!({ "consumer": "shop", "since": "2h", "limit": 5 }),
        )
        .await,
        shop.inboxctl("failures --consumer shop --since 2h --limit 5")
            .await,
    ] {
        assert_has(
            &answer,
            json!({
                "now": TEXT, "has_more": false, "is_failure_log_used": true,
                "messages": [{
                    "consumer": "shop", "source": "sqs", "message_id": "m-1", "transport_message_id": "m-1", "tries": 1,
                    "first_at": TEXT, "last_at": TEXT, "outcome": "failed", "sqlstate": null, "error": TEXT,
                }],
            }),
        );
    }
}

#[tokio::test]
async fn forget_lets_a_message_run_again() {
    let shop = shop().await;
    let again = async || shop.outcome(shop.inbox(), record("m-1", "tea")).await;
    let deleted = |count: u8| json!({ "keys": [key()], "deleted": count, "searched_back_to": ANY });
    let dry = json!({ "consumer": "shop", "key": "m-1", "source": "sqs", "dry_run": true });
    assert_has(&shop.operate("forget", dry).await, deleted(0));
    assert_has(
        &shop.inboxctl("forget m-1 --consumer shop --dry-run").await,
        deleted(0),
    );
    assert_eq!(again().await, Outcome::Duplicate);
    assert_has(
        &shop
            .inboxctl("forget m-1 --consumer shop --source sqs --yes")
            .await,
        deleted(1),
    );
    assert_eq!(again().await, Outcome::Processed);
    assert_has(
        &shop
            .operate("forget", json!({ "consumer": "shop", "key": "m-1" }))
            .await,
        deleted(1),
    );
}

#[tokio::test]
async fn examine_describes_the_database() {
    let shop = shop().await;
    let facts = shop
        .operate("examine", json!({ "consumer_roles": ["not_made"] }))
        .await;
    assert_has(
        &facts,
        json!({
            "way": {
                "is_pooler_declared": false, "has_undeclared_pooler": false,
                "weak_tls": ANY, "is_encrypted": ANY, "reaches_sqs": ANY,
            },
            "database": shop.database.name(), "schema": "lambda_inbox", "role": TEXT, "server_version": TEXT,
            "schema_version": NUMBER, "missing_migrations": [], "collated_columns": [], "collation_change": ANY,
            "connections": { "max": NUMBER, "reserved": NUMBER, "open": NUMBER },
            "tables": [{
                "table": TEXT, "rows": NUMBER, "dead_rows": NUMBER, "vacuumed_seconds": ANY,
                "has_primary_key": true, "is_guarded": true,
            }],
            "partition_days": null, "oldest_transaction": ANY, "unsent_seconds": ANY,
            "oldest_keys": [{ "consumer": "shop", "oldest_seconds": NUMBER, "kept_seconds": NUMBER }],
            "lacking": [{ "role": "not_made", "duty": TEXT, "exists": false, "grants": [] }],
        }),
    );
}
