//! Compares the provider's charges, the database and the published messages after each kind of fault.

mod provider;
mod service;

use lambda_inbox::BoxError;
use lambda_inbox_testkit::event::Record;
use provider::Fault::{FailWithoutCharging, LoseResponse, Throttle};
use serde_json::{Value, json};
use service::{Fault, Service};

const BALANCES: &str = "SELECT concat_ws(' ', tenant, customer, balance) FROM account ORDER BY 1";
const CHARGES: &str = "SELECT concat_ws(' ', provider_id, tenant, customer, id, amount, paid::text)
    FROM charge ORDER BY 1";
const PUBLISHED: &str =
    "SELECT concat_ws(' ', provider_id, tenant, customer, result.id, amount, paid)
    FROM lambda_inbox.outbox, json_to_record(body::json)
        AS result (provider_id text, tenant text, customer text, id text, amount text, paid text)
    WHERE group_id = tenant || '/' || customer ORDER BY position";

/// Both tenants have a customer `ann`, and use the same IDs.
fn commands() -> Vec<Value> {
    vec![
        usage("north", "u-1", 300),
        usage("south", "u-1", 70),
        charge("north", "c-1", "expired"),
        charge("south", "c-1", "amex"),
        usage("north", "u-2", 200),
        charge("north", "c-2", "visa"),
        charge("south", "c-2", "amex"), // The balance is zero.
        usage("south", "u-2", 9),
    ]
}

fn usage(tenant: &str, id: &str, amount: u32) -> Value {
    json!({ "tenant": tenant, "id": id, "customer": "ann", "type": "usage", "amount": amount })
}

fn charge(tenant: &str, id: &str, card: &str) -> Value {
    json!({ "tenant": tenant, "id": id, "customer": "ann", "type": "charge", "card": card })
}

/// Returns a new SQS message, with its own MessageId.
fn message(command: &Value) -> Record {
    let tenant = command["tenant"].as_str().unwrap_or_default();
    Record::new(command.to_string())
        .queue("billing.fifo")
        .group(format!("{tenant}/ann"))
}

async fn assert_books_agree_after(fault: Fault) -> Result<(), BoxError> {
    let mut service = Service::start().await?;
    let mut faults = 0;
    for command in commands() {
        let message = message(&command);
        faults += u32::from(service.deliver_with(fault, &message).await);
        assert!(service.deliver(&message).await?, "{command} is stuck");
    }
    assert!(faults >= 3, "each of the three charges must meet the fault");
    // The producer sends everything again.
    for command in commands() {
        assert!(service.deliver(&message(&command)).await?);
    }

    let statement = [
        "ch-1 expired 300 declined",
        "ch-2 amex 70 accepted",
        "ch-3 visa 500 accepted",
    ];
    let charges = [
        "ch-1 north ann c-1 300 false",
        "ch-2 south ann c-1 70 true",
        "ch-3 north ann c-2 500 true",
    ];
    assert_eq!(service.provider.statement().await, statement);
    assert_eq!(service.query(CHARGES).await?, charges);
    assert_eq!(service.query(PUBLISHED).await?, charges);
    let balances = service.query(BALANCES).await?;
    assert_eq!(balances, ["north ann 0", "south ann 9"]);
    Ok(())
}

#[tokio::test]
async fn the_books_agree_after_a_crash_during_the_charge() -> Result<(), BoxError> {
    assert_books_agree_after(Fault::CrashDuringCharge).await
}

#[tokio::test]
async fn the_books_agree_after_a_crash_between_the_charge_and_the_commit() -> Result<(), BoxError> {
    assert_books_agree_after(Fault::CrashAfterCharge).await
}

#[tokio::test]
async fn the_books_agree_after_a_crash_before_a_commit() -> Result<(), BoxError> {
    assert_books_agree_after(Fault::CrashBeforeCommit).await
}

#[tokio::test]
async fn the_books_agree_if_the_databases_response_is_lost() -> Result<(), BoxError> {
    assert_books_agree_after(Fault::LoseCommitResponse).await
}

#[tokio::test]
async fn the_books_agree_if_the_providers_response_is_lost() -> Result<(), BoxError> {
    assert_books_agree_after(Fault::Provider(LoseResponse)).await
}

#[tokio::test]
async fn the_books_agree_if_the_provider_fails_or_throttles() -> Result<(), BoxError> {
    assert_books_agree_after(Fault::Provider(FailWithoutCharging)).await?;
    assert_books_agree_after(Fault::Provider(Throttle)).await
}

#[tokio::test]
async fn a_command_in_the_wrong_group_changes_nothing() -> Result<(), BoxError> {
    let mut service = Service::start().await?;
    let misplaced = message(&usage("north", "u-1", 300)).group("ann");
    assert!(!service.deliver(&misplaced).await?);
    assert!(service.query(BALANCES).await?.is_empty());
    Ok(())
}
