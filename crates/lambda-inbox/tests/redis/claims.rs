//! No state outlives its reason, and nobody touches another's claim.

use crate::support::*;
use lambda_inbox::Outcome::*;
use lambda_inbox_testkit::event::event;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test]
async fn a_second_delivery_is_busy_while_the_first_runs_and_a_duplicate_afterwards() {
    let world = world!();
    let function = world.function();
    let first = world.begin(&function, MINUTE, one("m", "wait")).await;
    assert_eq!(deliver(&function, one("m", "wait")).await, failed(&["m"]));
    world.open_gate();
    assert_eq!(first.await.unwrap(), failed(&[]));
    assert_eq!(deliver(&function, one("m", "wait")).await, failed(&[]));
    assert_eq!(world.outcomes(), [Busy, Processed, Duplicate]);
    assert_eq!(world.runs(), ["m"]);
}

#[tokio::test]
async fn a_claim_lasts_until_the_deadline_and_a_key_for_its_retention() {
    let world = world!();
    let function = world.serve(world.inbox().retention(HOUR * 24));
    let invocation = world.begin(&function, HOUR, one("m", "wait")).await;
    assert!((HOUR - MINUTE..HOUR + MINUTE).contains(&world.life("m").await));
    world.open_gate();
    invocation.await.unwrap().unwrap();
    assert!((HOUR * 35..HOUR * 37).contains(&world.life("m").await));
}

#[tokio::test]
async fn the_claim_of_a_function_that_has_died_ends_by_itself() {
    let world = world!();
    let left = Duration::from_secs(4);
    world
        .begin(&world.function(), left, one("m", "wait"))
        .await
        .abort();
    until(async || world.state("m").await.is_empty()).await;
    assert_eq!(
        deliver(&world.function(), one("m", "hello")).await,
        failed(&[])
    );
    assert_eq!(world.runs(), ["m", "m"]);
}

#[tokio::test]
async fn nobody_confirms_or_ends_the_claim_of_another() {
    for (body, outcome) in [("wait", Unknown), ("wait, fail", Failed)] {
        let world = world!();
        let function = world.function();
        let late = world.begin(&function, MINUTE, one("m", body)).await;
        world.ask(&["DEL", &key("m")]).await;
        let holder = world.begin(&function, MINUTE, one("m", "wait")).await;
        let claim = world.ask(&["GET", &key("m")]).await;
        world.open_gate();
        assert_eq!(late.await.unwrap(), failed(&["m"]));
        assert_eq!(world.ask(&["GET", &key("m")]).await, claim);
        world.open_gate();
        assert_eq!(holder.await.unwrap(), failed(&[]));
        assert_eq!(world.outcomes(), [outcome, Processed]);
    }
}

#[tokio::test]
async fn a_late_failure_does_not_take_a_mark_away() {
    let world = world!();
    let late = world
        .begin(&world.function(), MINUTE, one("m", "wait, fail"))
        .await;
    world.ask(&["DEL", &key("m")]).await;
    deliver(&world.function(), one("m", "hello")).await.unwrap();
    world.open_gate();
    late.await.unwrap().unwrap();
    assert_eq!(world.state("m").await, "done");
}

#[tokio::test]
async fn a_message_that_has_waited_for_its_turn_runs_only_if_no_other_delivery_has_done_it() {
    let world = world!();
    let function = world.serve(world.inbox().concurrency(1));
    let batch = event([mail("1", "wait"), mail("2", "hello")]);
    let invocation = world.begin(&function, MINUTE, batch).await;
    deliver(&world.function(), one("2", "hello")).await.unwrap();
    world.open_gate();
    assert_eq!(invocation.await.unwrap(), failed(&[]));
    assert_eq!(world.runs(), ["1", "2"]);
}

#[tokio::test]
async fn without_a_deadline_each_message_has_its_own_time() {
    let world = world!();
    let function = world.serve(
        world
            .direct_inbox()
            .concurrency(1)
            .time_limit(Duration::from_secs(2)),
    );
    let batch = event([mail("1", "wait"), mail("2", "wait"), mail("3", "hello")]);
    let answer = world
        .with_a_paced_clock(invoke(&function, None, batch))
        .await;
    assert_eq!(answer, failed(&["1", "2"]));
    assert_eq!(world.outcomes(), [Failed, Failed, Processed]);
    assert_eq!(world.ask(&["DBSIZE"]).await, "1");
}

#[tokio::test]
async fn other_data_under_a_key_fails_that_message_alone_and_stays() {
    let world = world!();
    world.ask(&["SET", &key("m0"), "a cached page"]).await;
    world.ask(&["RPUSH", &key("m1"), "a list"]).await;
    let function = world.serve(world.inbox().concurrency(1));
    assert_eq!(
        deliver(&function, many("m", 3)).await,
        failed(&["m0", "m1"])
    );
    assert_eq!(world.outcomes(), [Failed, Failed, Processed]);
    assert_eq!(world.ask(&["GET", &key("m0")]).await, "a cached page");
}
