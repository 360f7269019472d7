//! What the targets share. Nothing here connects to anything.

pub mod json;

use lambda_inbox::fuzzing::{self, Reading};
use lambda_inbox::key::{Key, KeyStrategy};
use lambda_inbox::sqlx::postgres::PgConnectOptions;
use lambda_inbox::{BoxError, Inbox, InboxBuilder};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use tokio::runtime::{Builder, Runtime};

/// Seeds and dictionary put this word all over the bodies. No reason may repeat it.
const SECRET: &str = "SECRET";

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_time().build().unwrap());

/// A handler's type, with the shapes for which serde's own errors quote the body.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "only its decoding matters")]
struct Order {
    id: Option<u64>,
    kind: Option<Kind>,
    items: Option<Vec<Order>>,
    prices: Option<BTreeMap<String, i8>>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "only its decoding matters")]
enum Kind {
    Placed,
    Paid(bool),
}

pub fn inbox(key: impl Into<KeyStrategy>) -> InboxBuilder {
    Inbox::builder("fuzz", PgConnectOptions::new_without_pgpass()).key(key)
}

/// The records, and the ids of the response if each record with a key commits.
pub fn read(inbox: &Inbox, event: &str) -> Result<(Vec<Reading>, Vec<String>), BoxError> {
    RUNTIME.block_on(fuzzing::read::<Order>(inbox, event))
}

/// Reads a record with a valid id, and asserts that it either is reported or has a key that Postgres can store.
pub fn read_record(inbox: &Inbox, mut record: Value) -> Reading {
    record["messageId"] = json!("m");
    record["eventSource"] = json!("aws:sqs");
    let (mut readings, reported) = read(inbox, &format!(r#"{{"Records":[{record}]}}"#)).unwrap();
    let reading = readings.remove(0);
    assert_eq!(reading.entry.is_none(), reported == ["m"]);
    for part in key(&reading)
        .iter()
        .flat_map(|key| [key.source(), key.id()])
    {
        assert!(!part.trim().is_empty() && part.len() <= 512 && !part.contains('\0'));
    }
    for reason in &reading.reasons {
        assert!(
            reason.len() < 600 && !reason.contains(char::is_control),
            "not one short line: {reason:?}"
        );
    }
    reading
}

pub fn read_body(inbox: &Inbox, body: &str) -> Reading {
    read_record(inbox, json!({ "body": body }))
}

pub fn key(reading: &Reading) -> Option<&Key> {
    reading.entry.as_ref().map(|entry| &entry.key)
}

#[track_caller]
pub fn assert_quotes_nothing(reading: &Reading) {
    for reason in &reading.reasons {
        assert!(!reason.contains(SECRET), "the body is quoted: {reason}");
    }
}

/// Whether the second would be skipped after the first: the same key, and a hash in common.
pub fn is_duplicate(first: &Reading, second: &Reading) -> bool {
    let (Some(first), Some(second)) = (&first.entry, &second.entry) else {
        return false;
    };
    let [mut ours, theirs] = [first, second].map(|it| it.fingerprint.as_bytes()[1..].chunks(32));
    first.key == second.key && ours.any(|hash| theirs.clone().any(|other| hash == other))
}

/// Both are refused, or the copy is a duplicate.
#[track_caller]
pub fn assert_same(first: &Reading, copy: &Reading) {
    let are_refused = first.entry.is_none() && copy.entry.is_none();
    assert!(
        are_refused || is_duplicate(first, copy),
        "a copy differs:\n{first:?}\n{copy:?}"
    );
}
