//! A call belongs to its message, and remembers its request.

use super::never;
use crate::support::{MINUTE, World};
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::key::JsonPointer;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{CallError, HandlerError, Message, Outcome, handler_fn, once};
use lambda_inbox_testkit::event::{Record, event};
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Sends a shop's parcel 5 with a new MessageId, to an inbox that takes the key from the body.
async fn send(
    world: &World,
    shop: &str,
    work: impl for<'a> super::Work<'a> + Send + 'static,
) -> (Outcome, String) {
    let work = Arc::new(Mutex::new(Some(work)));
    let handler = handler_fn(async move |_: &Message<String>, tx| {
        let work = work.lock().unwrap().take().unwrap();
        work(tx).await
    });
    let inbox = world
        .inbox()
        .key(JsonPointer::new("/parcel").scope_at("/shop"));
    let service = inbox.build().unwrap().text_handler(handler);
    let record = Record::new(json!({ "shop": shop, "parcel": 5 }).to_string());
    world
        .deliver(&service, MINUTE, event([record]))
        .await
        .unwrap();
    world.only_report()
}

/// Books a pickup with this JSON as its request, and then fails with the call's result.
async fn book(
    tx: &PgConnection,
    json: &str,
    response: Result<&str, CallError>,
) -> Result<(), HandlerError> {
    let request = RawValue::from_string(json.to_owned())?;
    let call = once(tx, "pickup", &request, async { Ok(response?.to_owned()) });
    Err(call.check_after(Duration::ZERO).await?.into())
}

#[tokio::test]
async fn a_resend_with_reordered_fields_gets_its_own_tenants_result() {
    let world = World::new().await;
    for (shop, request, response, expected) in [
        ("north", r#"{"kg":2,"day":1}"#, "first", "first"),
        ("south", r#"{"kg":2,"day":1}"#, "second", "second"),
        ("north", r#"{"day":1, "kg":2}"#, "third", "first"),
    ] {
        let work = async move |tx: &PgConnection| book(tx, request, Ok(response)).await;
        assert_eq!(send(&world, shop, work).await.1, expected);
    }
    let calls = "SELECT string_agg(id || ' ' || message_source || ' ' || message_id, ', ' ORDER BY id) \
        FROM lambda_inbox.inbox_call WHERE scope IS NULL AND name <> ''";
    assert_eq!(
        world.sql(calls).await,
        "key:north#5 north 5, key:south#5 south 5"
    );
}

#[tokio::test]
async fn the_request_may_change_only_if_the_service_has_not_acted() {
    let world = World::new().await;
    for (shop, first, expected) in [
        ("done", Ok("first"), Poison),
        ("unknown", Err("reset".into()), Poison),
        ("refused", Err(CallError::not_done("429")), Processed),
    ] {
        let work = async move |tx: &PgConnection| book(tx, "[2]", first).await;
        assert_eq!(send(&world, shop, work).await.0, Failed);
        let heavier = async |tx: &PgConnection| {
            let call = once(tx, "pickup", &[3], async { Ok("second".to_owned()) });
            let _ = call.check(never()).check_after(Duration::ZERO).await;
            Ok(())
        };
        let (outcome, reason) = send(&world, shop, heavier).await;
        assert_eq!(outcome, expected, "{reason}");
        assert_eq!(reason.contains("a different request"), expected == Poison);
    }
    assert_eq!(
        world.calls().await,
        "key:done#5=first key:refused#5=second key:unknown#5=?"
    );
}

#[tokio::test]
async fn a_fallback_is_not_called_after_a_refusal() {
    let world = World::new().await;
    let first = async |tx: &PgConnection| book(tx, "[2]", Ok("first")).await;
    assert_eq!(send(&world, "north", first).await.0, Failed);
    let heavier = async |tx: &PgConnection| {
        once(tx, "pickup", &[3], never()).await.unwrap_err();
        once(tx, "courier", &[3], async { Ok("second".to_owned()) }).await?;
        Ok(())
    };
    let (outcome, reason) = send(&world, "north", heavier).await;
    assert!(
        outcome == Poison && reason.contains("a different request"),
        "{reason}"
    );
    assert_eq!(world.calls().await, "key:north#5=first");
}

#[tokio::test]
async fn a_second_call_without_an_id_fails() {
    let world = World::new().await;
    let work = async |tx: &PgConnection| {
        book(tx, "[1]", Ok("first")).await.unwrap_err();
        book(tx, "[1]", Ok("second")).await.unwrap_err();
        Ok(())
    };
    let (outcome, reason) = send(&world, "north", work).await;
    assert!(
        outcome == Poison && reason.contains("give each call an"),
        "{reason}"
    );
    assert_eq!(world.calls().await, "key:north#5=first");
}

#[tokio::test]
async fn another_request_does_not_take_the_place_of_a_postponed_call() {
    let world = Arc::new(World::new().await);
    let database = Arc::clone(&world);
    let work = async move |tx: &PgConnection| {
        database
            .sql("ALTER FUNCTION lambda_inbox.begin_call RENAME TO hidden")
            .await;
        book(tx, "[1]", Ok("first")).await.unwrap_err();
        database
            .sql("ALTER FUNCTION lambda_inbox.hidden RENAME TO begin_call")
            .await;
        book(tx, "[2]", Ok("second")).await.unwrap_err();
        Ok(())
    };
    assert_eq!(send(&world, "north", work).await.0, Failed);
    assert_eq!(world.calls().await, "");
}

#[tokio::test]
async fn a_usage_error_fails_the_message_before_any_call_even_if_it_is_caught() {
    let world = World::new().await;
    for (case, remedy) in [
        ("key", "use a key from the body"),
        ("shared", "add an `.id(..)` from the body"),
        ("text", "wrap the value"),
        ("number", "wrap the value"),
        ("request", "the keys of a map"),
    ] {
        let work = async move |tx: &PgConnection| {
            let call = match case {
                "key" => once(tx, "pickup", &[1], never()),
                "shared" => once(tx, "pickup", &[1], never()).shared(),
                "text" => once(tx, "pickup", "parcel-5", never()),
                "number" => once(tx, "pickup", &5, never()),
                _ => once(tx, "pickup", &BTreeMap::from([([1], 2)]), never()).id(1),
            };
            call.await.unwrap_err();
            Ok(())
        };
        let (outcome, reason) = world.run(work).await;
        assert!(outcome == Poison && reason.contains(remedy), "{reason}");
    }
    assert_eq!(world.calls().await, "");
}
