//! A handler's transaction honours the read-only default and the `statement_timeout` of its session.

use crate::streams::parking::items;
use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, ask, invoke, many};
use lambda_inbox::{Connector, Outcome};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::source::Source;
use serde_json::Value;

async fn set_default(world: &World, setting: &str) {
    let sql = format!("ALTER DATABASE \"{}\" SET {setting}", world.database.name());
    ask(&mut *world.shared().await, &sql).await.unwrap();
}

fn direct_and_pooled(world: &World) -> [lambda_inbox::InboxBuilder; 2] {
    let pooled = Connector::from(world.database.options()).pooled();
    [world.inbox(), world.inbox_on(pooled)]
}

fn two_messages() -> Value {
    event(["1", "2"].map(Record::new))
}

#[tokio::test]
async fn a_read_only_default_fails_the_invocation_and_nothing_is_written() {
    let world = World::new().await;
    set_default(&world, "default_transaction_read_only = on").await;
    for (kind, serve) in KINDS {
        for inbox in direct_and_pooled(&world) {
            let service = serve(inbox.failure_log(true));
            let error = invoke(&service, MINUTE, two_messages()).await.unwrap_err();
            assert!(
                error.contains("default_transaction_read_only"),
                "{kind}: {error}"
            );
            let records = Source::Kinesis.event(&items("a1 no-json!"));
            invoke(&service, MINUTE, records).await.unwrap_err();
        }
    }
    let rows = "SELECT (SELECT count(*) FROM effect) + (SELECT count(*) FROM lambda_inbox.inbox) \
        + (SELECT count(*) FROM lambda_inbox.inbox_failure) + (SELECT count(*) FROM lambda_inbox.inbox_parked)";
    assert_eq!(world.count(rows).await, 0);
}

#[tokio::test]
async fn a_statement_timeout_is_shortened_but_never_extended() {
    let world = World::new().await;
    let column = "ALTER TABLE effect ADD timeout interval DEFAULT current_setting('statement_timeout')::interval";
    ask(&mut world.admin().await, column).await.unwrap();
    let at_most_the_time_left = "BETWEEN '8 s' AND '1 min'";
    for (default, expected) in [
        ("7s", "= '7 s'"),
        ("2h", at_most_the_time_left),
        ("0", at_most_the_time_left),
    ] {
        set_default(&world, &format!("statement_timeout = '{default}'")).await;
        world.clear().await;
        for (_, serve) in KINDS {
            for inbox in direct_and_pooled(&world) {
                let service = serve(inbox);
                for _ in 0..2 {
                    assert_eq!(invoke(&service, MINUTE, two_messages()).await, Ok(vec![]));
                }
            }
        }
        let sql = format!("SELECT count(*)::text FROM effect WHERE timeout {expected}");
        assert_eq!(
            ask(&mut world.admin().await, &sql).await.unwrap(),
            "24",
            "{default}"
        );
    }
}

#[tokio::test]
async fn a_wait_for_another_delivery_that_reaches_the_statement_timeout_is_no_outage() {
    let world = World::new().await;
    let _holder = world.hold(&["m-1"]).await;
    set_default(&world, "statement_timeout = '2s'").await;
    let inbox = world.inbox().claim_wait(MINUTE / 6).build().unwrap();
    let service = inbox.text_handler(crate::support::store_effect);
    let answer = invoke(&service, 5 * MINUTE, many(["m-1", "m-2"])).await;
    assert_eq!(answer, Ok(vec!["m-1".to_owned()]));
    assert_eq!(world.outcomes(), [Outcome::Busy, Outcome::Processed]);
}
