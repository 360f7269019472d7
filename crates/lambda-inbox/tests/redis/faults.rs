//! What each fault of the network or the server does. The guide's table has a row for each.

use crate::support::*;
use lambda_inbox::Outcome::*;
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::redis::Redis;
use std::time::{Duration, SystemTime};
use tokio::time::sleep;

#[tokio::test]
async fn a_lost_request_or_answer_is_repeated_and_nothing_runs_twice() {
    for step in [&b"claim:"[..], b"done:"] {
        for is_answer in [false, true] {
            let world = world!();
            let fault = match is_answer {
                true => world.proxy.lose_reply_to(step),
                false => world.proxy.cut_before(step),
            };
            assert_eq!(deliver(&world.function(), many("m", 3)).await, failed(&[]));
            assert!(fault.fired());
            assert_eq!(world.outcomes(), [Processed; 3]);
            assert_eq!(world.runs().len(), 3);
        }
    }
}

#[tokio::test]
async fn a_kept_connection_that_has_died_silently_costs_no_delivery() {
    let world = world!();
    let function = world.function();
    deliver(&function, one("1", "hello")).await.unwrap();
    let _silence = world.proxy.hold_before(b"claim:");
    assert_eq!(deliver(&function, one("2", "hello")).await, failed(&[]));
    assert_eq!(world.proxy.connections(), 2);
}

#[tokio::test]
async fn all_messages_share_the_connection_that_replaces_a_closed_one() {
    let world = world!();
    let function = world.function();
    deliver(&function, one("1", "hello")).await.unwrap();
    world.proxy.cut();
    sleep(Duration::from_millis(50)).await;
    assert_eq!(deliver(&function, many("m", 30)).await, failed(&[]));
    assert_eq!(world.proxy.connections(), 2);
}

#[tokio::test]
async fn without_a_server_nothing_runs_and_the_invocation_fails() {
    let world = world!();
    let function = world.serve(world.inbox().concurrency(1));
    world.proxy.refuse(true);
    let error = deliver(&function, many("m", 3)).await.unwrap_err();
    assert!(error.contains("Redis at 127.0.0.1"), "{error}");
    assert_eq!(world.outcomes(), [NotStarted; 3]);
    assert_eq!(world.proxy.connections(), 2);
    world.proxy.refuse(false);
    assert_eq!(deliver(&function, many("m", 3)).await, failed(&[]));
    assert_eq!(world.runs().len(), 3);
}

#[tokio::test]
async fn if_the_server_goes_away_the_messages_that_wait_do_not_each_try_to_connect() {
    let world = world!();
    let function = world.serve(world.inbox().concurrency(1));
    let batch = event((0..50).map(|it| mail(&it.to_string(), "wait, fail")));
    let invocation = world.begin(&function, MINUTE, batch).await;
    world.proxy.refuse(true);
    world.proxy.cut();
    world.open_gate();
    let error = invocation.await.unwrap().unwrap_err();
    assert!(error.contains("Redis at 127.0.0.1"), "{error}");
    assert_eq!(world.runs(), ["0"]);
    assert!(world.proxy.connections() < 10);
}

#[tokio::test]
async fn a_mark_that_cannot_be_written_is_not_reported_as_done_and_stops_its_group() {
    let world = world!();
    let batch = event([in_group("g", "1", "wait"), in_group("g", "2", "hello")]);
    let invocation = world
        .begin(&world.function(), Duration::from_secs(5), batch)
        .await;
    world.proxy.black_hole(true);
    world.open_gate();
    assert_eq!(invocation.await.unwrap(), failed(&["1", "2"]));
    assert_eq!(world.outcomes(), [Unknown, NotStarted]);
    assert_eq!(world.runs(), ["1"]);
}

#[tokio::test]
async fn a_mark_waits_for_a_failover() {
    let world = world!();
    let other = Redis::start_with(&["--repl-diskless-sync-delay", "600"], &[])
        .await
        .unwrap();
    let invocation = world
        .begin(&world.function(), MINUTE, one("m", "wait"))
        .await;
    world
        .ask(&["REPLICAOF", "127.0.0.1", &other.port().to_string()])
        .await;
    world.open_gate();
    until(async || world.proxy.connections() > 3).await;
    world.ask(&["REPLICAOF", "NO", "ONE"]).await;
    assert_eq!(invocation.await.unwrap(), failed(&[]));
    assert_eq!(world.state("m").await, "done");
}

#[tokio::test]
async fn after_a_failover_only_what_the_replica_lacked_runs_again() {
    let world = world!("--repl-diskless-sync-delay", "0");
    let port = world.redis.port().to_string();
    let replica = Redis::start_with(&["--replicaof", "127.0.0.1", &port], &[])
        .await
        .unwrap();
    deliver(&world.function(), many("m", 1)).await.unwrap();
    until(async || matches!(replica.ask(&["GET", &key("m0")]).await, Ok(Some(it)) if it.starts_with("done"))).await;
    replica.ask(&["REPLICAOF", "NO", "ONE"]).await.unwrap();
    deliver(&world.function(), many("m", 2)).await.unwrap();
    let function = world.serve(world.inbox_at(&replica.url()));
    assert_eq!(deliver(&function, many("m", 2)).await, failed(&[]));
    assert_eq!(world.runs(), ["m0", "m1", "m1"]);
}

#[tokio::test]
async fn a_message_whose_claim_was_forgotten_is_still_marked() {
    let world = world!();
    let invocation = world
        .begin(&world.function(), MINUTE, one("m", "wait"))
        .await;
    world.ask(&["FLUSHALL"]).await;
    world.open_gate();
    assert_eq!(invocation.await.unwrap(), failed(&[]));
    assert_eq!(world.state("m").await, "done");
}

#[tokio::test]
async fn a_message_whose_key_was_evicted_runs_again() {
    let world = world!("--maxmemory-policy", "volatile-lru");
    deliver(&world.function(), one("m", "hello")).await.unwrap();
    world.ask(&["CONFIG", "SET", "maxmemory", "1"]).await;
    until(async || world.ask(&["DBSIZE"]).await == "0").await;
    world.ask(&["CONFIG", "SET", "maxmemory", "0"]).await;
    deliver(&world.function(), one("m", "hello")).await.unwrap();
    assert_eq!(world.runs(), ["m", "m"]);
}

#[tokio::test]
async fn a_full_server_that_evicts_nothing_marks_what_has_run_and_starts_no_more() {
    let world = world!("--maxmemory-policy", "noeviction");
    let function = world.function();
    let invocation = world.begin(&function, MINUTE, one("1", "wait")).await;
    world.ask(&["CONFIG", "SET", "maxmemory", "1"]).await;
    world.open_gate();
    assert_eq!(invocation.await.unwrap(), failed(&[]));
    let batch = event([mail("1", "wait"), mail("2", "hello")]);
    assert_eq!(deliver(&function, batch).await, failed(&["2"]));
    let reason = world.reports().pop().unwrap().reason.unwrap();
    assert!(reason.contains("give it more memory"), "{reason}");
    assert_eq!(world.runs(), ["1"]);
}

#[tokio::test]
async fn a_function_whose_clock_is_wrong_holds_its_claim_for_as_long_as_it_may_run() {
    struct Ahead;
    impl lambda_inbox::Clock for Ahead {
        fn now(&self) -> SystemTime {
            SystemTime::now() + MINUTE * 600
        }
    }
    let world = world!();
    let function = world.serve(world.inbox().clock(Ahead));
    let invocation = world.begin(&function, MINUTE * 610, one("m", "wait")).await;
    assert!((MINUTE * 9..MINUTE * 11).contains(&world.life("m").await));
    invocation.abort();
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_server_whose_clock_jumps_ends_claims_later_or_earlier() {
    if lambda_inbox_testkit::postgres::is_left_out("redis-server") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name).to_str().unwrap().to_owned();
    let (library, shift) = (path("clock.so"), path("shift"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/redis/clock.c");
    let mut compiler = std::process::Command::new("cc");
    assert!(
        compiler
            .args(["-shared", "-fPIC", "-o", &library, source])
            .status()
            .unwrap()
            .success()
    );
    let world = World::new(&[], &[("LD_PRELOAD", &library), ("SHIFT", &shift)]).await;
    let function = world.function();
    deliver(&function, one("done", "hello")).await.unwrap();
    let first = world.begin(&function, MINUTE * 10, one("m", "wait")).await;

    std::fs::write(&shift, "-3600").unwrap();
    until(async || world.life("m").await > MINUTE * 60).await;
    assert_eq!(deliver(&function, one("m", "wait")).await, failed(&["m"]));

    std::fs::write(&shift, "3600").unwrap();
    until(async || world.state("m").await.is_empty()).await;
    let second = world.begin(&function, MINUTE, one("m", "wait")).await;
    world.open_gate();
    assert_eq!(first.await.unwrap(), failed(&["m"]));
    world.open_gate();
    assert_eq!(second.await.unwrap(), failed(&[]));
    deliver(&function, one("done", "hello")).await.unwrap();
    assert_eq!(world.runs(), ["done", "m", "m"]);
}
