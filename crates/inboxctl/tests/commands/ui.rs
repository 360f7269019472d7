//! The server of `inboxctl ui`. Its page is tested in a browser: `make test-ui`.

use crate::redrive::mock;
use crate::session_pooler::session_pooler;
use crate::support::{World, inboxctl};
use lambda_inbox_testkit::postgres::is_left_out;
use reqwest::{Client, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::SystemTime;
use wiremock::{Mock, MockServer, ResponseTemplate};

struct Ui {
    process: Child,
    origin: String,
    token: String,
}

impl Drop for Ui {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

impl Ui {
    fn start(options: &[&str], variables: &[(&str, &str)]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_inboxctl"));
        command.args(["ui", "--json", "--port", "0"]).args(options);
        command.env_remove("DATABASE_URL");
        command.env("AWS_ENDPOINT_URL", "http://127.0.0.1:9");
        command.envs([
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        command.envs(variables.iter().copied());
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let said: Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        let (origin, token) = said["url"]
            .as_str()
            .unwrap()
            .split_once("/?token=")
            .unwrap();
        let (origin, token) = (origin.to_owned(), token.to_owned());
        Self {
            process,
            origin,
            token,
        }
    }

    fn on(world: &World, options: &[&str]) -> Self {
        let options = [options, &["--no-open"]].concat();
        Self::start(&options, &[("DATABASE_URL", &world.database.url())])
    }

    fn request(&self, wish: &Value) -> RequestBuilder {
        Client::new()
            .post(format!("{}/api", self.origin))
            .json(wish)
    }

    async fn send(&self, wish: Value) -> (StatusCode, Value) {
        let response = self
            .request(&wish)
            .bearer_auth(&self.token)
            .send()
            .await
            .unwrap();
        (response.status(), response.json().await.unwrap())
    }

    async fn answer(&self, wish: Value) -> Value {
        let (status, answer) = self.send(wish).await;
        assert_eq!(status, 200, "{answer}");
        answer
    }

    async fn overview(&self, command: Value) -> Value {
        self.answer(json!({ "ask": { "overview": command } })).await
    }
}

fn forget() -> Value {
    json!({ "act": { "forget": { "consumer": "shop", "source": "order", "key": "7" } } })
}

#[tokio::test]
async fn only_the_page_itself_is_answered_and_only_with_its_token() {
    let mut world = World::migrated().await;
    world.key("shop", "order", "7").await;
    let (ui, other) = (Ui::on(&world, &[]), Ui::on(&world, &[]));
    assert!(ui.origin.starts_with("http://127.0.0.1:") && ui.token.len() == 32);
    let good = || ui.request(&forget()).bearer_auth(&ui.token);
    for (request, status) in [
        (ui.request(&forget()), 401),
        (ui.request(&forget()).bearer_auth(""), 401),
        (ui.request(&forget()).bearer_auth(&other.token), 401),
        (good().header("origin", &other.origin), 403),
        (good().header("origin", "null"), 403),
        (good().header("host", "shop.test"), 403),
        (good().header("host", "127.0.0.1.shop.test"), 403),
        (good().header("host", "localhost:80@shop.test"), 403),
        (good().body("{"), 400),
    ] {
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), status);
        let policy = response.headers()["content-security-policy"]
            .to_str()
            .unwrap();
        assert!(policy.starts_with("default-src 'none'"), "{policy}");
    }
    assert_eq!(world.keys().await, 1);
    let response = good().header("origin", &ui.origin).send().await.unwrap();
    assert_eq!(
        response.json::<Value>().await.unwrap(),
        json!({ "facts": ["1 key forgotten."], "has_changed": true })
    );
    assert_eq!(world.keys().await, 0);
}

#[tokio::test]
async fn the_server_itself_refuses_actions_and_bodies_that_its_options_do_not_allow() {
    let mut world = World::migrated().await;
    world.key("shop", "order", "7").await;
    let ui = Ui::on(&world, &["--read-only"]);
    for (wish, reason) in [
        (forget(), "--read-only"),
        (
            json!({ "ask": { "parked_body": { "id": "7" } } }),
            "--show-body",
        ),
        (
            json!({ "ask": { "letter_body": { "consumer": "shop", "id": "7" } } }),
            "--show-body",
        ),
    ] {
        let (status, answer) = ui.send(wish).await;
        assert!(
            status == 403 && answer.to_string().contains(reason),
            "{answer}"
        );
    }
    ui.answer(json!({ "preview": forget()["act"] })).await;
    assert_eq!(world.keys().await, 1);
}

#[tokio::test]
async fn a_bar_counts_its_own_time_and_says_if_it_has_stopped_counting() {
    let mut world = World::migrated().await;
    let first = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - 600;
    world.sql(&format!(
        "CREATE TEMP VIEW made AS SELECT consumer, bar || '-' || n AS id, to_timestamp({first} + 60 * bar) AS at \
           FROM (VALUES ('a', -1, 5), ('a', 0, 3), ('a', 2, 2500), ('b', 1, 1), ('a', 3, 5)) AS v (consumer, bar, count), \
           generate_series(1, count) AS n; \
         INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint) SELECT consumer, 'sqs', id, at, '' FROM made; \
         INSERT INTO lambda_inbox.inbox_by_time (consumer, source, message_id, sent_at, fingerprint) SELECT consumer, 'sqs', id, at, '' FROM made; \
         INSERT INTO lambda_inbox.inbox_failure (consumer, failed_at, outcome, error, receive_count) SELECT consumer, at, '', '', 1 FROM made"
    )).await;
    let bars = json!({ "first": first, "seconds": 60, "count": 3 });
    let found = Ui::on(&world, &[])
        .overview(json!({ "activity": bars }))
        .await;
    let a = json!([{ "exactly": 3 }, { "exactly": 0 }, { "at_least": 2000 }]);
    let b = |last: &str| json!([{ "exactly": 0 }, { "exactly": 1 }, { last: 0 }]);
    assert_eq!(found["booked"], json!({ "a": a, "b": b("exactly") }));
    // Here the rows of `a` may hide those of `b`.
    for mixed in ["booked_by_time", "failed"] {
        assert_eq!(found[mixed], json!({ "a": a, "b": b("at_least") }));
    }
}

const PUBLISH: &str = "INSERT INTO lambda_inbox.outbox (id, body, attributes, delay_seconds, destination, status, done_at) \
                       SELECT gen_random_uuid(), '', '{}', 0,";

#[tokio::test]
async fn a_message_has_sent_on_what_its_own_transaction_has_published() {
    let mut world = World::migrated().await;
    let book = |ids: &str| {
        format!(
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint) SELECT 'shop', 'order', unnest('{{{ids}}}'::text[]), ''"
        )
    };
    world
        .sql(&format!(
            "{}; {PUBLISH} 'parcels', 'sent', now(); {PUBLISH} 'invoices', 'parked', NULL",
            book("7")
        ))
        .await;
    world
        .sql(&format!(
            "{}; {PUBLISH} 'mails', 'waiting', NULL",
            book("8,9")
        ))
        .await;
    world.sql(&book("10")).await;
    let ui = Ui::on(&world, &[]);
    for (id, expected, is_alone) in [
        ("7", &["parcels", "invoices"][..], true),
        ("8", &["mails"], false),
        ("10", &[], true),
    ] {
        let found = ui
            .answer(json!({ "ask": { "explain": { "id": id } } }))
            .await;
        let found = ui.overview(json!({ "published": found["keys"][0] })).await;
        let messages = found["messages"].as_array().unwrap().iter();
        assert_eq!(
            Vec::from_iter(messages.map(|it| it["destination"].as_str().unwrap())),
            expected
        );
        assert_eq!(found["is_alone"], is_alone, "{id}");
    }
}

/// Its dead-letter queue has five letters of one group, and shows one of them and one of another queue.
async fn fifo_queue() -> MockServer {
    let sqs = MockServer::start().await;
    let arn = |name: &str| format!("arn:aws:sqs:eu-west-1:111122223333:{name}");
    let policy = json!({ "deadLetterTargetArn": arn("dead.fifo"), "maxReceiveCount": 3 });
    let letter = |id: &str, queue: &str| {
        let attributes = json!({ "MessageGroupId": id, "DeadLetterQueueSourceArn": arn(queue) });
        json!({ "MessageId": id, "ReceiptHandle": id, "Body": "tea", "Attributes": attributes })
    };
    let letters =
        json!({ "Messages": [letter("m-1", "orders.fifo"), letter("m-2", "other.fifo")] });
    let is_own = |request: &wiremock::Request| {
        String::from_utf8_lossy(&request.body).contains("/orders.fifo")
    };
    let own = ResponseTemplate::new(200)
        .set_body_json(json!({ "Attributes": { "RedrivePolicy": policy.to_string() } }));
    for mock in [
        Mock::given(is_own).respond_with(own),
        mock(
            "GetQueueUrl",
            json!({ "QueueUrl": format!("{}/1/dead.fifo", sqs.uri()) }),
        ),
        mock(
            "GetQueueAttributes",
            json!({ "Attributes": { "ApproximateNumberOfMessages": "6" } }),
        ),
        mock("ReceiveMessage", letters).up_to_n_times(1),
        mock("ReceiveMessage", json!({})),
        mock("ChangeMessageVisibilityBatch", json!({})),
    ] {
        mock.mount(&sqs).await;
    }
    sqs
}

#[tokio::test]
async fn letters_of_a_fifo_queue_go_back_all_together_and_only_under_a_key_that_lasts() {
    let world = World::migrated().await;
    let preview =
        |only: Value| json!({ "preview": { "redrive": { "consumer": "shop", "only": only } } });
    for (key, wish, expected) in [
        ("other=other", preview(Value::Null), "--key shop=KEY"),
        (
            "shop=deduplication-id",
            preview(Value::Null),
            "deduplication id",
        ),
        ("shop=other", preview(json!(["m-1"])), "would overtake"),
        ("shop=other", preview(Value::Null), "About 4 more"),
        ("shop=other", preview(Value::Null), "may have run already"),
        (
            "shop=other",
            json!({ "ask": { "letters": { "consumer": "shop" } } }),
            r#"[{"message_id":"m-1","sent_at":null}]"#,
        ),
        (
            "shop=other",
            json!({ "ask": { "letter": { "consumer": "shop", "ids": ["m-2"] } } }),
            r#""letter":null"#,
        ),
    ] {
        let (sqs, url) = (fifo_queue().await, world.database.url());
        let queue = format!("shop={}/1/orders.fifo", sqs.uri());
        let variables = [("AWS_ENDPOINT_URL", &*sqs.uri()), ("DATABASE_URL", &url)];
        let ui = Ui::start(&["--no-open", "--queue", &queue, "--key", key], &variables);
        let answer = ui.send(wish).await.1.to_string();
        assert!(answer.contains(expected), "{answer}");
    }
}

/// Elsewhere the program that opens it has a fixed path.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_browser_is_opened_with_the_token() {
    use std::os::unix::fs::PermissionsExt;
    let folder = tempfile::tempdir().unwrap();
    let opened = folder.path().join("opened");
    let program = folder.path().join("xdg-open");
    std::fs::write(
        &program,
        format!("#!/bin/sh\necho \"$1\" >'{}'\n", opened.display()),
    )
    .unwrap();
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
    let ui = Ui::start(
        &["--function", "operate"],
        &[("PATH", folder.path().to_str().unwrap())],
    );
    let url = format!("{}/?token={}\n", ui.origin, ui.token);
    while std::fs::read_to_string(&opened)
        .unwrap_or_default()
        .is_empty()
    {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    assert_eq!(std::fs::read_to_string(&opened).unwrap(), url);
}

#[tokio::test]
async fn a_database_that_this_machine_cannot_reach_gets_no_advice_about_a_functions_network() {
    let url = [("DATABASE_URL", "postgres://app@127.0.0.1:9/shop")];
    let ui = Ui::start(&["--no-open"], &url);
    let error = ui.send(json!({ "ask": "failures" })).await.1.to_string();
    assert!(
        error.contains("this machine cannot reach the database (127.0.0.1:9")
            && !error.contains("subnets"),
        "{error}"
    );
}

#[tokio::test]
async fn a_malformed_url_is_refused_and_its_password_is_not_logged() {
    let world = World::empty().await;
    let url = [(
        "DATABASE_URL",
        "postgres://127.0.0.1:9?hunter2@127.0.0.1:9/shop",
    )];
    for line in [&["ui", "--no-open"], &["migrate", "--yes"]] {
        let said = world.run_with(line, &url).failed(3);
        assert!(
            said.contains("DATABASE_URL") && !said.contains("hunter2"),
            "{said}"
        );
    }
}

#[test]
fn what_keeps_the_page_from_starting_is_named_with_its_fix() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("--function f --port {}", taken.local_addr().unwrap().port());
    for (options, code, fix) in [
        ("--port 0", 3, "set DATABASE_URL"),
        (&port, 3, "choose another with --port"),
        ("--queue orders", 2, "the consumer's name"),
        ("--key shop=id", 2, "message-id, other"),
        (
            "--function f --queue shop=a --queue shop=b",
            3,
            "another page",
        ),
    ] {
        let line = format!("ui --no-open {options}");
        let said = inboxctl(&Vec::from_iter(line.split(' ')), None).failed(code);
        assert!(said.contains(fix), "{said}");
    }
}

#[tokio::test]
async fn it_works_through_a_pooler_in_session_mode() {
    if is_left_out("pgbouncer") {
        return;
    }
    let mut world = World::migrated().await;
    world.key("shop", "order", "7").await;
    let pooler = session_pooler(&world).await;
    let url = pooler.url();
    let variables = [
        ("DATABASE_URL", url.as_str()),
        ("LAMBDA_INBOX_DB_POOLED", "session"),
    ];
    let ui = Ui::start(&["--no-open"], &variables);
    ui.overview(json!("newest_keys")).await;
    ui.answer(forget()).await;
    assert_eq!(world.keys().await, 0);
}
