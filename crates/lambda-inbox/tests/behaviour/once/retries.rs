//! A retry reaches the calls that its message has made, before it starts a new call or commits.

use super::{Work, failure};
use crate::support::{MINUTE, World};
use futures_util::future::join;
use lambda_inbox::Outcome::{Failed, Processed};
use lambda_inbox::key::JsonPointer;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{
    CallError, HandlerError, IsolationLevel, Message, Once, Outcome, handler_fn, once,
};
use lambda_inbox_testkit::event::{Record, event};
use std::time::Duration;

const SKIPPED: &str = r#"has not reached the earlier call "refund""#;

/// Sends a return with a new MessageId and a new service, as a resend or a redrive may.
async fn attempt_at(
    level: IsolationLevel,
    world: &World,
    work: impl for<'a> Work<'a> + Clone + Send + Sync + 'static,
) -> (Outcome, String) {
    let handler = handler_fn(async move |_: &Message<String>, tx| work.clone()(tx).await);
    let inbox = world
        .inbox()
        .key(JsonPointer::new("/id"))
        .isolation_level(level);
    let service = inbox.build().unwrap().text_handler(handler);
    let record = Record::new(r#"{"id": "r-1"}"#);
    world
        .deliver(&service, MINUTE, event([record]))
        .await
        .unwrap();
    world.only_report()
}

pub(super) async fn attempt(
    world: &World,
    work: impl for<'a> Work<'a> + Clone + Send + Sync + 'static,
) -> (Outcome, String) {
    attempt_at(IsolationLevel::ReadCommitted, world, work).await
}

/// The result shows which line has made the call. An empty line has no ID.
fn refund<'a>(tx: &'a PgConnection, line: &'static str) -> Once<'a> {
    let call = once(
        tx,
        "refund",
        &[500],
        async move { Ok(format!("re_{line}")) },
    );
    match line {
        "" => call,
        _ => call.id(line),
    }
}

async fn in_turn(tx: &PgConnection, lines: &[&'static str]) -> Result<(), HandlerError> {
    for line in lines {
        refund(tx, line).await?;
    }
    Ok(())
}

async fn then_fail(tx: &PgConnection, lines: &[&'static str]) -> Result<(), HandlerError> {
    in_turn(tx, lines).await.and(failure("a later step"))
}

#[tokio::test]
async fn an_early_return_fails_until_an_operator_accepts_it() {
    let world = World::new().await;
    attempt(&world, async |tx: &PgConnection| {
        then_fail(tx, &["a"]).await
    })
    .await;
    let returns = async |_: &PgConnection| Ok(());
    let (outcome, reason) = attempt(&world, returns).await;
    assert!(outcome == Failed && reason.contains(SKIPPED), "{reason}");
    let accept = "SELECT reason FROM lambda_inbox.accept_calls(ARRAY(SELECT attempt FROM lambda_inbox.blocking_calls()))";
    assert_eq!(world.sql(accept).await, "skipped");
    assert_eq!(attempt(&world, returns).await.0, Processed);
}

#[tokio::test]
async fn at_each_isolation_level_a_retry_needs_all_of_its_calls() {
    use IsolationLevel::{ReadCommitted, RepeatableRead, Serializable};
    for level in [ReadCommitted, RepeatableRead, Serializable] {
        let world = World::new().await;
        let first = async |tx: &PgConnection| then_fail(tx, &["", "a"]).await;
        attempt_at(level, &world, first).await;
        for lines in [&[][..], &[""], &["a"], &["", "b", "a"]] {
            let work = async move |tx: &PgConnection| in_turn(tx, lines).await;
            let (outcome, reason) = attempt_at(level, &world, work).await;
            assert!(outcome == Failed && reason.contains(SKIPPED), "{reason}");
            assert_eq!(world.calls().await, "a=re_a key:/id#r-1=re_");
        }
        let all = async |tx: &PgConnection| in_turn(tx, &["a", "", "b"]).await;
        assert_eq!(attempt_at(level, &world, all).await.0, Processed);
    }
}

#[tokio::test]
async fn a_new_call_waits_for_a_concurrent_one_to_reach_the_earlier_call() {
    let world = World::new().await;
    attempt(&world, async |tx: &PgConnection| {
        then_fail(tx, &["a"]).await
    })
    .await;
    // The spare connection serves the queries in order, so the new call is held back first.
    let work = async |tx: &PgConnection| {
        let (new, earlier) = join(in_turn(tx, &["b"]), in_turn(tx, &["a"])).await;
        new.and(earlier)
    };
    assert_eq!(attempt(&world, work).await.0, Processed);
    assert_eq!(world.calls().await, "a=re_a b=re_b");
}

#[tokio::test]
async fn after_a_few_receives_a_new_call_waits_for_slow_concurrent_work() {
    let world = World::new().await;
    attempt(&world, async |tx: &PgConnection| {
        then_fail(tx, &["a"]).await
    })
    .await;
    let handler = handler_fn(async |_: &Message<String>, tx| {
        let tx = &*tx;
        let slow = async {
            tokio::time::sleep(Duration::from_millis(1200)).await;
            in_turn(tx, &["a"]).await
        };
        let (new, earlier) = join(in_turn(tx, &["b"]), slow).await;
        new.and(earlier)
    });
    let inbox = world.inbox().key(JsonPointer::new("/id"));
    let service = inbox.build().unwrap().text_handler(handler);
    let record = Record::new(r#"{"id": "r-1"}"#).receive_count(5);
    let delivery = world.deliver(&service, MINUTE, event([record]));
    delivery.await.unwrap();
    assert_eq!(world.only_report().0, Processed);
    assert_eq!(world.calls().await, "a=re_a b=re_b");
}

#[tokio::test]
async fn independent_calls_may_be_skipped_or_reordered_and_outlive_a_refusal() {
    let world = World::new().await;
    let first = async |tx: &PgConnection| {
        refund(tx, "a").independent().await?;
        let refused = once(tx, "refund", &[500], async {
            Err(CallError::not_done("429"))
        });
        refused.id("b").independent().await.unwrap_err();
        refund(tx, "c").independent().await?;
        refund(tx, "dependent").await.unwrap_err();
        Ok(())
    };
    assert_eq!(attempt(&world, first).await.0, Failed);
    assert_eq!(world.calls().await, "a=re_a c=re_c");
    let second = async |tx: &PgConnection| {
        refund(tx, "b").independent().await?;
        refund(tx, "c").independent().await?;
        Ok(())
    };
    assert_eq!(attempt(&world, second).await.0, Processed);
}

#[tokio::test]
async fn a_nested_call_is_skipped_with_its_outer_call() {
    let world = World::new().await;
    for (result, expected) in [(Err("a later step"), Failed), (Ok(()), Processed)] {
        let work = async move |tx: &PgConnection| {
            once(tx, "outer", &(), async { Ok(refund(tx, "inner").await?) }).await?;
            Ok(result?)
        };
        assert_eq!(attempt(&world, work).await.0, expected);
    }
}

#[tokio::test]
async fn calls_that_gain_ids_use_the_record_of_the_first() {
    let world = World::new().await;
    let (_, reason) = attempt(&world, async |tx: &PgConnection| {
        in_turn(tx, &["", ""]).await
    })
    .await;
    assert!(reason.contains("`.id(..)` from the body"), "{reason}");
    attempt(&world, async |tx: &PgConnection| {
        then_fail(tx, &["a", "b", "a"]).await
    })
    .await;
    let last = attempt(&world, async |tx: &PgConnection| {
        in_turn(tx, &["a", "b"]).await
    });
    assert_eq!(last.await.0, Processed);
    assert_eq!(world.calls().await, "b=re_b key:/id#r-1=re_");
}
