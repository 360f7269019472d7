//! Every error of `once` fails its message, even if the handler catches it.

use super::{failure, never};
use crate::support::World;
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{CallError, HandlerError, once};
use std::time::Duration;

async fn leave_unknown(tx: &PgConnection) -> Result<(), HandlerError> {
    let call = once(tx, "notice", &(), async { Err("reset".into()) }).id("a");
    call.check_after(Duration::ZERO).await.unwrap_err();
    Ok(())
}

async fn catch(tx: &PgConnection) -> Result<(), HandlerError> {
    once(tx, "notice", &(), never()).id("a").await.unwrap_err();
    Ok(())
}

#[tokio::test]
async fn not_done_and_an_invalid_id_fail_the_message() {
    let world = World::new().await;
    for (id, expected) in [("b", Failed), (" ", Poison), ("\0", Poison)] {
        let work = async move |tx: &PgConnection| {
            let call = once(tx, "notice", &(), async { Err(CallError::not_done("429")) });
            call.id(id).await.unwrap_err();
            Ok(())
        };
        assert_eq!(world.run(work).await.0, expected, "{id:?}");
    }
}

#[tokio::test]
async fn a_message_does_not_commit_while_its_call_may_have_acted() {
    let world = World::new().await;
    let assert_fails = async |(outcome, reason): (_, String), cause: &str| {
        assert_eq!((outcome, world.keys().await), (Failed, 0), "{reason}");
        assert!(
            reason.contains("inside one call") && reason.contains(cause),
            "{reason}"
        );
    };
    assert_fails(world.run(leave_unknown).await, "reset").await;
    world.age_attempts(120).await;
    assert_fails(world.run(catch).await, "inboxctl calls done").await;
    let check_fails = async move |tx: &PgConnection| {
        let call = once(tx, "notice", &(), never())
            .id("a")
            .check(async { Err("status 503".into()) });
        call.await.unwrap_err();
        Ok(())
    };
    assert_fails(world.run(check_fails).await, "status 503").await;

    world
        .sql("UPDATE lambda_inbox.inbox_call SET result = '', result_kind = 'missing'")
        .await;
    // Without a check, no retry can find the result.
    let (outcome, reason) = world.run(catch).await;
    assert_eq!((outcome, world.keys().await), (Poison, 0), "{reason}");
    assert!(reason.contains("is missing"), "{reason}");

    let dropped = async move |tx: &PgConnection| {
        let started = tokio::sync::Notify::new();
        let call = once(tx, "notice", &(), async {
            started.notify_one();
            std::future::pending().await
        })
        .id("slow")
        .independent();
        tokio::select! {
            _ = call.into_future() => unreachable!(),
            () = started.notified() => Ok(()),
        }
    };
    assert_fails(world.run(dropped).await, "was dropped").await;
}

#[tokio::test]
async fn an_optional_call_can_handle_its_error_itself() {
    let work = async move |tx: &PgConnection| {
        let push = async { Err::<String, _>("reset") };
        once(tx, "notice", &(), async {
            Ok(push.await.unwrap_or_default())
        })
        .id("a")
        .await?;
        Ok(())
    };
    assert_eq!(World::new().await.run(work).await.0, Processed);
}

#[tokio::test]
async fn an_attempt_that_may_be_running_retries_the_message_whatever_the_handler_returns() {
    let world = World::new().await;
    world.run(leave_unknown).await;
    for (result, expected) in [
        (Ok(()), "may be running"),
        (
            Err(HandlerError::permanent("bad address")),
            "may be running",
        ),
        (failure("its own retry"), "its own retry"),
    ] {
        let work = async move |tx: &PgConnection| catch(tx).await.and(result);
        let (outcome, reason) = world.run(work).await;
        assert!(outcome == Failed && reason.contains(expected), "{reason}");
        assert_eq!(world.keys().await, 0);
    }
}

#[tokio::test]
async fn a_call_that_cannot_be_recorded_retries_the_message() {
    let world = World::new().await;
    world.sql("DROP FUNCTION lambda_inbox.begin_call").await;
    let (outcome, reason) = world.run(catch).await;
    assert!(
        outcome == Failed && reason.contains("refused to record the call"),
        "{reason}"
    );
}

#[tokio::test]
async fn no_call_starts_after_a_caught_error() {
    let world = World::new().await;
    for (id, error) in [("a", CallError::not_done("429")), ("b", "reset".into())] {
        let work = async move |tx: &PgConnection| {
            let call = once(tx, "notice", &(), async { Err(error) });
            call.id(id).await.unwrap_err();
            once(tx, "notice", &(), never()).id(id).await.unwrap_err();
            let fallback = once(tx, "notice", &(), never()).id("fallback");
            fallback.independent().await?;
            Ok(())
        };
        let (outcome, reason) = world.run(work).await;
        assert!(
            outcome == Failed && reason.contains("inside one call"),
            "{reason}"
        );
    }
    assert_eq!(world.calls().await, "b=?");
}

#[tokio::test]
async fn no_fallback_is_called_for_a_postponed_call() {
    let world = World::new().await;
    world.run(leave_unknown).await;
    let work = async move |tx: &PgConnection| {
        catch(tx).await?;
        once(tx, "notice", &(), never()).id("fallback").await?;
        Ok(())
    };
    assert!(world.run(work).await.1.contains("may be running"));
    assert_eq!(world.calls().await, "a=?");
}
