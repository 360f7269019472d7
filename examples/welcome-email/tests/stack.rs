//! Tests template.yaml and the functions together on LocalStack. Run it with `sh localstack.sh`.

mod ses;

use lambda_inbox::BoxError;
use serde_json::{Value, json};
use ses::{Fault, Ses};
use std::env::var;
use std::process::{Command, Stdio};
use tokio::net::TcpListener;

/// Runs `inbox-stack`, which docs/guide/localstack.md describes.
fn stack(arguments: &[&str]) -> Result<Value, BoxError> {
    let mut command = Command::new("inbox-stack");
    let output = command.args(arguments).stderr(Stdio::inherit()).output()?;
    assert!(output.status.success(), "{command:?} failed");
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Sends a user's message, and waits until it is deleted from the queue or moved to the DLQ.
fn sign_up(id: &str, options: &[&str]) -> Result<Value, BoxError> {
    let body = json!({ "id": id, "email": format!("{id}@example.com") }).to_string();
    Ok(stack(&[&["send", &var("QueueUrl")?, &body], options].concat())?["result"].take())
}

// The stand-in needs a thread of its own while the test waits for `inbox-stack`.
#[tokio::test(flavor = "multi_thread")]
async fn each_user_gets_one_email() -> Result<(), BoxError> {
    let address = var("SES_ADDRESS").map_err(|_| "run this test with `sh localstack.sh`")?;
    let ses = Ses::default();
    ses.serve(TcpListener::bind(address).await?);

    assert_eq!(sign_up("repeated", &["--redeliver"])?, "deleted");
    assert_eq!(sign_up("repeated", &[])?, "deleted");
    assert_eq!(ses.take_recipients().await, ["repeated@example.com"]);

    ses.fail_next(Fault::Throttle).await;
    assert_eq!(sign_up("throttled", &[])?, "deleted");
    assert_eq!(ses.take_recipients().await, ["throttled@example.com"]);

    ses.fail_next(Fault::LoseResponse).await;
    assert_eq!(sign_up("unknown", &[])?, "dead-lettered");
    assert_eq!(ses.take_recipients().await, ["unknown@example.com"]);

    // The prune keeps recent results.
    stack(&["invoke", &var("PruneFunctionName")?])?;
    assert_eq!(sign_up("repeated", &[])?, "deleted");
    assert!(ses.take_recipients().await.is_empty());
    Ok(())
}
