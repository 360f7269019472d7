//! The doctor's new findings, and a project named `operate`.

use crate::TEMPLATE;
use crate::json::assert_has;
use crate::shop::{Shop, printed};
use lambda_inbox::sqlx;
use serde_json::json;

#[tokio::test]
async fn the_doctor_accepts_keys_for_14_days_only_with_the_shorter_dlq_retention() {
    let shop = Shop::open().await;
    for (dlq_days, is_reported) in [(10, false), (14, true)] {
        let arguments = format!(
            "doctor --json --parameter KeyRetentionDays=14 --parameter DeadLetterRetentionDays={dlq_days} --template"
        );
        let mut doctor = shop.command("inboxctl", &arguments);
        let output = doctor.arg(TEMPLATE).env_remove("DATABASE_URL").output();
        let report: serde_json::Value =
            serde_json::from_slice(&output.await.unwrap().stdout).unwrap();
        let mut findings = report["findings"].as_array().unwrap().iter();
        let has_finding = findings.any(|finding| finding["code"] == "keys-pruned-too-early");
        assert_eq!(has_finding, is_reported, "{report}");
    }
}

#[tokio::test]
async fn the_doctor_warns_if_row_level_security_hides_keys_from_the_prune() {
    // A predefined role stands for the prune's, because a new role would be visible to other tests.
    const SETUP: &str = "SET search_path = lambda_inbox;
        CREATE FUNCTION open_transactions() RETURNS SETOF pg_stat_activity LANGUAGE sql AS 'TABLE pg_stat_activity LIMIT 0';
        GRANT EXECUTE ON FUNCTION open_transactions TO pg_monitor;
        GRANT SELECT, UPDATE, DELETE ON inbox TO pg_monitor;
        ALTER TABLE inbox ENABLE ROW LEVEL SECURITY";
    let shop = Shop::open().await;
    let mut connection = shop.database.connect().await.unwrap();
    sqlx::raw_sql(SETUP).execute(&mut connection).await.unwrap();
    let report = printed(&mut shop.command("inboxctl", "doctor --json"), 1).await;
    assert_has(
        &report,
        json!({"findings": [{"code": "row-security", "severity": "warning"}]}),
    );
}

#[tokio::test]
async fn a_rust_project_with_cdk_or_dynamodb_can_be_named_operate() {
    let shop = Shop::open().await;
    for option in ["--tool cdk", "--store dynamodb"] {
        let folder = tempfile::tempdir().unwrap();
        let arguments = format!(
            "init --json --language rust --name operate {option} --from https://git.example.com/lambda-inbox.git"
        );
        let mut init = shop.command("inboxctl", &arguments);
        let report = printed(init.current_dir(&folder), 0).await;
        assert_has(&report, json!({"name": "operate"}));
    }
}
