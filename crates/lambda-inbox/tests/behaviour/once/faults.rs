//! Faults of the spare connection neither repeat a call nor make its outcome unknown.

use super::Provider;
use crate::durability::synchronous_standby::{WAITING, primary, require_a_standby, until};
use crate::support::{MINUTE, World, invoke, many, one, store_id};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{Connector, HandlerError, Message, Outcome, handler_fn, once};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use std::sync::Arc;

#[tokio::test]
async fn a_query_that_is_lost_in_either_direction_is_repeated() {
    let (world, provider) = (World::new().await, Provider::default());
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    for order in ["a", "b", "c", "d"] {
        let fault = match order {
            "a" => proxy.cut_before(b"begin_call"),
            "b" => proxy.lose_reply_to(b"begin_call"),
            "c" => proxy.cut_before(b"end_call"),
            _ => proxy.lose_reply_to(b"end_call"),
        };
        assert_eq!(
            world.deliver(&service, MINUTE, one(order)).await,
            Ok(vec![])
        );
        assert!(fault.fired());
    }
    assert_eq!(provider.charges(), ["a", "b", "c", "d"]);
    assert_eq!(world.calls().await, "a=ch_a b=ch_b c=ch_c d=ch_d");
}

#[tokio::test]
async fn an_attempt_whose_response_is_lost_twice_is_deleted() {
    let (world, provider) = (World::new().await, Provider::default());
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    let _faults = [(); 2].map(|()| proxy.lose_reply_to(b"begin_call"));
    world.deliver(&service, MINUTE, one("a")).await.unwrap();
    assert_eq!(world.outcomes(), [Outcome::Failed]);
    assert!(provider.charges().is_empty());
    assert_eq!(world.calls().await, "");
}

#[tokio::test]
async fn a_result_that_cannot_be_stored_at_first_is_returned_and_stored_afterwards() {
    let (world, provider) = (World::new().await, Provider::default());
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    let faults = [(); 2].map(|()| proxy.cut_before(b"end_call"));
    assert_eq!(world.deliver(&service, MINUTE, one("a")).await, Ok(vec![]));
    assert!(faults[1].fired());
    assert_eq!(world.calls().await, "a=ch_a");
}

#[tokio::test]
async fn a_result_that_can_never_be_stored_does_not_hold_up_the_response() {
    let (world, provider) = (World::new().await, Provider::default());
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    let _faults = [(); 4].map(|()| proxy.cut_before(b"end_call"));
    assert_eq!(world.deliver(&service, MINUTE, one("a")).await, Ok(vec![]));
    assert_eq!(world.calls().await, "a=?");
}

#[tokio::test]
async fn a_handler_that_cancels_once_during_a_query_leaves_no_unknown_outcome() {
    for (query, expected) in [("begin_call", ""), ("end_call", "a=ch_a")] {
        let (world, provider) = (World::new().await, Provider::default());
        let proxy = world.proxy().await;
        // The first response is lost, so the attempt is in the table when its repetition is held.
        let _lost = (query == "begin_call").then(|| proxy.lose_reply_to(b"begin_call"));
        let hold = Arc::new(proxy.hold_before(query.as_bytes()));
        let handler = handler_fn(async move |_: &Message<String>, tx| {
            tokio::select! {
                _ = once(tx, "charge", &(),  provider.charge("a")).id("a") => panic!("once has finished"),
                () = hold.held() => super::failure("cancelled"),
            }
        });
        let inbox = world.inbox_behind(&proxy).build().unwrap();
        let service = inbox.text_handler(handler);
        world.deliver(&service, MINUTE, one("a")).await.unwrap();
        assert_eq!(world.only_report().1, "cancelled");
        assert_eq!(world.calls().await, expected);
    }
}

#[tokio::test]
async fn a_role_that_may_only_store_keys_can_call_if_it_has_a_spare_connection() {
    async fn handler(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        once(tx, "mail", &(), async { Ok("sent".to_owned()) })
            .id(&message.body)
            .await?;
        store_id(message, tx).await
    }
    let world = World::new().await;
    let options = world.database.create_role(&[]).await.unwrap();
    let role = options.get_username().to_owned();
    let grants = format!(
        "GRANT USAGE ON SCHEMA lambda_inbox TO \"{role}\"; GRANT SELECT, INSERT ON lambda_inbox.inbox, effect TO \"{role}\"; \
         ALTER ROLE \"{role}\" CONNECTION LIMIT 1"
    );
    world.sql(&grants).await;
    let service = world
        .inbox_on(options)
        .build()
        .unwrap()
        .text_handler(handler);
    world.deliver(&service, MINUTE, one("a")).await.unwrap();
    let reason = world.only_report().1;
    assert!(reason.contains("one connection more"), "{reason}");
    assert_eq!(world.calls().await, "");

    world
        .sql(&format!("ALTER ROLE \"{role}\" CONNECTION LIMIT -1"))
        .await;
    assert_eq!(world.deliver(&service, MINUTE, one("a")).await, Ok(vec![]));
    assert_eq!(world.calls().await, "a=sent");
}

#[tokio::test]
async fn calls_work_behind_a_pooler_that_has_a_free_server_connection() {
    if is_left_out("pgbouncer") {
        return;
    }
    let (world, provider) = (World::new().await, Provider::default());
    let pooler = PgBouncer::start(&world.database, 3).await.unwrap();
    let inbox = world.inbox_on(Connector::from(pooler.options()).pooled());
    let service = provider.consumer(inbox.connections(2), false);
    let answer = world.deliver(&service, MINUTE, many(["a", "b", "c", "d"]));
    assert_eq!(answer.await, Ok(vec![]));
    assert_eq!(world.calls().await, "a=ch_a b=ch_b c=ch_c d=ch_d");
    assert_eq!(provider.charges().len(), 4);
}

#[tokio::test]
async fn no_call_is_made_before_the_synchronous_standby_has_the_attempt() {
    let Some((_cluster, world)) = primary().await else {
        return;
    };
    let provider = Provider::default();
    let service = provider.consumer(world.inbox().one_flush(true), false);
    require_a_standby(&world).await;
    let release = async {
        until(&world, WAITING, 1).await;
        let waiting =
            "SELECT string_agg(query, '') FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
        assert!(world.sql(waiting).await.contains("begin_call"));
        assert!(provider.charges().is_empty());
        world
            .sql("ALTER SYSTEM RESET synchronous_standby_names")
            .await;
        world.sql("SELECT pg_reload_conf()").await;
    };
    let (answer, ()) = tokio::join!(invoke(&service, MINUTE, one("a")), release);
    assert_eq!(answer, Ok(vec![]));
    assert_eq!(provider.charges(), ["a"]);
}

#[tokio::test]
async fn an_attempt_that_waited_too_long_for_the_standby_is_deleted_when_the_standby_returns() {
    let Some((_cluster, world)) = primary().await else {
        return;
    };
    let provider = Provider::default();
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    require_a_standby(&world).await;
    let release = async {
        // The message's connection, two tries of `begin_call`, and a third try of `end_call`.
        while proxy.connections() < 1 + 2 + 3 {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        world
            .sql("ALTER SYSTEM RESET synchronous_standby_names")
            .await;
        world.sql("SELECT pg_reload_conf()").await;
    };
    let delivery = async {
        let answer = invoke(&service, MINUTE, one("a")).await;
        assert!(proxy.connections() >= 1 + 2 + 3, "the function gave up");
        answer
    };
    let (answer, ()) = tokio::join!(delivery, release);
    assert_eq!(answer, Ok(vec!["a".to_owned()]));
    assert!(provider.charges().is_empty());
    assert_eq!(world.calls().await, "");
}

#[tokio::test]
async fn a_call_that_the_database_refuses_is_neither_repeated_nor_cleaned_up() {
    let (world, provider) = (World::new().await, Provider::default());
    let proxy = world.proxy().await;
    let service = provider.consumer(world.inbox_behind(&proxy), false);
    let nil = "00000000-0000-0000-0000-000000000000";
    let batch = event([Record::new(nil).message_id("m")]);
    world.deliver(&service, MINUTE, batch).await.unwrap();
    assert_eq!(world.outcomes(), [Outcome::Poison]);
    assert_eq!(proxy.connections(), 2);
}
