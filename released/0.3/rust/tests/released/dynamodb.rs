//! The inbox on DynamoDB and its commands, on MiniStack.

use crate::json::assert_has;
use crate::shop::{Shop, deliver, eventually, printed, record};
use lambda_inbox::dynamodb::aws_sdk_dynamodb::types::{AttributeValue, Update};
use lambda_inbox::dynamodb::{Client, DynamoDbInbox, TransactWriteItem};
use lambda_inbox::{HandlerError, Message};
use serde_json::{Value, json};
use std::process::Stdio;
use tokio::process::Command;

const TABLE: &str = "LAMBDA_INBOX_DYNAMODB_TABLE";
const IS_FUNCTION: &str = "RELEASED_IS_FUNCTION";

async fn charge(
    payment: &Message<Value>,
    _: &Client,
) -> Result<Vec<TransactWriteItem>, HandlerError> {
    let update = Update::builder()
        .table_name("accounts")
        .key("id", AttributeValue::S("ann".into()))
        .update_expression("ADD paid :amount")
        .expression_attribute_values(
            ":amount",
            AttributeValue::N(payment.body["amount"].to_string()),
        )
        .build()?;
    Ok(vec![TransactWriteItem::builder().update(update).build()])
}

#[tokio::test]
async fn writes_happen_once_until_their_key_is_forgotten() {
    // The function reads its variables, so the test starts itself again with them.
    if std::env::var_os(IS_FUNCTION).is_some() {
        let service = DynamoDbInbox::from_env("payments").unwrap().handler(charge);
        for _ in 0..2 {
            deliver(
                &service,
                [
                    record("old", r#"{"amount": 30}"#),
                    record("new", r#"{"amount": 5}"#),
                ],
            )
            .await;
        }
        return;
    }
    let (mut shop, home) = (Shop::open().await, tempfile::tempdir().unwrap());
    let _emulator = start_emulator(&mut shop, home.path()).await;
    for name in ["keys", "accounts"] {
        let table = json!({
            "TableName": name,
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        });
        call(&shop, "CreateTable", table).await;
    }
    let old: Value = serde_json::from_str(include_str!("../../../dynamodb_key.json")).unwrap();
    call(&shop, "PutItem", json!({"TableName": "keys", "Item": old})).await;
    assert_eq!(paid_after_the_function(&shop).await, "5");

    let inboxctl =
        async |arguments| printed(shop.command("inboxctl", arguments).env(TABLE, "keys"), 0).await;
    let explained = inboxctl("explain --consumer payments --source sqs old --json").await;
    let forgotten = inboxctl("forget --consumer payments old --yes --json").await;
    let key = json!({"consumer": "payments", "source": "sqs", "message_id": "old", "layout": "dynamodb", "status": "processed"});
    assert_has(&explained, json!({"id": "old", "keys": [key]}));
    assert_has(&forgotten, json!({"deleted": 1, "keys": [key]}));
    assert_eq!(paid_after_the_function(&shop).await, "35");
}

async fn paid_after_the_function(shop: &Shop) -> Value {
    let mut function = Command::new(std::env::current_exe().unwrap());
    function
        .arg("dynamodb::")
        .env_clear()
        .envs(shop.variables());
    let output = function
        .envs([(IS_FUNCTION, "yes"), (TABLE, "keys")])
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let account = json!({"TableName": "accounts", "Key": {"id": {"S": "ann"}}});
    call(shop, "GetItem", account).await["Item"]["paid"]["N"].take()
}

async fn start_emulator(shop: &mut Shop, home: &std::path::Path) -> tokio::process::Child {
    let address = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    shop.endpoint = format!("http://{address}");
    let emulator = Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../scripts/tool"
    ))
    .arg("ministack")
    .envs(shop.variables())
    .env("TMPDIR", home)
    .env("BIND_HOST", "127.0.0.1")
    .env("GATEWAY_PORT", address.port().to_string())
    .stdout(Stdio::null())
    .stderr(Stdio::null())
    .kill_on_drop(true)
    .spawn()
    .unwrap();
    eventually("`scripts/tool ministack` listens", async || {
        tokio::net::TcpStream::connect(address).await.is_ok()
    })
    .await;
    emulator
}

async fn call(shop: &Shop, operation: &str, request: Value) -> Value {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    // The emulator takes the region from it, and checks no signature.
    let login = "AWS4-HMAC-SHA256 Credential=test/20260101/eu-central-1/dynamodb/aws4_request";
    let request = client
        .post(&shop.endpoint)
        .header("authorization", login)
        .header("content-type", "application/x-amz-json-1.0")
        .header("x-amz-target", format!("DynamoDB_20120810.{operation}"))
        .body(request.to_string());
    let answer = request.send().await.unwrap().error_for_status().unwrap();
    serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap()
}
