//! The templates themselves, deployed by SAM as a user would: everything of them but RDS, which an emulator without an
//! account does not have.

use crate::fifo::send;
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_tests::bank::{AMOUNT, id, payment, payment_to};
use lambda_inbox_tests::stack::{built_template, deploy};
use lambda_inbox_tests::{Emulator, Function, Queue, database, eventually, inboxctl};
use serde_json::json;

/// The consumer's stack with another program in the place of `payments`.
fn consumer_that_runs(binary: &str) -> String {
    let template = built_template();
    let functions = std::env::var("LAMBDA_INBOX_FUNCTIONS").unwrap();
    let (before, after) = template.split_once("  ConsumerFunction:\n").unwrap();
    let (properties, rest) = after.split_once("CodeUri: ").unwrap();
    let (_, rest) = rest.split_once('\n').unwrap();
    format!("{before}  ConsumerFunction:\n{properties}CodeUri: {functions}/{binary}.zip\n{rest}")
}

/// The database's stack. This emulator leaves out what belongs to RDS, and cannot divide a network.
fn database_and_network() -> String {
    let mut template = include_str!("../../database.yaml").to_owned();
    for subnet in 0..3 {
        let divided = format!("!Select [{subnet}, !Cidr [!Ref VpcCidr, 3, 7]]");
        assert!(template.contains(&divided));
        template = template.replace(&divided, &format!("10.0.{subnet}.0/24"));
    }
    template
}

#[tokio::test]
async fn the_deployed_stacks_book_payments_once_and_prune() {
    let emulator = Emulator::from_env();
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let network = deploy(
        &emulator,
        &emulator.unique("database"),
        &database_and_network(),
        &[],
    )
    .await;
    let mut parameters: Vec<_> = ["SubnetIds", "SecurityGroupId", "ReachesSqs"]
        .map(|name| format!("{name}={}", network[name].as_str().unwrap()))
        .into();
    parameters.push(format!("DatabaseUrl={}", database.url()));
    parameters.push("FunctionTimeout=10".to_owned());
    parameters.push("AlarmTopicArn=none".to_owned());
    let name = emulator.unique("inbox");
    let stack = deploy(&emulator, &name, &built_template(), &parameters).await;
    let text = |name: &str| stack[name].as_str().unwrap().to_owned();

    // CloudFormation invokes it on AWS; this emulator knows no custom resources. The database was empty until
    // now.
    let migrate = Function::at(&emulator, &text("MigrateFunctionName"));
    let migrated = migrate.invoke(&json!({})).await.unwrap();
    assert_eq!(migrated["schema"], "lambda_inbox", "{migrated}");

    let queue = Queue::at(&emulator, &text("QueueUrl"), &text("DeadLetterQueueUrl")).await;
    queue.send(&payment(1)).await;
    queue.send(&payment_to(2, "nobody")).await;
    queue.send(&payment(11)).await;
    let mut booked: Vec<String> = Vec::new();
    eventually("payments booked", 2, async || {
        booked = sqlx::query_scalar("SELECT payment_id FROM payment ORDER BY payment_id")
            .fetch_all(&mut connection)
            .await
            .unwrap();
        booked.len()
    })
    .await;
    assert_eq!(booked, [id(1), id(11)]);
    let balance: i64 = sqlx::query_scalar("SELECT balance FROM account WHERE id = 'shop-1'")
        .fetch_one(&mut connection)
        .await
        .unwrap();
    assert_eq!(balance, 2 * AMOUNT);
    // The mapping that the template made tells SQS what failed.
    eventually("messages that are left", 1, async || queue.depth().await).await;

    let consumer = Function::at(&emulator, &text("ConsumerFunctionName"));
    consumer.assert_counted("payments", 2).await;

    let [consumer, prune, operate] =
        ["Consumer", "Prune", "Operate"].map(|it| text(&format!("{it}FunctionName")));
    let report = inboxctl(&["doctor", &consumer, &prune, "--function", &operate]).await;
    assert_eq!(report, json!({ "findings": [], "not_checked": [] }));

    let command = format!("verify {consumer} --prune {prune} --function {operate} --yes");
    let verified = inboxctl(&Vec::from_iter(command.split(' '))).await;
    let checks = verified["checks"].as_array().unwrap().iter();
    let open = checks
        .filter(|it| it["status"] != "passed")
        .map(|it| &it["check"]);
    assert_eq!(
        Vec::from_iter(open),
        ["outage", "metrics", "alarm"],
        "{verified:#}"
    );
    assert_eq!(verified["status"], "passed", "{verified:#}");

    let prune = Function::at(&emulator, &text("PruneFunctionName"));
    let pruned = prune.invoke(&json!({})).await.unwrap();
    assert_eq!(pruned["finished"], true, "{pruned}");
}

#[tokio::test]
async fn the_deployed_stacks_prune_can_keep_keys_for_14_days() {
    let emulator = Emulator::from_env();
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let parameters = [
        format!("DatabaseUrl={}", database.url()),
        "AlarmTopicArn=none".to_owned(),
        "KeyRetentionDays=14".to_owned(),
        "DeadLetterRetentionDays=10".to_owned(),
    ];
    let name = emulator.unique("retention");
    let stack = deploy(&emulator, &name, &built_template(), &parameters).await;
    let text = |name: &str| stack[name].as_str().unwrap();
    let [migrate, consumer, prune] = ["Migrate", "Consumer", "Prune"]
        .map(|name| Function::at(&emulator, text(&format!("{name}FunctionName"))));
    migrate.invoke(&json!({})).await.unwrap();

    let queue = Queue::at(&emulator, text("QueueUrl"), text("DeadLetterQueueUrl")).await;
    let expired = queue.send(&payment(1)).await;
    let retained = queue.send(&payment(2)).await;
    consumer.assert_counted("payments", 2).await;
    for (message_id, days) in [(&expired, 15), (&retained, 13)] {
        sqlx::query(
            "UPDATE lambda_inbox.inbox SET processed_at = now() - make_interval(days => $1) \
             WHERE message_id = $2",
        )
        .bind(days)
        .bind(message_id)
        .execute(&mut connection)
        .await
        .unwrap();
    }

    let pruned = prune.invoke(&json!({})).await.unwrap();
    assert_eq!(pruned["finished"], true, "{pruned}");
    let keys: Vec<String> = sqlx::query_scalar("SELECT message_id FROM lambda_inbox.inbox")
        .fetch_all(&mut connection)
        .await
        .unwrap();
    assert_eq!(keys, [retained.as_str()]);

    // SQS cannot redeliver a deleted message, so invoke the consumer with both messages again.
    let records = [(&expired, 1), (&retained, 2)]
        .map(|(message_id, number)| json!({"messageId": message_id, "body": payment(number)}));
    let response = consumer.invoke(&json!({"Records": records})).await.unwrap();
    assert_eq!(response["batchItemFailures"], json!([]));
    let payments: Vec<String> = sqlx::query_scalar("SELECT payment_id FROM payment ORDER BY 1")
        .fetch_all(&mut connection)
        .await
        .unwrap();
    assert_eq!(payments, [id(1), id(1), id(2)]);

    let report = inboxctl(&[
        "doctor",
        consumer.name(),
        prune.name(),
        "--function",
        text("OperateFunctionName"),
    ])
    .await;
    assert_eq!(report["findings"], json!([]));
}

#[tokio::test]
async fn the_alarms_see_a_consumer_of_another_name() {
    let emulator = Emulator::from_env();
    let (database, mut connection) = database(include_str!("../fixtures/fifo/schema.sql")).await;
    sqlx::query("INSERT INTO account (id, balance, last_number, closed, on_hold) VALUES ('held', 0, 1, false, true)")
        .execute(&mut connection)
        .await
        .unwrap();
    let name = emulator.unique("accounts");
    let url = format!("DatabaseUrl={}", database.url());
    let parameters = [
        url,
        "SourceQueue=fifo".to_owned(),
        "AlarmTopicArn=none".to_owned(),
    ];
    let stack = deploy(&emulator, &name, &consumer_that_runs("fifo"), &parameters).await;
    let text = |name: &str| stack[name].as_str().unwrap();
    let consumer = Function::at(&emulator, text("ConsumerFunctionName"));
    let queue = Queue::at(&emulator, text("QueueUrl"), text("DeadLetterQueueUrl")).await;

    send(&queue, "held", 2, json!({ "action": "close" })).await;
    send(&queue, "free", 1, json!({ "action": "open" })).await;
    send(&queue, "free", 2, json!({ "action": "misspelt" })).await;

    consumer.assert_counted("account-commands", 1).await;
    let watched = emulator
        .alarmed_metrics(&name, text("ConsumerFunctionName"))
        .await;
    for metric in ["lambda_inbox.inbox.failed", "lambda_inbox.inbox.poison"] {
        assert!(watched.iter().any(|it| it == metric), "{watched:?}");
        eventually(metric, 1, async || {
            consumer.counted("account-commands", metric).await
        })
        .await;
    }
}
