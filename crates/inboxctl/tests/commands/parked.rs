//! `inboxctl parked`, and what the other commands say about parked records.

use crate::support::{Ended, World, with_aws};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sqlx::ConnectOptions;
use wiremock::matchers::{any, body_string_contains};
use wiremock::{Mock, MockServer, ResponseTemplate};

const FIRST: &str = "0:41:1766570400123";
const SECOND: &str = "0:42:1766570400456";
const FAILING: &str = "1:7:1766570400789";

impl World {
    /// Notes a failure as a consumer does. Returns the row's id.
    async fn fail(&self, consumer: &str, id: &str, text: &str, is_permanent: bool) -> String {
        let record = json!({"data": STANDARD.encode(format!("body {text}")), "headers": {format!("name {text}"): STANDARD.encode("hush")}});
        let sql = "WITH row AS MATERIALIZED (SELECT gen_random_uuid() AS id) \
                   SELECT id::text, lambda_inbox.note_record($1, id, 'kafka:sales', $2, $2, $3, $3, $4, \
                   CASE WHEN $5 THEN 'hopeless' ELSE 'failed' END, NULL, NULL, false, 300, true) FROM row";
        let query = sqlx::query_scalar(sql)
            .bind(consumer)
            .bind(id.as_bytes())
            .bind(text.as_bytes());
        let query = query
            .bind(record.to_string().into_bytes())
            .bind(is_permanent);
        query
            .fetch_one(&mut self.database.connect().await.unwrap())
            .await
            .unwrap()
    }

    pub(crate) fn line(&self, line: &str) -> Ended {
        self.run(&Vec::from_iter(line.split(' ')))
    }

    /// Consumer and status of each record.
    fn parked(&self) -> String {
        let list = self.line("parked list --json").json();
        let both = |it: &Value| format!("{} {}", it["consumer"], it["status"]).replace('"', "");
        Vec::from_iter(list["records"].as_array().unwrap().iter().map(both)).join(", ")
    }
}

const AT_FIRST: &str = "sales parked, sales parked, sales failing, stock parked";

async fn world() -> World {
    let world = World::migrated().await;
    world.fail("sales", FIRST, "no price", true).await;
    world.fail("sales", SECOND, "no price", true).await;
    world.fail("sales", FAILING, "no stock", false).await;
    world.fail("stock", FIRST, "no shelf", true).await;
    world
}

#[tokio::test]
async fn the_list_has_each_records_id_in_its_source() {
    let told = world().await.line("parked list").good();
    for id in [FIRST, SECOND, FAILING] {
        assert!(told.contains(&format!("kafka:sales  {id}")), "{told}");
    }
}

#[tokio::test]
async fn bodies_and_headers_are_printed_only_on_request() {
    let world = world().await;
    assert_eq!(world.parked(), AT_FIRST);
    for line in [
        "parked list",
        "parked show @",
        "explain @",
        "parked retry @ --dry-run",
    ] {
        for format in ["", " --json"] {
            let told = world.line(&(line.replace('@', SECOND) + format)).good();
            assert!(told.contains("sales"), "{told}");
            let hidden = ["hush", "body no", "\"data\"", "\"headers\""];
            assert!(hidden.iter().all(|it| !told.contains(it)), "{told}");
        }
    }
    let told = world
        .line(&format!("parked show {SECOND} --show-body"))
        .good();
    assert!(
        told.contains("name no price: hush") && told.ends_with("\nbody no price\n"),
        "{told}"
    );
    assert!(
        world
            .line("parked list --limit 1")
            .good()
            .contains("There are more")
    );
    assert!(
        !world
            .line("parked list --consumer stock")
            .good()
            .contains("no price")
    );
    world.line("parked show 9:9:9").failed(3);
}

#[tokio::test]
async fn an_old_record_whose_key_the_prune_has_not_kept_runs_again_only_if_a_person_insists() {
    let mut world = world().await;
    world
        .sql("UPDATE lambda_inbox.inbox_parked SET first_failed_at = now() - interval '15 days'")
        .await;
    let told = world.line("parked retry --consumer sales --all").failed(3);
    assert!(told.contains("--older-than-keys"), "{told}");
    assert_eq!(world.parked(), AT_FIRST);
    world
        .sql("UPDATE lambda_inbox.migration SET installed_on = now() - interval '16 days'")
        .await;
    world
        .line("parked retry --consumer sales --all --dry-run")
        .good();
    world
        .sql("UPDATE lambda_inbox.inbox_parked SET key = NULL")
        .await;
    world.line(&format!("parked retry {SECOND}")).failed(3);
    let stock = ["parked", "retry", "--consumer", "stock", "--all"];
    world
        .run_with(
            &stock,
            &[("LAMBDA_INBOX_RETENTION_PER_CONSUMER", "stock=16d")],
        )
        .good();
    world
        .line("parked retry --consumer sales --all --older-than-keys")
        .good();
    assert_eq!(
        world.parked(),
        "sales due, sales due, sales failing, stock due"
    );
}

#[tokio::test]
async fn the_doctor_warns_for_each_consumer_as_long_as_its_records_are_parked() {
    let world = world().await;
    assert_eq!(
        world.line("doctor --json").findings(),
        ["records-parked"; 2]
    );
    world.line("parked retry --consumer sales --all").good();
    assert_eq!(world.line("doctor --json").findings(), ["records-parked"]);
}

#[tokio::test]
async fn a_records_text_cannot_move_the_cursor() {
    let world = World::migrated().await;
    let harmful = "\u{1b}[2J\r\u{9b}\u{202e}x";
    let row = world.fail("sales", harmful, harmful, true).await;
    for line in ["parked list", "parked show @ --show-body", "explain @"] {
        let told = world.line(&line.replace('@', &row)).good();
        assert!(
            told.contains("[2J") && told.is_ascii() && !told.contains(['\u{1b}', '\r']),
            "{told:?}"
        );
    }
}

#[tokio::test]
async fn a_choice_that_is_not_clear_changes_nothing() {
    let world = world().await;
    for verb in ["retry", "drop"] {
        for (choice, code, part) in [
            ("--yes", 2, "required"),
            ("--yes --consumer sales", 2, "required"),
            ("--yes --all", 2, "--consumer"),
            ("--yes --consumer sales --all 1", 2, "cannot be used"),
            ("--yes --consumer sale --all", 3, "has no parked records"),
            ("--yes ", 3, "no parked record \"\""),
            (
                &format!("--yes {SECOND} 9:9:9"),
                3,
                "no parked record \"9:9:9\"",
            ),
            (&format!("--yes {SECOND} {FIRST}"), 3, "of \"stock\""),
            (&format!("--yes {FAILING}"), 3, "not parked yet"),
        ] {
            let said = world.line(&format!("parked {verb} {choice}")).failed(code);
            assert!(said.contains(part), "{choice}: {said}");
        }
    }
    let said = world.line("parked drop --consumer sales --all").failed(3);
    assert!(said.contains("add --yes"), "{said}");
    world
        .line("parked drop --consumer sales --all --dry-run")
        .good();
    assert_eq!(world.parked(), AT_FIRST);
}

#[tokio::test]
async fn retry_makes_parked_records_due_and_says_when_they_run() {
    let world = world().await;
    let told = world
        .line(&format!("parked retry {FIRST} {FIRST} --consumer stock"))
        .good();
    assert!(
        told.starts_with("1 record will run again")
            && told.contains(r#"{"lambdaInbox": "parked"}"#),
        "{told}"
    );
    let answer = world
        .line("parked retry --consumer sales --all --json")
        .json();
    assert_eq!(answer["changed"], 2);
    assert_eq!(
        world.parked(),
        "sales due, sales due, sales failing, stock due"
    );
}

#[tokio::test]
async fn drop_deletes_what_was_meant_and_leaves_a_line_in_the_log() {
    let mut world = world().await;
    let row = world.fail("stock", "a", "no shelf", true).await;
    world
        .fail("stock", &row, "has a row's id as its own", true)
        .await;
    let done = world.line(&format!("parked drop {row} --yes"));
    assert!(
        done.log.contains("dropped") && done.log.contains(&row),
        "{}",
        done.log
    );
    done.good();
    assert_eq!(world.parked(), format!("{AT_FIRST}, stock parked"));
    world
        .line("parked drop --consumer sales --all --yes")
        .good();
    assert_eq!(world.parked(), "sales failing, stock parked, stock parked");
    // It was parked after the look that the question was about.
    let later = format!(
        "UPDATE lambda_inbox.inbox_parked SET last_failed_at = now() + interval '1 hour' WHERE key = '{FIRST}'"
    );
    world.sql(&later).await;
    world
        .line("parked drop --consumer stock --all --yes")
        .good();
    assert_eq!(world.parked(), "sales failing, stock parked");
}

#[tokio::test]
async fn a_failing_record_that_no_longer_comes_can_be_taken_by_its_id() {
    let mut world = world().await;
    world
        .sql("UPDATE lambda_inbox.inbox_parked SET last_failed_at = now() - interval '2 hours'")
        .await;
    world
        .line("parked drop --consumer sales --all --yes")
        .good();
    assert_eq!(world.parked(), "sales failing, stock parked");
    for line in [&format!("explain {FAILING}"), "parked list"] {
        let told = world.line(line).good();
        assert!(
            told.contains("not arrived for over an hour") && !told.contains("deliver"),
            "{told}"
        );
    }
    world.line(&format!("parked retry {FAILING}")).good();
    assert_eq!(world.parked(), "sales due, stock parked");
}

#[tokio::test]
async fn a_record_that_runs_is_left_alone() {
    let mut world = world().await;
    world.line(&format!("parked retry {SECOND}")).good();
    world
        .sql("SELECT FROM lambda_inbox.take_records('sales', 600, false, 300, true)")
        .await;
    let said = world.line(&format!("parked drop {SECOND} --yes")).failed(3);
    assert!(said.contains("running now"), "{said}");
    world
        .line("parked drop --consumer sales --all --yes")
        .good();
    assert_eq!(world.parked(), "sales running, sales failing, stock parked");
}

#[tokio::test]
async fn the_role_of_the_function_that_operates_may_do_all_of_it() {
    let mut world = world().await;
    let options = world.database.create_role(&[]).await.unwrap();
    let grants = include_str!("../../../lambda-inbox-store/roles/prune.sql");
    world
        .sql(&grants.replace("lambda_inbox_prune", options.get_username()))
        .await;
    let url = options.to_url_lossy();
    for verb in ["show", "skip", "retry", "drop"] {
        world
            .run_with(
                &["parked", verb, FAILING, "--yes"],
                &[("DATABASE_URL", url.as_str())],
            )
            .good();
    }
    assert_eq!(world.parked(), "sales parked, sales parked, stock parked");
}

#[tokio::test]
async fn explain_and_status_tell_of_parked_and_failing_records() {
    let mut world = world().await;
    for (id, parts) in [
        (SECOND, ["no price", "is parked"]),
        (FAILING, ["no stock", "is failing"]),
    ] {
        let told = world.run(&["explain", id]).good();
        assert!(
            parts.iter().all(|it| told.contains(it)) && !told.contains("no key"),
            "{told}"
        );
    }
    let json = world
        .line(&format!("explain {FIRST} --consumer stock --json"))
        .json();
    assert_eq!(json["parked"].as_array().unwrap().len(), 1, "{json}");
    let told = world.line("status").good();
    assert!(
        told.contains("2  parked in sales") && told.contains("1  failing in sales"),
        "{told}"
    );
    world.sql("INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, reason, failures, record) \
               SELECT gen_random_uuid(), 'flood', 'parked', 'rabbitmq', '', 1, '' FROM generate_series(1, 10001)").await;
    let told = world.line("status").good();
    assert!(
        told.contains("10000+  parked in flood") && told.contains("1  parked in stock"),
        "{told}"
    );
}

#[tokio::test]
async fn explain_and_forget_find_the_key_of_each_source() {
    let mut world = World::migrated().await;
    for (source, key) in [
        ("kafka:sales", FIRST),
        ("kinesis:clicks", "shardId-000000000003:4960511528291109/2"),
        ("dynamodb:carts", "0f3c9d1be2a74c58a1d6e7f809b2c3d4"),
        (
            "activemq",
            "ID:b-1.mq.example-40001-1766570400123-3:1:1:1:9",
        ),
    ] {
        world.key("sales", source, key).await;
        let told = world.run(&["explain", key]).good();
        assert!(
            told.contains(&format!("was processed by sales (source {source})")),
            "{told}"
        );
        world
            .line(&format!("forget --consumer sales {key} --yes"))
            .good();
        assert_eq!(world.keys().await, 0);
    }
}

#[tokio::test]
async fn a_function_gets_the_same_command_and_an_old_one_still_tells_the_status() {
    let (world, lambda) = (world().await, MockServer::start().await);
    let good = |answer: Value| ResponseTemplate::new(200).set_body_json(answer);
    let old = good(json!({"errorMessage": "unknown variant `parked`"}));
    let retried = world.line(&format!("parked retry {SECOND} --json")).json();
    for (asked, answer) in [
        (
            "glance",
            old.insert_header("x-amz-function-error", "Unhandled"),
        ),
        ("retry", good(json!({"parked": retried}))),
    ] {
        Mock::given(body_string_contains(asked))
            .respond_with(answer)
            .mount(&lambda)
            .await;
    }
    let status = good(json!({"status": world.line("status --json").json()}));
    Mock::given(any()).respond_with(status).mount(&lambda).await;
    with_aws(
        &lambda,
        None,
        &format!("parked retry {SECOND} --function shop"),
    )
    .good();
    let sent: Value = lambda.received_requests().await.unwrap()[0]
        .body_json()
        .unwrap();
    assert_eq!(sent["parked"]["retry"]["ids"], json!([SECOND]));
    let ended = with_aws(&lambda, None, "status --json --function shop");
    assert!(
        ended.log.contains("is older than inboxctl"),
        "{}",
        ended.log
    );
    assert_eq!(ended.json()["parked"], Value::Null);
}
