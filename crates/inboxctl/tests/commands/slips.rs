//! A slip in a redrive neither loses a letter nor processes it twice. SQS is the emulator's.

use crate::support::{Ended, World, with_variables};
use lambda_inbox_testkit::postgres::is_left_out;
use lambda_inbox_testkit::redis::Redis;
use serde_json::{Value, json};
use std::hash::{BuildHasher, RandomState};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::UNIX_EPOCH;

const ACCOUNT_MIN: u64 = 100_000_000_000;
const UNKNOWN: &str = "7c1de2aa-40bf-4e6d-9a3c-5f0b8d2e71c4";
const SAFE_ONLY_IF: &str = "safe only if the consumer takes its key from the body or an attribute";

/// Provides a MiniStack until standard input closes.
const SERVE: &str = "import serve, sys
with serve.shared_or_own_ministack() as port: print(f'http://127.0.0.1:{port}', flush=True); sys.stdin.read()";

/// Runs a command whose standard input is a terminal, into which the first argument is typed.
const AT_A_TERMINAL: &str = "import os, subprocess, sys
keyboard, terminal = os.openpty()
os.write(keyboard, sys.argv[1].encode() + b'\\n')
subprocess.run(sys.argv[2:], stdin=terminal)";

/// The queues `dead` and `shop`, and the variables that lead to the keys.
struct Shop {
    emulator: Child,
    url: String,
    /// MiniStack takes an access key of twelve digits as the account, so tests that share it have their own queues.
    account: String,
    client: reqwest::Client,
    variables: Vec<(&'static str, String)>,
}

impl Drop for Shop {
    fn drop(&mut self) {
        _ = self.emulator.wait();
    }
}

impl Shop {
    async fn open(name: &'static str, value: String) -> Self {
        let mut command = Command::new("python3");
        command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/dynamodb"));
        command
            .args(["-Bc", SERVE])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut emulator = command.spawn().unwrap();
        let url = BufReader::new(emulator.stdout.take().unwrap())
            .lines()
            .next();
        let shop = Self {
            emulator,
            url: url.unwrap().unwrap(),
            account: (ACCOUNT_MIN + RandomState::new().hash_one(()) % ACCOUNT_MIN).to_string(),
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
            variables: vec![(name, value)],
        };
        for name in ["dead", "shop"] {
            shop.sqs("CreateQueue", json!({ "QueueName": name })).await;
        }
        shop
    }

    async fn on_postgres() -> (Self, World) {
        let mut world = World::migrated().await;
        (
            Self::open("DATABASE_URL", world.operator().await).await,
            world,
        )
    }

    fn arn(&self, queue: &str) -> String {
        format!("arn:aws:sqs:us-east-1:{}:{queue}", self.account)
    }

    fn dead_letter_url(&self) -> String {
        format!("{}/{}/dead", self.url, self.account)
    }

    fn redrive_line(&self, flags: &str) -> String {
        format!(
            "redrive --from {} --to {} {flags}",
            self.arn("dead"),
            self.arn("shop")
        )
    }

    async fn sqs(&self, action: &str, input: Value) -> Value {
        self.call("sqs", &format!("AmazonSQS.{action}"), input)
            .await
    }

    async fn call(&self, service: &str, target: &str, input: Value) -> Value {
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/20260101/us-east-1/{service}/aws4_request, SignedHeaders=host, Signature=0",
            self.account
        );
        let request = self
            .client
            .post(self.url.as_str())
            .header("Authorization", authorization)
            .header("X-Amz-Target", target)
            .header("Content-Type", "application/x-amz-json-1.0");
        let answer = request.json(&input).send().await.unwrap();
        answer.error_for_status().unwrap().json().await.unwrap()
    }

    /// Makes a dead letter with one attribute, and returns its MessageId.
    async fn letter(&self, name: &str, value: &str) -> String {
        let letter = json!({
            "QueueUrl": self.dead_letter_url(), "MessageBody": "tea",
            "MessageAttributes": { name: { "DataType": "String", "StringValue": value } },
        });
        let sent = self.sqs("SendMessage", letter).await;
        sent["MessageId"].as_str().unwrap().to_owned()
    }

    async fn letter_of_age(&self, days: u128) -> String {
        let sent = UNIX_EPOCH.elapsed().unwrap().as_millis() - days * 86_400_000;
        self.letter("inbox-redrive", &format!("v1;m-{days};{sent}"))
            .await
    }

    fn redrive(&self, flags: &str) -> Ended {
        let line = self.redrive_line(&format!("--yes --json --consumer {flags}"));
        with_variables(&Vec::from_iter(line.split(' ')), &self.all_variables())
    }

    /// Types the answer into a terminal. Returns what the command wrote to standard error.
    fn redrive_at_a_terminal(&self, flags: &str, answer: &str) -> String {
        let line = self.redrive_line(&format!("--consumer {flags}"));
        let mut command = Command::new("python3");
        command.args(["-c", AT_A_TERMINAL, answer, env!("CARGO_BIN_EXE_inboxctl")]);
        let output = command
            .args(line.split(' '))
            .env_remove("DATABASE_URL")
            .envs(self.all_variables())
            .output();
        String::from_utf8(output.unwrap().stderr).unwrap()
    }

    fn all_variables(&self) -> Vec<(&str, &str)> {
        let mut variables = vec![
            ("AWS_ENDPOINT_URL", self.url.as_str()),
            ("AWS_REGION", "us-east-1"),
            ("AWS_ACCESS_KEY_ID", self.account.as_str()),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        variables.extend(self.variables.iter().map(|it| (it.0, it.1.as_str())));
        variables
    }

    /// Checks how many letters were sent, deleted and left. Returns the reasons.
    #[track_caller]
    fn assert_moves(&self, flags: &str, expected: [u64; 3]) -> Value {
        let ended = self.redrive(flags);
        assert!(!ended.log.contains("warning"), "{}", ended.log);
        let answer = ended.json();
        assert_eq!(
            ["sent", "booked", "left"].map(|it| &answer[it]),
            expected,
            "{answer}"
        );
        answer["reasons"].clone()
    }
}

#[tokio::test]
async fn a_wrong_consumer_neither_deletes_a_letter_nor_sends_back_a_processed_one() {
    let (shop, mut world) = Shop::on_postgres().await;
    // A topic has given the message to both consumers, and it has failed in the shop.
    world.key("mail", "outbox", UNKNOWN).await;
    shop.letter("inbox-id", UNKNOWN).await;
    shop.assert_moves("mail --dry-run", [1, 0, 0]);

    world
        .sql(&format!(
            "SELECT lambda_inbox.note_reader('shop', 'f', '{}')",
            shop.arn("shop")
        ))
        .await;
    let processed = shop.letter("a", "b").await;
    world.key("shop", "sqs", &processed).await;
    let reasons = shop.assert_moves("mail", [1, 0, 1]);
    assert!(reasons[processed].to_string().contains("consumer is shop"));

    world.key("shop", "outbox", UNKNOWN).await;
    shop.letter("inbox-id", UNKNOWN).await;
    assert_eq!(shop.assert_moves("shop", [0, 2, 0]), json!({}));
}

#[tokio::test]
async fn the_consumer_of_a_queue_is_found_whatever_the_partition_in_its_arn() {
    let (shop, mut world) = Shop::on_postgres().await;
    let arn = shop.arn("shop").replace("arn:aws:", "arn:aws-eusc:");
    let note = format!("SELECT lambda_inbox.note_reader('shop', 'f', '{arn}')");
    world.sql(&note).await;
    world.key("mail", "outbox", UNKNOWN).await;
    let processed = shop.letter("a", "b").await;
    world.key("shop", "sqs", &processed).await;
    shop.assert_moves("mail", [0, 0, 1]);
}

#[tokio::test]
async fn a_dry_run_names_a_skip_that_matches_nothing_and_a_right_command_can_be_repeated() {
    let (shop, _world) = Shop::on_postgres().await;
    let (good, bad) = (shop.letter("a", "b").await, shop.letter("a", "b").await);
    let wrong = format!("shop --skip {UNKNOWN}");
    assert!(shop.assert_moves(&format!("{wrong} --dry-run"), [2, 0, 0])[UNKNOWN].is_string());
    let right = format!("shop --skip {}", bad.to_uppercase());
    assert_eq!(shop.assert_moves(&right, [1, 0, 1]), json!({}));
    assert_eq!(
        shop.assert_moves(&format!("{wrong} --skip {bad}"), [0, 0, 1]),
        json!({})
    );
    let again = shop.redrive(&format!("shop --only {good}"));
    assert!(again.log.contains("matched no message"));
    again.good();
}

#[tokio::test]
async fn a_skip_whose_message_is_gone_asks_a_person_and_only_warns_a_script() {
    let (shop, _world) = Shop::on_postgres().await;
    shop.letter("a", "b").await;
    let flags = format!("shop --skip {UNKNOWN}");
    let warning = format!("warning: --skip {UNKNOWN} matches no message");

    let asked = shop.redrive_at_a_terminal(&flags, "n");
    assert!(
        asked.contains(&warning) && asked.contains("anyway? [y/N] Nothing was changed"),
        "{asked}"
    );

    let ended = shop.redrive(&flags);
    assert!(ended.log.contains(&warning), "{}", ended.log);
    assert_eq!(ended.json()["sent"], 1);
}

#[tokio::test]
async fn a_letter_to_skip_may_be_hidden_but_its_id_must_be_a_message_id() {
    let (shop, _world) = Shop::on_postgres().await;
    let hidden = shop.letter("a", "b").await;
    let url = shop.dead_letter_url();
    shop.sqs(
        "ReceiveMessage",
        json!({ "QueueUrl": url, "VisibilityTimeout": 600 }),
    )
    .await;
    shop.letter("a", "b").await;
    shop.redrive("shop --skip order-7").failed(3);
    shop.assert_moves(&format!("shop --skip {hidden}"), [1, 0, 0]);
}

#[tokio::test]
async fn a_letter_that_is_older_than_the_keys_stays_until_somebody_insists() {
    let (mut shop, mut world) = Shop::on_postgres().await;
    shop.letter_of_age(20).await;
    let old = shop.letter_of_age(30).await;
    shop.assert_moves("shop --dry-run", [2, 0, 0]);
    shop.variables
        .push(("LAMBDA_INBOX_RETENTION", "14d".into()));
    shop.assert_moves("shop", [0, 0, 2]);
    // The time-ordered table refuses old messages itself, until their day is reopened.
    world.sql("INSERT INTO lambda_inbox.inbox_by_time (consumer, source, message_id, sent_at, fingerprint) VALUES ('daily', 'sqs', 'a', now(), '')").await;
    shop.assert_moves("daily --dry-run", [2, 0, 0]);
    world.sql("INSERT INTO lambda_inbox.inbox_retention (consumer, seconds, declared_at) VALUES ('shop', 28 * 86400, now())").await;
    let reasons = shop.assert_moves("shop", [1, 0, 1]);
    assert!(reasons[old].to_string().contains("--older-than-keys"));
    shop.assert_moves("shop --older-than-keys", [1, 0, 0]);
}

#[tokio::test]
async fn without_a_database_the_stated_retention_decides_which_messages_are_too_old() {
    // The option wins over the variable.
    let shop = Shop::open("LAMBDA_INBOX_RETENTION", "90d".into()).await;
    shop.letter_of_age(8).await;
    let old = shop.letter_of_age(10).await;
    let flags = "shop --key other --keys-kept 9d";

    let asked = shop.redrive_at_a_terminal(flags, "n");
    let (condition, _) = asked.split_once("[y/N] Nothing was changed").expect(&asked);
    assert!(condition.contains(SAFE_ONLY_IF), "{asked}");

    let reasons = shop.assert_moves(flags, [1, 0, 1]);
    assert!(reasons[old].to_string().contains("--older-than-keys"));
    shop.assert_moves(&format!("{flags} --older-than-keys"), [1, 0, 0]);
}

#[tokio::test]
async fn a_stated_retention_is_refused_with_a_database_or_a_message_id_key() {
    let mut shop = Shop::open("LAMBDA_INBOX_RETENTION", "90d".into()).await;
    shop.letter("a", "b").await;
    let suggestion = shop.redrive("shop --key other").failed(3);
    for words in ["--key other --keys-kept 28d", SAFE_ONLY_IF] {
        assert!(suggestion.contains(words), "{suggestion}");
    }
    for (flags, reason) in [
        ("9d", "requires --key other"),
        ("9d --key message-id", "requires --key other"),
        ("9d --key other --function f", "used with --function"),
        ("9 --key other", "a duration such as 28d"),
    ] {
        let refusal = shop.redrive(&format!("shop --keys-kept {flags}")).failed(2);
        assert!(refusal.contains(reason), "{refusal}");
    }
    let flags = "shop --key other --keys-kept 9d";
    for variable in ["DATABASE_URL", "LAMBDA_INBOX_DB_HOST"] {
        shop.variables = vec![(variable, "127.0.0.1".into())];
        let refusal = shop.redrive(flags).failed(2);
        assert!(refusal.contains("used with a database"), "{refusal}");
    }
    shop.variables.clear();
    shop.assert_moves(flags, [1, 0, 0]);
}

#[tokio::test]
async fn a_letter_whose_key_is_in_dynamodb_does_not_go_back() {
    let shop = Shop::open("LAMBDA_INBOX_DYNAMODB_TABLE", "keys".into()).await;
    let table = json!({
        "TableName": "keys", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
    });
    shop.call("dynamodb", "DynamoDB_20120810.CreateTable", table)
        .await;
    shop.letter("a", "b").await;
    let id = shop.letter_of_age(1).await;
    let item =
        json!({ "id": { "S": format!("lambda-inbox|shop|sqs|{id}") }, "delivery": { "S": id } });
    let put = json!({ "TableName": "keys", "Item": item });
    shop.call("dynamodb", "DynamoDB_20120810.PutItem", put)
        .await;
    let preview = shop.redrive("shop --dry-run");
    assert!(
        preview
            .log
            .contains("warning: the key retention is unknown")
    );
    assert_eq!(preview.json()["would_delete"], json!([id]));
    shop.letter_of_age(15).await;
    shop.assert_moves("shop --keys-kept 14d", [1, 1, 1]);
}

#[tokio::test]
async fn a_letter_that_is_done_in_redis_does_not_go_back_but_a_claimed_one_does() {
    if is_left_out("redis-server") {
        return;
    }
    let redis = Redis::start().await.unwrap();
    let shop = Shop::open("LAMBDA_INBOX_REDIS_URL", redis.url()).await;
    shop.letter("a", "b").await;
    for value in ["done:01", "claim:a"] {
        let key = format!("lambda-inbox|shop|sqs|{}", shop.letter("a", "b").await);
        redis.ask(&["SET", &key, value]).await.unwrap();
    }
    let ended = shop.redrive("shop");
    assert!(ended.log.contains("warning: the key retention is unknown"));
    let report = ended.json();
    assert_eq!(
        ["sent", "booked", "left"].map(|name| &report[name]),
        [2, 1, 0]
    );
}

#[tokio::test]
async fn on_a_fifo_queue_all_messages_behind_a_skipped_one_move_in_order() {
    let shop = Shop::open("LAMBDA_INBOX_RETENTION", "9d".into()).await;
    for name in ["dead.fifo", "shop.fifo"] {
        let attributes = json!({ "FifoQueue": "true", "ContentBasedDeduplication": "true" });
        shop.sqs(
            "CreateQueue",
            json!({ "QueueName": name, "Attributes": attributes }),
        )
        .await;
    }
    let [from, to] =
        ["dead", "shop"].map(|name| format!("{}/{}/{name}.fifo", shop.url, shop.account));
    let mut ids = Vec::new();
    for number in 0..23 {
        let message =
            json!({ "QueueUrl": from, "MessageBody": number.to_string(), "MessageGroupId": "g" });
        let sent = shop.sqs("SendMessage", message).await;
        ids.push(sent["MessageId"].as_str().unwrap().to_owned());
    }
    let skip = format!("--skip {} --skip {}", ids[2], ids[15]);
    let line = format!(
        "redrive --from {from} --to {to} --consumer shop --key other --keys-kept 9d --yes --json {skip}"
    );
    let report = with_variables(&Vec::from_iter(line.split(' ')), &shop.all_variables()).json();
    assert_eq!(
        [&report["sent"], &report["left"], &report["unseen"]],
        [21, 2, 0]
    );
    for number in (0..23).filter(|number| ![2, 15].contains(number)) {
        let received = shop.sqs("ReceiveMessage", json!({ "QueueUrl": to })).await;
        let message = &received["Messages"][0];
        assert_eq!(message["Body"], number.to_string());
        let receipt = json!({ "QueueUrl": to, "ReceiptHandle": message["ReceiptHandle"] });
        shop.sqs("DeleteMessage", receipt).await;
    }
}
