//! Forgetting the key of one message.

use super::support::{LIMIT, World};
use lambda_inbox_store::inspect::{Forgotten, forget};

async fn ask(
    world: &mut World,
    consumer: &str,
    key: &str,
    source: Option<&str>,
    is_dry_run: bool,
) -> Forgotten {
    let World {
        connection, schema, ..
    } = world;
    forget(connection, schema, consumer, key, source, is_dry_run, LIMIT)
        .await
        .unwrap()
}

async fn left(world: &mut World) -> i64 {
    sqlx::query_scalar("SELECT (SELECT count(*) FROM lambda_inbox.inbox) + (SELECT count(*) FROM lambda_inbox.inbox_by_time)")
        .fetch_one(&mut world.connection)
        .await
        .unwrap()
}

/// A command clears what was recorded on purpose.
#[tokio::test]
async fn one_consumers_key_is_deleted_after_a_look_and_nothing_else() {
    let mut world = World::with_partitions().await;
    world
        .key("payments", "order/o-1", Some("m-1"), "3 minutes")
        .await;
    world
        .key("mails", "order/o-1", Some("m-1"), "3 minutes")
        .await;
    world
        .key("payments", "order/o-2", Some("m-2"), "3 minutes")
        .await;
    world.by_time("clicks", "m-3", "5 days").await;
    world.by_time("clicks", "m-4", "5 days").await;
    for (consumer, key) in [("payments", "o-1"), ("clicks", "m-3")] {
        let before = left(&mut world).await;
        let look = ask(&mut world, consumer, key, None, true).await;
        assert_eq!((look.keys.len(), look.deleted), (1, 0), "{key}");
        assert_eq!(left(&mut world).await, before, "{key}");
        let done = ask(&mut world, consumer, key, None, false).await;
        assert_eq!((done.keys, done.deleted), (look.keys, 1), "{key}");
        assert_eq!(left(&mut world).await, before - 1, "{key}");
        let again = ask(&mut world, consumer, key, None, false).await;
        assert_eq!((again.keys.len(), again.deleted), (0, 0), "{key}");
    }
}

#[tokio::test]
async fn a_message_id_that_is_not_the_key_deletes_nothing() {
    let mut world = World::with_partitions().await;
    world
        .key("payments", "order/o-1", Some("m-1"), "3 minutes")
        .await;
    let asked = ask(&mut world, "payments", "m-1", None, false).await;
    assert_eq!((asked.keys.len(), asked.deleted), (0, 0));
    assert_eq!(left(&mut world).await, 1);
}

#[tokio::test]
async fn a_key_of_two_sources_needs_the_source() {
    let mut world = World::with_partitions().await;
    world.key("payments", "order/7", None, "1 hour").await;
    world.key("payments", "refund/7", None, "1 hour").await;
    let unclear = ask(&mut world, "payments", "7", None, false).await;
    assert_eq!((unclear.keys.len(), unclear.deleted), (2, 0));
    let clear = ask(&mut world, "payments", "7", Some("refund"), false).await;
    assert_eq!((clear.keys.len(), clear.deleted), (1, 1));
    let kept = ask(&mut world, "payments", "7", None, true).await;
    assert_eq!(kept.keys[0].source, "order");
    assert_eq!(left(&mut world).await, 1);
}
