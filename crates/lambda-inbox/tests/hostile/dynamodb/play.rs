//! Plays one case. Keys and effects share a table, because the emulator scans a table at one moment.

use super::handler::{KEY_PREFIX, Writer};
use super::judge::judge;
use crate::finding::Finding;
use crate::plain::case::Case;
use crate::plain::deliver::{FUNCTION_TIMEOUT, RESERVE, SETTLE_MARGIN, deliver};
use crate::plain::handler::{Journal, Performer};
use crate::plain::judge::{Delivered, judge_batch};
use crate::seeds::random_seed;
use lambda_inbox::dynamodb::aws_sdk_dynamodb::config::{Builder, Credentials};
use lambda_inbox::dynamodb::{Client, DynamoDbInbox};
use lambda_inbox::key::JsonPointer;
use lambda_inbox_connect::aws;
use lambda_inbox_testkit::dynamodb::TestDynamoDb;
use serde_json::json;

/// Makes the function act as a broken inbox would, to show that a judgement can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plant {
    /// The proxy drops a transaction and reports success, as if a cancellation were taken for a duplicate.
    IgnoresCancellations,
    ForgetsKeys,
    WritesOutside,
    SendsTheFirstWrite,
    IgnoresGroups,
    RefusesAll,
}

/// An odd seed has conflicts, throttles and lost answers. With an even one, a good message has no reason to come back.
pub(super) async fn play(
    server: &TestDynamoDb,
    case: &Case,
    seed: u64,
    patience: u32,
    plant: Option<Plant>,
) -> Result<(), Finding> {
    let (table, is_calm) = (format!("case-{}", random_seed()), seed.is_multiple_of(2));
    let mut plan = match is_calm {
        true => json!({}),
        false => json!({"rate": 0.2, "seed": seed, "conflicts": true}),
    };
    plan["script"]["TransactWriteItems"] = match plant {
        Some(Plant::IgnoresCancellations) => json!(["empty"]),
        Some(Plant::RefusesAll) => json!(vec!["error:ValidationException"; 100]),
        _ => json!([]),
    };
    server.create_table(&table).await.unwrap();
    server.plan(&table, &plan).await.unwrap();
    let (journal, client) = (Journal::default(), client(server));
    let services = [(); 2].map(|()| {
        let inbox = DynamoDbInbox::builder("hostile", client.clone(), &table)
            .key(JsonPointer::new("/number").scope("number"))
            .concurrency(case.concurrency)
            .settle_margin(SETTLE_MARGIN * patience)
            .reserve(RESERVE * patience)
            .on_outcome(journal.clone().into_hook());
        inbox.build().unwrap().handler(Writer {
            performer: Performer(case.clone(), journal.clone()),
            table: table.clone(),
            writes_outside: plant == Some(Plant::WritesOutside),
            drops_spoilers: plant == Some(Plant::SendsTheFirstWrite),
        })
    });
    let whole = json!({"TableName": table});
    let after_batch = async |records: &[Delivered], before| {
        let (scan, events) = (server.call("Scan", &whole).await.unwrap(), journal.read());
        judge(case, scan["Items"].as_array().unwrap(), &events, before)?;
        if plant == Some(Plant::ForgetsKeys) {
            let first = json!({"TableName": table, "Key": {"id": {"S": format!("{KEY_PREFIX}0")}}});
            server.call("DeleteItem", &first).await.unwrap();
        }
        match is_calm {
            true => judge_batch(case, records, events.split_at(before)),
            false => Ok(()),
        }
    };
    let (mut sent, time) = (case.clone(), FUNCTION_TIMEOUT * patience);
    sent.fifo &= plant != Some(Plant::IgnoresGroups);
    let result = deliver(&sent, seed, &journal, services, time, after_batch).await;
    server.call("DeleteTable", &whole).await.unwrap();
    result
}

fn client(server: &TestDynamoDb) -> Client {
    let config = Builder::from(&aws::config("eu-central-1".into(), "DYNAMODB"))
        .endpoint_url(server.url())
        .credentials_provider(Credentials::new("test", "test", None, None, "test"));
    Client::from_conf(config.build())
}
