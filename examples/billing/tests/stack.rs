//! Tests template.yaml and the functions together on LocalStack. Run it with `cargo test-stack`.

#[allow(dead_code)] // Only the handler's test uses every fault.
mod provider;

use lambda_inbox::BoxError;
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use provider::{Fault, Provider};
use serde_json::{Value, json};
use std::env::var;
use std::process::{Command, Stdio};
use tokio::net::TcpListener;

/// Runs `inbox-stack`, which lambda-inbox's docs/guide/localstack.md describes.
fn stack(arguments: &[&str]) -> Result<Value, BoxError> {
    let mut command = Command::new("inbox-stack");
    let output = command.args(arguments).stderr(Stdio::inherit()).output()?;
    assert!(output.status.success(), "{command:?} failed");
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Sends a command for one customer, and waits until it is deleted from the queue or moved to the DLQ.
fn send(mut command: Value, options: &[&str]) -> Result<Value, BoxError> {
    command["tenant"] = json!("north");
    command["customer"] = json!("ann");
    let (queue, body) = (var("QueueUrl")?, command.to_string());
    stack(&[&["send", &queue, &body, "--group", "north/ann"], options].concat())
}

// The mock provider needs its own thread while the test waits for `inbox-stack`.
#[tokio::test(flavor = "multi_thread")]
async fn a_balance_is_charged_once_and_the_result_is_published() -> Result<(), BoxError> {
    let url = var("ProviderUrl").map_err(|_| "run this test with `cargo test-stack`")?;
    let provider = Provider::serve(TcpListener::bind(url.trim_start_matches("http://")).await?);

    // SQS redelivers the usage command after it has committed, and then the producer resends it.
    let usage = json!({ "id": "u-1", "type": "usage", "amount": 300 });
    assert_eq!(send(usage.clone(), &["--redeliver"])?["result"], "deleted");
    assert_eq!(send(usage, &[])?["result"], "deleted");

    // The provider charges the card but never responds, so the client times out and a retry finds the charge.
    *provider.fault.lock().await = Some(Fault::Hang);
    let charge = json!({ "id": "c-1", "type": "charge", "card": "visa" });
    let charged = send(charge, &[])?;
    assert_eq!(charged["result"], "deleted");
    assert!(charged["receives"].as_u64() > Some(1));
    assert_eq!(provider.statement().await, ["ch-1 visa 300 accepted"]);

    let published = stack(&["receive", &var("ResultsQueueUrl")?])?;
    let result: Value = serde_json::from_str(published["body"].as_str().ok_or("no body")?)?;
    let expected = json!({ "tenant": "north", "id": "c-1", "customer": "ann", "amount": 300, "provider_id": "ch-1", "paid": true });
    assert_eq!(result, expected);

    // An invalid command reaches the DLQ, and changes nothing.
    let invalid = send(json!({ "id": "u-2", "type": "usage", "amount": -1 }), &[])?;
    assert_eq!(invalid["result"], "dead-lettered");
    let mut database = PgConnection::connect(&var("DATABASE_URL")?).await?;
    let balances = sqlx::query_scalar::<_, i64>("SELECT balance FROM account");
    assert_eq!(balances.fetch_all(&mut database).await?, [0]);

    // The prune deletes only the key that is older than the retention of 42 days.
    let age = "UPDATE lambda_inbox.inbox SET processed_at = now() - interval '1 day' *
               CASE message_id WHEN 'u-1' THEN 43 ELSE 41 END WHERE source = 'north'";
    sqlx::query(age).execute(&mut database).await?;
    stack(&["invoke", &var("PruneFunctionName")?])?;
    let keys = "SELECT message_id FROM lambda_inbox.inbox WHERE source = 'north'";
    let keys: Vec<String> = sqlx::query_scalar(keys).fetch_all(&mut database).await?;
    assert_eq!(keys, ["c-1"]);
    Ok(())
}
