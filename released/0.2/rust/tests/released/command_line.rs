//! The new commands and flags of `inboxctl`, except `parked`.

use crate::json::assert_has;
use crate::shop::{Shop, printed};
use lambda_inbox::sqlx::{Connection, PgConnection};
use lambda_inbox_testkit::postgres::is_left_out;
use serde_json::{Value, json};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};

const STREAM: &str =
    "arn:aws:dynamodb:eu-central-1:111122223333:table/orders/stream/2026-01-01T00:00:00.000";

#[tokio::test]
async fn the_page_takes_its_flags_and_prints_its_address() {
    let shop = Shop::open().await;
    let flags = "--queue shop=orders.fifo --queue stock=counts --consumer-function shop=till --key shop=message-id \
                 --key stock=other --key mail=deduplication-id --read-only --show-body --port 0 --no-open --json";
    let mut page = shop
        .command("inboxctl", &format!("ui {flags}"))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let line = BufReader::new(page.stdout.take().unwrap())
        .lines()
        .next_line()
        .await
        .unwrap();
    let printed: Value = serde_json::from_str(&line.unwrap()).unwrap();
    let url = printed["url"].as_str().unwrap();
    assert!(url.starts_with("http://127.0.0.1:"), "{url}");
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let answer = client
        .get(url)
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
    assert!(
        answer.headers()["content-type"]
            .to_str()
            .unwrap()
            .starts_with("text/html")
    );
}

#[tokio::test]
async fn keys_must_outlive_the_records_of_other_sources() {
    let shop = Shop::open().await;
    let own_stream = format!("shop={STREAM}");
    for (flags, variable, code) in [
        (format!("1d --stream {STREAM}"), None, 0),
        (format!("20h --stream {STREAM}"), None, 3),
        ("2d --source-retention 2d".into(), None, 0),
        ("30d --source-retention shop=90d".into(), None, 3),
        ("1d".into(), Some(("LAMBDA_INBOX_STREAMS", STREAM)), 0),
        ("20d".into(), Some(("LAMBDA_INBOX_STREAMS", &own_stream)), 0),
        (
            "2d".into(),
            Some(("LAMBDA_INBOX_SOURCE_RETENTION", "2d")),
            0,
        ),
        (
            "30d".into(),
            Some(("LAMBDA_INBOX_SOURCE_RETENTION", "shop=90d")),
            3,
        ),
    ] {
        let mut prune = shop.command("inboxctl", &format!("prune --dry-run --retention {flags}"));
        let output = prune.envs(variable).output().await.unwrap();
        assert_eq!(
            output.status.code(),
            Some(code),
            "{flags} {variable:?}: {output:?}"
        );
    }
    let input = json!({ "retention": "2d", "streams": [STREAM], "source_retention": "2d", "dry_run": true });
    assert_has(
        &shop.invoke("lambda-inbox-prune", "", input).await,
        json!({ "finished": true }),
    );
}

#[tokio::test]
async fn a_day_is_reopened() {
    let shop = Shop::open().await;
    shop.inboxctl("migrate --time-ordered --yes").await;
    assert_has(
        &shop.inboxctl("reopen 2021-05-04 --yes").await,
        json!({ "created": true }),
    );
    assert_has(
        &shop.operate("reopen", json!({ "day": "2021-05-04" })).await,
        json!({ "created": false }),
    );
}

#[tokio::test]
async fn the_printed_script_makes_the_tables() {
    let shop = Shop::open().await;
    let output = shop
        .command("inboxctl", "migrate --print")
        .env("LAMBDA_INBOX_SCHEMA", "branch")
        .output()
        .await
        .unwrap();
    let script = lambda_inbox::sqlx::AssertSqlSafe(String::from_utf8(output.stdout).unwrap());
    let mut connection = shop.database.connect().await.unwrap();
    lambda_inbox::sqlx::raw_sql(script)
        .execute(&mut connection)
        .await
        .unwrap();
    let status = printed(
        shop.command("inboxctl", "status --json")
            .env("LAMBDA_INBOX_SCHEMA", "branch"),
        0,
    )
    .await;
    assert!(status["schema_version"].as_u64() >= Some(10), "{status}");
}

#[tokio::test]
async fn the_doctor_reads_a_named_file_and_writes_for_github() {
    let (shop, folder) = (Shop::open().await, tempfile::tempdir().unwrap());
    let template = "
Resources:
  Orders: { Type: AWS::SQS::Queue, Properties: { VisibilityTimeout: 600 } }
  Till: { Type: AWS::Lambda::Function, Properties: { Timeout: 30 } }
  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties: { FunctionName: !Ref Till, EventSourceArn: !GetAtt Orders.Arn }
";
    std::fs::write(folder.path().join("shop.yaml"), template).unwrap();
    let doctor = |flags: &str| {
        let mut command = shop.command("inboxctl", &format!("doctor shop.yaml {flags}"));
        command.current_dir(&folder).env_remove("DATABASE_URL");
        command
    };
    let sarif = printed(&mut doctor("--format sarif"), 1).await;
    assert_has(
        &sarif,
        json!({ "version": "2.1.0", "runs": [{ "results": [{ "ruleId": "no-dead-letter-queue" }] }] }),
    );
    let github = doctor("--format github").output().await.unwrap();
    assert!(
        String::from_utf8_lossy(&github.stdout).contains("file=shop.yaml"),
        "{github:?}"
    );

    let report = printed(&mut doctor("--format json"), 1).await;
    let findings = report["findings"].as_array().unwrap().iter();
    let accepted: String = findings
        .map(|it| format!(" --accept {}=pings", it["code"].as_str().unwrap()))
        .collect();
    printed(&mut doctor(&format!("--json {accepted}")), 0).await;
}

#[tokio::test]
async fn the_sandbox_writes_a_sample_and_starts_a_server() {
    if is_left_out("initdb") {
        return;
    }
    let (shop, folder) = (Shop::open().await, tempfile::tempdir().unwrap());
    let sandbox = |arguments| {
        let mut command = shop.command("inboxctl", arguments);
        let kept = std::env::vars().filter(|(name, _)| name == "PATH" || name == "POSTGRES_BIN");
        command.current_dir(&folder).envs(kept);
        command
    };
    let started = printed(&mut sandbox("sandbox --json"), 0).await;
    let url = started["database_url"].as_str().unwrap_or_default();
    let was_running = PgConnection::connect(url).await.is_ok();
    assert!(
        sandbox("sandbox --stop")
            .output()
            .await
            .unwrap()
            .status
            .success()
    );
    assert!(was_running);
    assert!(
        ["Cargo.toml", "src/main.rs", "event.json"]
            .iter()
            .all(|it| folder.path().join(it).is_file())
    );
}
