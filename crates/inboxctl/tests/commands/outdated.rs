//! Tables that are older than this release needs.

use crate::support::World;
use lambda_inbox_store::SCHEMA_VERSION_MIN;
use serde_json::json;

/// Restores the dump of an earlier schema version, and deletes its keys.
async fn world_at(version: i64) -> World {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../lambda-inbox/tests/formats");
    let dump = std::fs::read_to_string(format!("{folder}/{version}.sql")).unwrap();
    let mut world = World::empty().await;
    world.sql(&dump).await;
    world
        .sql("RESET ALL; TRUNCATE lambda_inbox.inbox, lambda_inbox.inbox_failure; DROP TABLE lambda_inbox.inbox_by_time")
        .await;
    world
}

#[tokio::test]
async fn the_prune_and_the_commands_change_nothing_until_the_tables_are_migrated() {
    let mut world = world_at(28).await;
    let keys = "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint) \
                VALUES ('shop', 'sqs', 'new', now(), ''), ('shop', 'sqs', 'old', now() - interval '99 days', '')";
    world.sql(keys).await;
    let prune = "prune --consumer * --retention 28d --yes --json";
    let forget = "forget new --consumer shop --yes --json";
    for line in [
        prune,
        forget,
        "status",
        "explain new",
        "failures",
        "parked list",
        "calls",
        "outbox",
        "relay",
    ] {
        let said = world.line(line).failed(3);
        let version = format!("older than schema version {SCHEMA_VERSION_MIN}");
        assert!(
            said.contains(&version) && said.contains("inboxctl migrate"),
            "{line}: {said}"
        );
    }

    world.line("migrate --yes").good();
    assert_eq!(world.line(prune).json()["rows"], 1);
    assert_eq!(world.line(forget).json()["deleted"], 1);
}

#[tokio::test]
async fn the_prune_and_the_commands_accept_newer_tables() {
    let mut world = World::migrated().await;
    let newer = "UPDATE lambda_inbox.migration SET version = 9999 \
                 WHERE version = (SELECT max(version) FROM lambda_inbox.migration)";
    world.sql(newer).await;
    world
        .line("prune --consumer * --retention 28d --yes")
        .good();
    assert_eq!(world.line("status --json").json()["schema_version"], 9999);
}

#[tokio::test]
async fn the_doctor_reads_older_tables_and_reports_an_error() {
    for version in [2, 18, 28] {
        let world = world_at(version).await;
        let report = world.line("doctor --json").json_whatever_the_code();
        let findings = report["findings"].as_array().unwrap().iter();
        let found = Vec::from_iter(findings.map(|it| json!([it["code"], it["severity"]])));
        assert!(
            found.contains(&json!(["migrations-missing", "error"])),
            "{report}"
        );
        let not_checked = report["not_checked"].to_string();
        for line in [
            "columns and indexes: migrate first",
            "unknown outcome: migrate first",
        ] {
            assert!(not_checked.contains(line), "{report}");
        }
    }
}
