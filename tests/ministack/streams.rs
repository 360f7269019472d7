//! Kinesis and DynamoDB streams behind MiniStack's own event source mapping, so the events are not the test kit's.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lambda_inbox_testkit::source::pack;
use lambda_inbox_tests::bank::{Bank, payment, payment_to, shop};
use lambda_inbox_tests::{Emulator, eventually};
use serde_json::json;
use std::time::Duration;

const POISON: &str = "this is not JSON";
const PAYMENTS: usize = 30;
/// These go to an account that is not open at first. They are in the same batch of ten, with other payments.
const LATE: [usize; 2] = [13, 15];

#[tokio::test]
async fn kinesis_books_each_payment_once_in_spite_of_poison_a_retry_and_a_replay() {
    let emulator = Emulator::from_env();
    let name = emulator.unique("payments");
    let stream = json!({"StreamName": name, "ShardCount": 1});
    emulator.kinesis("CreateStream", &stream).await;
    let put = async |key: &str, data: &[u8]| {
        let record =
            json!({"StreamName": name, "PartitionKey": key, "Data": STANDARD.encode(data)});
        emulator.kinesis("PutRecord", &record).await;
    };
    let records = records();
    let (single, packed) = records.split_at(records.len() - 5);
    for (key, body) in single {
        put(key, body.as_bytes()).await;
    }
    let parts = packed.iter().map(|(key, body)| (&**key, body.as_bytes()));
    put("packed", &pack(parts)).await;

    let stream = json!({"StreamName": name});
    let described = emulator.kinesis("DescribeStream", &stream).await;
    let arn = described["StreamDescription"]["StreamARN"].as_str();
    assert_eq!(consume_twice(&emulator, arn.unwrap()).await, [POISON]);
}

#[tokio::test]
async fn dynamodb_books_each_payment_once_in_spite_of_poison_a_deletion_a_retry_and_a_replay() {
    let emulator = Emulator::from_env();
    let name = emulator.unique("payments");
    let table = json!({
        "TableName": name, "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"},
    });
    let created = emulator.dynamodb("CreateTable", &table).await;
    for (key, body) in records() {
        let item = json!({"TableName": name, "Item": {"id": {"S": key}, "body": {"S": body}}});
        emulator.dynamodb("PutItem", &item).await;
        if body == POISON {
            let item = json!({"TableName": name, "Key": {"id": {"S": key}}});
            emulator.dynamodb("DeleteItem", &item).await;
        }
    }

    let arn = created["TableDescription"]["LatestStreamArn"].as_str();
    let parked = consume_twice(&emulator, arn.unwrap()).await;
    assert!(
        matches!(&parked[..], [change] if change.contains(POISON)),
        "{parked:?}"
    );
}

/// Keys and bodies. The key is the account that gets the payment, and the poison stands before payments with its key.
fn records() -> Vec<(String, String)> {
    let record = |number| match LATE.contains(&number) {
        true => ("late".to_owned(), payment_to(number, "late")),
        false => (shop(number), payment(number)),
    };
    let poison = (shop(0), POISON.to_owned());
    [poison]
        .into_iter()
        .chain((0..PAYMENTS).map(record))
        .collect()
}

/// Maps the stream, and then maps it again from its start. Returns the bodies that are parked.
async fn consume_twice(emulator: &Emulator, arn: &str) -> Vec<String> {
    let mut bank = Bank::open().await;
    let function = bank.function(emulator).timeout(Duration::from_secs(60));
    let function = function.env("LAMBDA_INBOX_OVERTAKE", "on").deploy().await;
    function.map_stream(arn, 10).await;

    // The batch comes again, and only the first of the late payments runs: the second waits behind it.
    let failing = "lambda_inbox.inbox_parked WHERE status = 'failing' AND group_id LIKE '%late%'";
    bank.wait_for_rows(&format!("{failing} AND failures > 1"), 1)
        .await;
    assert_eq!(bank.count(failing).await, 1);
    bank.execute("INSERT INTO account VALUES ('late', 0)").await;
    bank.assert_booked_once(0..PAYMENTS).await;

    // One batch holds the whole stream.
    let replay = function.map_stream(arn, 100).await;
    eventually("the replay has succeeded", true, async || {
        function.last_result(&replay).await.starts_with("OK - ")
    })
    .await;
    bank.assert_booked_now(0..PAYMENTS).await;
    bank.assert_in_order().await;
    bank.parked().await
}
