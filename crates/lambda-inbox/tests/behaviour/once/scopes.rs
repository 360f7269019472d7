//! A call's record serves only the scope that has made it, such as a tenant.

use super::capture_log;
use crate::support::{MINUTE, World, one};
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::key::{Custom, JsonPointer, KeyStrategy};
use lambda_inbox::{Message, Outcome, handler_fn, once};
use serde_json::{Value, json};
use std::time::Duration;

fn by_shop() -> KeyStrategy {
    JsonPointer::new("/id").scope_at("/shop").into()
}

/// Delivers a message whose handler books a pickup for parcel 5. The body has the handler's
/// instructions, and the shop whose pickup it expects.
async fn deliver(world: &World, key: KeyStrategy, body: Value) -> (Outcome, String) {
    let handler = handler_fn(async |message: &Message<Value>, tx| {
        let body = &message.body;
        let shop = body["shop"].as_str().unwrap();
        let book = async {
            body.get("is_lost")
                .map_or(Ok(shop.to_owned()), |_| Err("reset".into()))
        };
        let mut call = once(tx, "pickup", &(), book)
            .id(5)
            .check(async { Ok(shop.to_owned()) });
        if body.get("is_shared").is_some() {
            call = call.shared();
        }
        match call.check_after(Duration::ZERO).await {
            Ok(pickup) => assert_eq!(pickup, body["expects"]),
            Err(_) if body.get("catches").is_some() => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    });
    let service = world.inbox().key(key).build().unwrap().handler(handler);
    let mut event = one(&uuid::Uuid::now_v7().to_string());
    event["Records"][0]["body"] = body.to_string().into();
    world.deliver(&service, MINUTE, event).await.unwrap();
    world.only_report()
}

#[tokio::test]
async fn another_scope_fails_unless_the_call_is_shared() {
    let custom = Custom::new(|content| {
        let body: Value = serde_json::from_str(content.body.unwrap())?;
        Ok((
            body["shop"].as_str().unwrap().to_owned(),
            body["id"].to_string(),
        ))
    });
    for key in [by_shop(), custom.into()] {
        let world = World::new().await;
        let deliver = async |body| deliver(&world, key.clone(), body).await;
        for id in [1, 2] {
            assert_eq!(
                deliver(json!({"shop": "north", "id": id, "expects": "north"}))
                    .await
                    .0,
                Processed
            );
        }
        let (log, _guard) = capture_log();
        let (outcome, reason) = deliver(json!({"shop": "south", "id": 1})).await;
        assert_eq!(outcome, Poison);
        for part in ["\"north\"", "\"south\"", "in the call's ID", "`shared`"] {
            assert!(reason.contains(part), "{reason}");
        }
        let log = log.text();
        let line = log
            .lines()
            .find(|line| line.contains("record reported to SQS"));
        assert!(
            line.unwrap()
                .split_once("reported")
                .unwrap()
                .1
                .contains("\"south\""),
            "{log}"
        );

        assert_eq!(
            deliver(json!({"shop": "south", "id": 1, "catches": true}))
                .await
                .0,
            Poison
        );
        let shared = json!({"shop": "south", "id": 1, "is_shared": true, "expects": "north"});
        assert_eq!(deliver(shared).await.0, Processed);
    }
}

#[tokio::test]
async fn another_scopes_check_does_not_resolve_an_unknown_call_even_if_the_id_is_unusable() {
    let world = World::new().await;
    let id = uuid::Uuid::nil().to_string();
    let lost = json!({"shop": "north", "id": id, "is_lost": true});
    assert_eq!(deliver(&world, by_shop(), lost).await.0, Failed);
    let other = json!({"shop": "south", "id": id});
    assert_eq!(deliver(&world, by_shop(), other).await.0, Poison);
    assert_eq!(world.calls().await, "5=?");
}

#[tokio::test]
async fn a_fixed_scope_and_a_record_without_a_scope_cause_no_failure() {
    let world = World::new().await;
    let fixed = |scope| JsonPointer::new("/id").scope(scope).into();
    for (key, shop) in [
        (fixed("old"), "north"),
        (fixed("new"), "south"),
        (by_shop(), "west"),
        (by_shop(), "east"),
    ] {
        let body = json!({"shop": shop, "id": 1, "expects": "north"});
        assert_eq!(deliver(&world, key, body).await.0, Processed);
    }
}

#[tokio::test]
async fn a_scope_after_scope_at_is_refused() {
    let world = World::new().await;
    let key = JsonPointer::new("/id").scope_at("/shop");
    for key in [key.clone().scope_at("/kind"), key.scope("parcels")] {
        let error = world.inbox().key(key).build().unwrap_err();
        let text = lambda_inbox_connect::chain(&error);
        assert!(
            text.contains("scope_at(\"/shop\") would be ignored"),
            "{text}"
        );
    }
}
