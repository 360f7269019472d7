//! The commands with `LAMBDA_INBOX_REDIS_URL`, and the doctor on a real server.

use crate::redrive::{entries, sqs};
use crate::support::{Ended, World, inboxctl, with_variables};
use lambda_inbox_testkit::postgres::is_left_out;
use lambda_inbox_testkit::redis::Redis;
use std::net::TcpListener;
use std::time::Duration;

const URL: &str = "LAMBDA_INBOX_REDIS_URL";
const PASSWORD: &str = "hunter2";
const EVICTS: &str = "redis-evicts-keys";

/// Checks that the password is not printed.
fn run(url: &str, line: &str) -> Ended {
    let ended = with_variables(&Vec::from_iter(line.split(' ')), &[(URL, url)]);
    let said = format!("{}{}", ended.output, ended.log);
    assert!(!said.contains(PASSWORD), "{said}");
    ended
}

async fn server(arguments: &str) -> Redis {
    let arguments = Vec::from_iter(arguments.split(' '));
    Redis::start_with(&arguments, &[]).await.unwrap()
}

/// A port that takes connections and never answers, and its URL.
fn silent() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("redis://:{PASSWORD}@{}", listener.local_addr().unwrap());
    (listener, url)
}

#[tokio::test]
async fn the_doctor_warns_only_if_a_server_has_a_memory_limit_and_a_policy_that_drops_keys() {
    if is_left_out("redis-server") {
        return;
    }
    for (limit, policy, found) in [
        ("50mb", "volatile-lru", vec![EVICTS]),
        ("50mb", "allkeys-lfu", vec![EVICTS]),
        ("50mb", "noeviction", vec![]),
        ("0", "volatile-lru", vec![]),
    ] {
        let rights = format!("--user default on >{PASSWORD} ~* +@all -config");
        let redis = server(&format!(
            "--maxmemory {limit} --maxmemory-policy {policy} {rights}"
        ))
        .await;
        let url = redis.url().replace("//", &format!("//:{PASSWORD}@"));
        let ended = run(&url, "doctor --json");
        assert_eq!(ended.log, "");
        assert_eq!(ended.findings(), found, "{limit} {policy}");
    }
}

#[tokio::test]
async fn evicted_keys_are_an_error_until_the_policy_is_mended() {
    if is_left_out("redis-server") {
        return;
    }
    let redis = server("--maxmemory 4mb --maxmemory-policy volatile-lru").await;
    let value = "x".repeat(100_000);
    for key in 0..100 {
        let set = ["SET", &key.to_string(), &value, "EX", "600"];
        redis.ask(&set).await.unwrap();
    }
    let found = run(&redis.url(), "doctor --json").findings();
    assert_eq!(found, ["redis-has-evicted-keys", EVICTS]);
    let mend = ["CONFIG", "SET", "maxmemory-policy", "noeviction"];
    redis.ask(&mend).await.unwrap();
    let limit = async |size| redis.ask(&["CONFIG", "SET", "maxmemory", size]).await;
    limit("2mb").await.unwrap();
    let found = run(&redis.url(), "doctor --json").findings();
    assert_eq!(found, ["redis-is-full", "redis-has-evicted-keys"]);
    limit("50mb").await.unwrap();
    let said = run(&redis.url(), "doctor").good();
    assert!(said.contains("It drops no more keys"), "{said}");
}

#[tokio::test]
async fn the_doctor_asks_a_cluster_too() {
    if is_left_out("redis-server") {
        return;
    }
    // The port of the cluster's bus would be 10000 higher, which can be too high.
    let bus = silent().0.local_addr().unwrap().port();
    let cluster =
        format!("--cluster-enabled yes --cluster-port {bus} --cluster-announce-ip 127.0.0.1");
    let redis = server(&format!(
        "{cluster} --maxmemory 50mb --maxmemory-policy volatile-lru"
    ))
    .await;
    let slots = ["CLUSTER", "ADDSLOTSRANGE", "0", "16383"];
    redis.ask(&slots).await.unwrap();
    let state = async || redis.ask(&["CLUSTER", "INFO"]).await.unwrap().unwrap();
    for _ in 0..200 {
        if state().await.contains("cluster_state:ok") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(run(&redis.url(), "doctor --json").findings(), [EVICTS]);
}

#[tokio::test]
async fn a_server_that_cannot_be_asked_is_a_finding_with_the_reason() {
    if is_left_out("redis-server") {
        return;
    }
    let redis = server(&format!(
        "--requirepass other --user app on >{PASSWORD} ~* +@all -info"
    ))
    .await;
    let with = |user: &str| redis.url().replace("//", &format!("//{user}@"));
    let (_listener, silent) = silent();
    for (url, part) in [
        (redis.url(), "needs a password"),
        (with(":hunter2"), "user and password"),
        (with(":hunter2") + "?protocol=resp3", "password"),
        (with("app:hunter2"), "INFO"),
        (with(":hunter2#x"), "%23"),
        (PASSWORD.to_owned(), "is not like"),
        (silent, "did not answer in time"),
    ] {
        let said = run(&url, "doctor").failed_text(1);
        assert!(
            said.contains("redis-not-asked") && said.contains(part),
            "{said}"
        );
    }
}

#[test]
fn without_a_database_a_command_says_how_to_ask_redis() {
    let (_listener, url) = silent();
    for line in [
        "explain m-1",
        "forget --consumer mail m-1",
        "ui --no-open --port 0",
        "status",
        "failures",
        "prune",
        "migrate",
        "relay",
        "outbox",
        "parked list",
        "calls",
    ] {
        let said = run(&url, line).failed(3);
        let way = r#"redis-cli -c -u "$LAMBDA_INBOX_REDIS_URL" GET 'lambda-inbox|CONSUMER|sqs|MESSAGE_ID'"#;
        assert!(
            said.contains(way) && !said.contains("DATABASE_URL"),
            "{said}"
        );
    }
    assert_eq!(run(&url, "migrate --print").failed(0), "");
}

#[tokio::test]
async fn with_a_database_too_a_note_says_that_the_answer_is_not_about_redis() {
    let (world, (_listener, url)) = (World::migrated().await, silent());
    let arguments = ["explain", "m-1", "--json"];
    let ended = world.run_with(&arguments, &[(URL, &url)]);
    assert!(ended.log.contains("does not read Redis"), "{}", ended.log);
    ended.json();
    assert!(!world.run(&arguments).log.contains("Redis"));
}

#[test]
fn the_help_says_what_a_command_does_about_redis() {
    for name in ["explain", "forget", "ui", "redrive", "doctor"] {
        let help = inboxctl(&[name, "--help"], None).good();
        assert!(help.to_lowercase().contains("redis"), "{help}");
    }
}

#[tokio::test]
async fn without_a_database_letters_go_back_under_their_first_id() {
    let (sqs, (_listener, url)) = (sqs("1", "0").await, silent());
    let queues = format!("--from {0}/1/dead --to {0}/1/mail", sqs.uri());
    let line = format!("redrive {queues} --consumer mail --yes --json");
    let arguments = Vec::from_iter(line.split(' '));
    let variables = [
        ("AWS_ENDPOINT_URL", &*sqs.uri()),
        ("AWS_REGION", "eu-west-1"),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        (URL, &url),
    ];
    let ended = with_variables(&arguments, &variables);
    assert!(ended.log.contains("keys are not read") && !ended.log.contains(PASSWORD));
    assert_eq!(ended.json()["sent"], 1);
    let copy = &entries(&sqs, "SendMessageBatch").await[0];
    let stamp = &copy["MessageAttributes"]["inbox-redrive"]["StringValue"];
    assert_eq!(stamp, "v1;m-1;1797000000000");
    assert_eq!(entries(&sqs, "DeleteMessageBatch").await.len(), 1);
}
