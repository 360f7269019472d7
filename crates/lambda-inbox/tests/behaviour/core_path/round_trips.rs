//! With a network, speed is the number of round trips. Timings are never asserted; these are.

use crate::support::{MINUTE, World, many, one, store_effect};
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use lambda_inbox::{Message, handler_fn};
use lambda_inbox_testkit::event::{Record, event};
use std::time::Duration;

/// Sends `ids` over a warm connection and counts.
async fn round_trips(world: &World, warm_up: &[&str], ids: &[&str]) -> u64 {
    let proxy = world.proxy().await;
    let service = world
        .inbox_behind(&proxy)
        .build()
        .unwrap()
        .text_handler(store_effect);
    let answer = world
        .deliver(&service, MINUTE, many(warm_up.iter().copied()))
        .await;
    assert_eq!(answer, Ok(vec![]));
    proxy.reset_round_trips();
    let answer = world
        .deliver(&service, MINUTE, many(ids.iter().copied()))
        .await;
    assert_eq!(answer, Ok(vec![]));
    proxy.round_trips()
}

#[tokio::test]
async fn a_fresh_message_takes_one_round_trip_and_the_handlers_own_and_the_last_one_more() {
    let world = World::new().await;
    let ids = ["m-1", "m-2", "m-3", "m-4", "m-5"];
    assert_eq!(round_trips(&world, &["m-0"], &ids).await, 5 * (1 + 1) + 1);
    assert_eq!(round_trips(&world, &["m-6"], &["m-7"]).await, 3);
}

/// The cases share one pause, because the inbox measures idle time on the system's clock.
#[tokio::test]
async fn after_a_pause_one_message_takes_three_round_trips_and_survives_a_dead_connection() {
    let world = World::new().await;
    let warm_function = async |id: &str| {
        let proxy = world.proxy().await;
        let inbox = world.inbox_behind(&proxy).build().unwrap();
        let service = inbox.text_handler(store_effect);
        assert_eq!(world.deliver(&service, MINUTE, one(id)).await, Ok(vec![]));
        (proxy, service)
    };
    let healthy = warm_function("m-1").await;
    let closed = warm_function("m-2").await;
    let silent = warm_function("m-3").await;

    closed.0.cut();
    let _silence = silent.0.hold_before(b"BEGIN");
    tokio::time::sleep(Duration::from_millis(5100)).await;

    for (id, (proxy, service), connections) in [
        ("healthy", &healthy, 1),
        ("closed", &closed, 2),
        ("silent", &silent, 2),
    ] {
        proxy.reset_round_trips();
        let answer = world.deliver(service, MINUTE, one(id)).await;
        let result = (answer, proxy.connections());
        assert_eq!(result, (Ok(vec![]), connections), "{id}");
    }
    // The claim, the handler's statement and the COMMIT.
    assert_eq!(healthy.0.round_trips(), 3);
    assert_eq!((world.keys().await, world.effects().await), (6, 6));
}

#[tokio::test]
async fn duplicates_that_come_together_take_two_round_trips() {
    let world = World::new().await;
    let ids = ["m-1", "m-2", "m-3", "m-4", "m-5"];
    assert_eq!(round_trips(&world, &ids, &ids).await, 2);
}

#[tokio::test]
async fn only_a_suspect_beside_another_message_that_has_come_back_costs_a_look_up() {
    let world = World::new().await;
    let proxy = world.proxy().await;
    let inbox = world.inbox_behind(&proxy).build().unwrap();
    let service = inbox.text_handler(store_effect);
    let answer = world.deliver(&service, MINUTE, many(["m-0"])).await;
    assert_eq!(answer, Ok(vec![]));
    for (receives, look_ups) in [([2, 2], 0), ([3, 1], 0), ([3, 2], 1)] {
        let records = receives.iter().enumerate().map(|(position, count)| {
            let id = format!("{receives:?}-{position}");
            Record::new(&id).message_id(id).receive_count(*count)
        });
        proxy.reset_round_trips();
        let answer = world.deliver(&service, MINUTE, event(records)).await;
        assert_eq!((answer, proxy.round_trips()), (Ok(vec![]), 5 + look_ups));
    }
}

/// Counts the round trips of a new inbox's first message, without those of the login.
async fn first_message_round_trips(world: &World, id: &str, delay: Duration) -> u64 {
    let proxy = world.proxy().await;
    // What is sent in a row counts as one.
    proxy.set_delay(delay);
    let _connection = PgConnection::connect_with(&proxy.options(&world.database.options()))
        .await
        .unwrap();
    let connecting = proxy.round_trips();
    proxy.reset_round_trips();

    let inbox = world.inbox_behind(&proxy).build().unwrap();
    let service = inbox.text_handler(store_effect);
    assert_eq!(world.deliver(&service, MINUTE, one(id)).await, Ok(vec![]));
    proxy.round_trips() - connecting
}

#[tokio::test]
async fn a_new_connection_takes_15_round_trips_to_raise_the_transaction_depth() {
    let world = World::new().await;
    // The set-up with BEGIN and PREPARE, claim, effect, settle, and one more for the effect's first use.
    let count = first_message_round_trips(&world, "m-1", Duration::from_millis(50)).await;
    assert_eq!(count, 4 + 1 + 15);

    // The raised depth keeps a failed `begin()` from ending the message's transaction.
    let handler = handler_fn(async |message: &Message<String>, tx| {
        assert!(
            sqlx::raw_sql("SELECT 1 / 0")
                .execute(&mut *tx)
                .await
                .is_err()
        );
        assert!(tx.begin().await.is_err());
        store_effect(message, tx).await
    });
    let service = world.inbox().build().unwrap().text_handler(handler);
    let answer = world.deliver(&service, MINUTE, one("m-2")).await;
    assert_eq!(answer, Ok(vec!["m-2".to_owned()]));
    assert_eq!((world.keys().await, world.effects().await), (1, 1));
}
