//! The inbox on Redis, and what it stores there.

use crate::shop::{DAY, MINUTE, SECOND, deliver, record};
use lambda_inbox::aws_lambda_events::sqs::SqsMessage;
use lambda_inbox::envelope::Envelope;
use lambda_inbox::key::{JsonPointer, KeyStrategy};
use lambda_inbox::redis::{Handler, RedisInbox, RedisInboxBuilder};
use lambda_inbox::{
    HandlerError, Message, MismatchPolicy, OutagePolicy, Outcome, Report, S3TestEvents,
};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::Record;
use lambda_inbox_testkit::postgres::is_left_out;
use lambda_inbox_testkit::redis::Redis;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

/// Keeps the idempotency key of each mail that it has sent.
#[derive(Clone, Default)]
struct Mailer(Arc<Mutex<Vec<String>>>);

impl Handler<String> for Mailer {
    type Error = HandlerError;

    async fn handle(&self, mail: &Message<String>) -> Result<(), HandlerError> {
        if mail.body == "fail" {
            return Err(HandlerError::retry("not now"));
        }
        self.0.lock().unwrap().push(mail.idempotency_key());
        Ok(())
    }
}

async fn outcome(inbox: RedisInboxBuilder, record: Record) -> Outcome {
    let (sender, outcomes) = std::sync::mpsc::channel();
    let inbox = inbox.on_outcome(move |report: &Report| sender.send(report.outcome).unwrap());
    deliver(
        &inbox.build().unwrap().text_handler(Mailer::default()),
        [record],
    )
    .await;
    outcomes.try_recv().unwrap()
}

async fn days_left(redis: &Redis, key: &str) -> u64 {
    let seconds: u64 = redis
        .ask(&["TTL", key])
        .await
        .unwrap()
        .unwrap()
        .parse()
        .unwrap();
    seconds / DAY.as_secs()
}

#[tokio::test]
async fn a_mail_is_sent_once_until_its_key_is_deleted() {
    if is_left_out("redis-server") {
        return;
    }
    let (redis, mailer) = (Redis::start().await.unwrap(), Mailer::default());
    let service = RedisInbox::builder("mail", redis.url())
        .build()
        .unwrap()
        .text_handler(mailer.clone());
    for _ in 0..2 {
        let ended = deliver(&service, [record("m-1", "tea"), record("m-2", "fail")]).await;
        let Invocation::Response(bytes) = &ended else {
            panic!("{ended:?}")
        };
        let response: Value = serde_json::from_slice(bytes).unwrap();
        assert_eq!(
            response["batchItemFailures"],
            json!([{ "itemIdentifier": "m-2" }])
        );
    }
    assert_eq!(
        *mailer.0.lock().unwrap(),
        ["fe4320e0-83d4-55d9-87d3-9c5b84689c9b"]
    );

    let key = "lambda-inbox|mail|sqs|m-1";
    assert!(
        redis
            .ask(&["GET", key])
            .await
            .unwrap()
            .unwrap()
            .starts_with("done:")
    );
    assert_eq!(days_left(&redis, key).await, 14);
    redis.ask(&["DEL", key]).await.unwrap();
    deliver(&service, [record("m-1", "tea")]).await;
    assert_eq!(mailer.0.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn what_the_release_has_stored_is_understood() {
    if is_left_out("redis-server") {
        return;
    }
    let redis = Redis::start().await.unwrap();
    let inbox = || RedisInbox::builder("mail", redis.url());
    let (order, again) = (
        r#"{"id":"o|1","at":1,"n":[1.5,"é",null]}"#,
        r#"{"id":"o|1","at":2,"n":[1.5,"é",null]}"#,
    );
    let by_id = || {
        inbox()
            .key(JsonPointer::new("/id").scope("a|%"))
            .may_differ(["/at"])
    };
    for (key, value) in [
        (
            "sqs|m-1",
            "done:01a9f74d1ec36ebdeb2da3f6e5868090cd2a2d20b3dcca7b62f60304b1d3d9ef42",
        ),
        (
            "a%7C%25|o|1",
            "done:0125645da186ffa6fc2b37ab15950b0940d038bf70f32a201e8882615c3364b22349accfe36d7612d31e577080da2e8228280401939c66dac78a6506574207fbc2",
        ),
        // The packages store no hash.
        ("sqs|m-2", "done:"),
        ("sqs|m-3", "claim:5b0c1f6e"),
    ] {
        let key = format!("lambda-inbox|mail|{key}");
        redis.ask(&["SET", &key, value, "EX", "600"]).await.unwrap();
    }
    for (inbox, record, wanted) in [
        (inbox(), record("m-1", "tea"), Outcome::Duplicate),
        (inbox(), record("m-1", "jam"), Outcome::Mismatch),
        (inbox(), record("m-2", "jam"), Outcome::Duplicate),
        (inbox(), record("m-3", "tea"), Outcome::Busy),
        (by_id(), record("m-4", order), Outcome::Duplicate),
        (by_id(), record("m-5", again), Outcome::Duplicate),
        (by_id(), record("m-6", r#"{"id":"o|1"}"#), Outcome::Mismatch),
    ] {
        let id = record.id().to_owned();
        assert_eq!(outcome(inbox, record).await, wanted, "{id}");
    }
}

#[tokio::test]
async fn the_builder_takes_its_options_and_each_kind_of_handler() {
    async fn typed(_: &Message<Value>) -> Result<(), std::io::Error> {
        Ok(())
    }
    async fn whole(_: &Message<SqsMessage>) -> Result<(), HandlerError> {
        Ok(())
    }
    if is_left_out("redis-server") {
        return;
    }
    let redis = Redis::start().await.unwrap();
    let inbox = RedisInbox::builder("mail", redis.url())
        .concurrency(5)
        .retention(DAY * 3)
        .key(KeyStrategy::json_pointer("/id"))
        .unwrap([Envelope::EventBridge])
        .s3_test_events(S3TestEvents::default())
        .settle_margin(SECOND)
        .reserve(SECOND * 2)
        .time_limit(MINUTE)
        .outage_policy(OutagePolicy::ReportEach)
        .mismatch_policy(MismatchPolicy::Skip)
        .build()
        .unwrap();
    for (id, service) in [
        ("o-1", inbox.clone().handler(typed)),
        ("o-2", inbox.record_handler(whole)),
    ] {
        let body = json!({
            "version": "0", "id": "e-1", "detail-type": "Order", "source": "shop.orders", "account": "111122223333",
            "time": "2026-03-02T08:15:00Z", "region": "eu-central-1", "resources": [], "detail": { "id": id },
        });
        deliver(&service, [record("m-1", body)]).await;
        assert_eq!(
            days_left(&redis, &format!("lambda-inbox|mail|/id|{id}")).await,
            3
        );
    }
    assert!(
        RedisInbox::builder("mail", redis.url())
            .concurrency(0)
            .build()
            .is_err()
    );
}

/// It starts itself again, because a test cannot safely set variables of its own process.
#[tokio::test]
async fn the_variables_are_read() {
    if std::env::var_os("IS_THE_FUNCTION").is_some() {
        assert!(RedisInbox::builder_from_env("mail").is_ok());
        let service = RedisInbox::from_env("mail")
            .unwrap()
            .text_handler(Mailer::default());
        deliver(&service, [record("m-1", "tea")]).await;
    } else if !is_left_out("redis-server") {
        let redis = Redis::start().await.unwrap();
        let output = tokio::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "redis::the_variables_are_read"])
            .env_clear()
            .env("IS_THE_FUNCTION", "yes")
            .env("LAMBDA_INBOX_REDIS_URL", redis.url())
            .env("LAMBDA_INBOX_CONCURRENCY", "7")
            .env("LAMBDA_INBOX_RETENTION", "5d")
            .output()
            .await
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(days_left(&redis, "lambda-inbox|mail|sqs|m-1").await, 5);
    }
}
