//! Postgres stores the keys that the cases expect, and the keys of earlier releases are still found.

use super::cases;
use super::observe::{Settings, configured, observe};
use crate::support::{MINUTE, World};
use lambda_inbox::Outcome::{self, Duplicate, Ignored, Mismatch, Poison, Processed};
use lambda_inbox::aws_lambda_events::sqs::SqsMessage;
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, InboxEvent, Message};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;
use tower::ServiceExt;

const EMPTY: &str =
    "DELETE FROM effect; DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox_parked";

async fn book(_: &Message<SqsMessage>, connection: &mut PgConnection) -> Result<(), HandlerError> {
    let insert = sqlx::query("INSERT INTO effect (message_id) VALUES ('')");
    insert.execute(connection).await?;
    Ok(())
}

/// Delivers an event as it is written, and returns the ids that go back.
async fn deliver(world: &World, settings: &Settings, event: &str) -> Vec<String> {
    let inbox = configured(world.inbox(), settings).build().unwrap();
    let mut context = Context::default();
    let deadline = UNIX_EPOCH.elapsed().unwrap() + MINUTE;
    context.deadline = deadline.as_millis().try_into().unwrap();
    let invocation = LambdaEvent::new(InboxEvent::from_json(event).unwrap(), context);
    let response = inbox.record_handler(book).oneshot(invocation).await;
    let response = response.unwrap_or_else(|error| panic!("{event}: {error}"));
    world.assert_quiet().await;
    let failures = response.batch_item_failures.into_iter();
    failures.map(|it| it.item_identifier).collect()
}

/// Two fingerprints agree if they share a hash.
fn agree(a: &Value, b: &Value) -> bool {
    let hashes = |it: &Value| it.as_str().unwrap().as_bytes()[2..].to_vec();
    let (a, b) = (hashes(a), hashes(b));
    a.chunks(64).any(|a| b.chunks(64).any(|b| a == b))
}

#[tokio::test]
async fn each_key_is_booked_once_and_a_record_without_one_harms_no_other() {
    let world = World::new().await;
    let mut admin = world.admin().await;
    for case in cases().iter().filter(|case| case.refused.is_none()) {
        let (name, event) = (&case.name, case.event.get());
        let mut first = BTreeMap::new();
        let seen = observe(&case.settings, event).await.unwrap();
        let outcome = |record: &Value| {
            let Ok(key) = serde_json::from_value::<(String, String)>(record["key"].clone()) else {
                return Poison;
            };
            match first.get(&key) {
                Some(stored) if agree(stored, &record["fingerprint"]) => return Duplicate,
                Some(_) => return Mismatch,
                None => first.insert(key, record["fingerprint"].clone()),
            };
            match record["ignored"] == true {
                true => Ignored,
                false => Processed,
            }
        };
        let expected: Vec<Outcome> = seen.iter().map(outcome).collect();

        sqlx::raw_sql(EMPTY).execute(&mut admin).await.unwrap();
        let reported = deliver(&world, &case.settings, event).await;
        let reports = world.reports();
        let outcomes: Vec<_> = reports.iter().map(|it| it.outcome).collect();
        assert_eq!(outcomes, expected, "{name}: {reports:?}");
        // The other sources park such records.
        let is_sqs = seen.iter().all(|it| it["parked"].is_null());
        let open = reports
            .iter()
            .filter(|it| is_sqs && matches!(it.outcome, Poison | Mismatch));
        let open: Vec<_> = open.map(|it| it.message_id.as_deref().unwrap()).collect();
        assert_eq!(reported, open, "{name}");

        let rows = sqlx::query_as(
            "SELECT source, message_id, encode(fingerprint, 'hex') FROM lambda_inbox.inbox",
        );
        let rows: Vec<(String, String, String)> = rows.fetch_all(&mut admin).await.unwrap();
        let rows = rows
            .into_iter()
            .map(|(source, id, it)| ((source, id), json!(it)));
        assert_eq!(rows.collect::<BTreeMap<_, _>>(), first, "{name}");
        let booked = expected.iter().filter(|it| **it == Processed).count();
        assert_eq!(usize::try_from(world.effects().await), Ok(booked), "{name}");
    }
}

#[tokio::test]
async fn a_message_that_a_release_has_booked_under_another_key_is_a_duplicate() {
    let world = World::new().await;
    let mut admin = world.admin().await;
    let settings = Settings::from_iter([("attribute".to_owned(), json!("ref"))]);
    let padded = "\u{a0}5D1C0A3E-2B4F-4C6D-8E7F-0A1B2C3D4E5F";
    let nil = "urn:uuid:00000000000000000000000000000000";
    // The header's JSON, the id that was stored for the first message, and the outcome of a second with the same header.
    for (header, stored, second) in [
        ("1.25E7".to_owned(), "1.25E7", Duplicate),
        (json!(padded).to_string(), padded, Duplicate),
        (json!(nil).to_string(), nil, Processed),
    ] {
        sqlx::raw_sql(EMPTY).execute(&mut admin).await.unwrap();
        let insert = "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, fingerprint) \
                      VALUES ('payments', 'ref', $1, 'first', '\\x00')";
        let insert = sqlx::query(insert).bind(stored);
        insert.execute(&mut admin).await.unwrap();
        for (id, outcome) in [("first", Duplicate), ("second", second)] {
            let message = format!(r#"{{"messageID":"{id}","properties":{{"ref":{header}}}}}"#);
            let event = format!(r#"{{"eventSource":"aws:mq","messages":[{message}]}}"#);
            deliver(&world, &settings, &event).await;
            assert_eq!(world.outcomes(), [outcome], "{header} in the {id}");
        }
    }
}
