//! What was new in the commands that call SQS. A mock stands for SQS, because no emulator denies a request.

use crate::json::assert_has;
use crate::shop::{Shop, printed, record};
use lambda_inbox::outbox::{self, Outgoing};
use serde_json::json;
use std::time::UNIX_EPOCH;
use tokio::process::Command;
use wiremock::matchers::header;
use wiremock::{Mock, ResponseTemplate};

const ID: &str = "5e0c7a52-91d4-4b6f-8a3e-27f1c0d9b864";
const WITHOUT_DATABASE: &str = "--key other --keys-kept 28d --yes";

fn url(shop: &Shop, queue: &str) -> String {
    format!("{}/000000000000/{queue}", shop.endpoint)
}

/// Returns a shop whose DLQ has one message, and whose SQS denies these actions.
async fn shop_with_dlq(denied: &[&str]) -> Shop {
    let shop = Shop::open().await;
    let on = |action: &str| Mock::given(header("x-amz-target", format!("AmazonSQS.{action}")));
    let reply = |status: u16, body| ResponseTemplate::new(status).set_body_json(body);
    for action in denied {
        let denial = reply(403, json!({"__type": "AccessDenied", "message": "no"}));
        on(action).respond_with(denial).mount(&shop.server).await;
    }
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis().to_string();
    let message = json!({"MessageId": ID, "ReceiptHandle": "r-1", "Body": "tea", "Attributes": {"SentTimestamp": now}});
    let first = on("ReceiveMessage").respond_with(reply(200, json!({"Messages": [message]})));
    first.up_to_n_times(1).mount(&shop.server).await;

    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:eu-central-1:000000000000:orders-dlq"});
    let attributes = json!({
        "ApproximateNumberOfMessages": "1",
        "ApproximateNumberOfMessagesNotVisible": "0",
        "RedrivePolicy": policy.to_string(),
    });
    let done = json!({"Successful": [{"Id": "0"}]});
    for (action, body) in [
        ("GetQueueAttributes", json!({"Attributes": attributes})),
        ("GetQueueUrl", json!({"QueueUrl": url(&shop, "orders-dlq")})),
        ("ReceiveMessage", json!({})),
        ("SendMessageBatch", done.clone()),
        ("DeleteMessageBatch", done.clone()),
        ("ChangeMessageVisibilityBatch", done),
    ] {
        on(action)
            .respond_with(reply(200, body))
            .mount(&shop.server)
            .await;
    }
    shop
}

fn redrive(shop: &Shop, options: &str) -> Command {
    let from = url(shop, "orders-dlq");
    let to = url(shop, "orders");
    let arguments = format!("redrive --from {from} --to {to} --consumer shop --json {options}");
    let mut command = shop.command("inboxctl", &arguments);
    if options == WITHOUT_DATABASE {
        command.env_remove("DATABASE_URL");
    }
    command
}

#[tokio::test]
async fn a_redrive_exits_with_3_if_a_send_or_a_delete_fails() {
    for action in ["SendMessageBatch", "DeleteMessageBatch"] {
        let shop = shop_with_dlq(&[action]).await;
        let report = printed(&mut redrive(&shop, WITHOUT_DATABASE), 3).await;
        assert!(report["error"].is_string(), "{report}");
    }
}

#[tokio::test]
async fn a_relay_exits_with_3_if_a_send_fails() {
    let shop = shop_with_dlq(&["SendMessageBatch"]).await;
    let mut connection = shop.database.connect().await.unwrap();
    let message = Outgoing::text("arn:aws:sqs:eu-central-1:000000000000:orders", "tea");
    outbox::publish(&mut connection, message).await.unwrap();
    let report = printed(&mut shop.command("inboxctl", "relay --json"), 3).await;
    assert_has(&report, json!({"sent": 0}));
}

#[tokio::test]
async fn a_dry_run_lists_the_messages_that_it_would_delete() {
    let shop = shop_with_dlq(&[]).await;
    shop.outcome(shop.inbox(), record(ID, "tea")).await;
    let report = printed(&mut redrive(&shop, "--key message-id --dry-run"), 0).await;
    assert_has(&report, json!({"would_delete": [ID]}));
}

#[tokio::test]
async fn explain_searches_the_dlq_without_a_database() {
    let shop = shop_with_dlq(&[]).await;
    let arguments = format!("explain {ID} --json --queue {}", url(&shop, "orders"));
    let mut explain = shop.command("inboxctl", &arguments);
    let report = printed(explain.env_remove("DATABASE_URL"), 0).await;
    assert_has(
        &report,
        json!({"id": ID, "queue": {"letter": {"message_id": ID}}}),
    );
    assert_eq!(report.get("keys"), None);
}

#[tokio::test]
async fn requests_go_through_the_proxy_unless_no_proxy_lists_the_host() {
    const UNREACHABLE: &str = "http://127.0.0.1:9";
    for is_proxied in [true, false] {
        let shop = shop_with_dlq(&[]).await;
        let variables = match is_proxied {
            true => [
                ("HTTP_PROXY", &*shop.endpoint),
                ("AWS_ENDPOINT_URL", UNREACHABLE),
            ],
            false => [("HTTP_PROXY", UNREACHABLE), ("NO_PROXY", "127.0.0.1")],
        };
        let report = printed(redrive(&shop, WITHOUT_DATABASE).envs(variables), 0).await;
        assert_has(&report, json!({"sent": 1}));
    }
}

#[tokio::test]
async fn the_session_of_aws_login_provides_the_credentials() {
    const CONFIG: &str = "[default]\nlogin_session = arn:aws:iam::111122223333:user/bo\n";
    // The SHA-256 of the session's name.
    const FILE: &str = "2094e358d9de96d0cf508bdce838bc3a7f65170b6d07045f58079deb85298af6.json";
    let token = json!({
        "accessToken": {
            "accessKeyId": "LOGIN", "secretAccessKey": "test", "sessionToken": "test",
            "accountId": "111122223333", "expiresAt": "2099-01-01T00:00:00Z",
        },
        "tokenType": "aws_sigv4", "refreshToken": "test", "idToken": "test", "clientId": "test", "dpopKey": "test",
    });
    let home = tempfile::tempdir().unwrap();
    let cache = home.path().join(".aws/login/cache");
    std::fs::create_dir_all(&cache).unwrap();
    std::fs::write(cache.join(FILE), token.to_string()).unwrap();
    std::fs::write(home.path().join(".aws/config"), CONFIG).unwrap();

    let shop = shop_with_dlq(&[]).await;
    let mut command = redrive(&shop, WITHOUT_DATABASE);
    command
        .env_remove("AWS_ACCESS_KEY_ID")
        .env_remove("AWS_SECRET_ACCESS_KEY");
    printed(command.env("HOME", home.path()), 0).await;
    let request = &shop.server.received_requests().await.unwrap()[0];
    let signature = request.headers["authorization"].to_str().unwrap();
    assert!(signature.contains("Credential=LOGIN/"), "{signature}");
}
