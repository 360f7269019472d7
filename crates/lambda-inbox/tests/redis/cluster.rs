//! A real cluster of two nodes.

use crate::support::*;
use lambda_inbox::Outcome::Duplicate;
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::redis::Redis;
use std::process::Command;
use std::time::Duration;

/// Starts another node, which takes half of the slots. Returns it with the id of its process.
async fn add_a_node(world: &World, other_bus: &str) -> (Redis, String) {
    let arguments = ["--cluster-enabled", "yes", "--cluster-port", other_bus];
    let other = Redis::start_with(&arguments, &[]).await.unwrap();
    world.ask(&["CLUSTER", "ADDSLOTSRANGE", "0", "8191"]).await;
    other
        .ask(&["CLUSTER", "ADDSLOTSRANGE", "8192", "16383"])
        .await
        .unwrap();
    world
        .ask(&[
            "CLUSTER",
            "MEET",
            "127.0.0.1",
            &other.port().to_string(),
            other_bus,
        ])
        .await;
    for node in [&world.redis, &other] {
        let info = async || node.ask(&["CLUSTER", "INFO"]).await.unwrap().unwrap();
        until(async || info().await.contains("cluster_state:ok")).await;
    }
    let info = other.ask(&["INFO", "server"]).await.unwrap().unwrap();
    let process = info.lines().find_map(|it| it.strip_prefix("process_id:"));
    (other, process.unwrap().to_owned())
}

fn send_signal(signal: &str, process: &str) {
    let kill = Command::new("sh")
        .args(["-c", r#"kill -s "$0" "$1""#, signal, process])
        .status();
    assert!(kill.unwrap().success());
}

#[tokio::test]
async fn a_cluster_is_recognised_and_each_node_has_its_own_keys() {
    let (bus, other_bus) = (free_port(), free_port());
    let world = world!("--cluster-enabled", "yes", "--cluster-port", &bus);
    let (other, process) = add_a_node(&world, &other_bus).await;
    let function = world.serve(world.inbox_at(&world.redis.url()));
    assert_eq!(deliver(&function, many("m", 50)).await, failed(&[]));
    world.reports();
    let function = world.serve(world.inbox_at(&other.url()));
    assert_eq!(deliver(&function, many("m", 50)).await, failed(&[]));
    assert_eq!(world.outcomes(), [Duplicate; 50]);
    assert!((1..50).contains(&world.ask(&["DBSIZE"]).await.parse().unwrap()));

    // The second copy's claim must not overtake the first one's mark.
    let copies = event(vec![mail("copy", "hello"); 5]);
    assert_eq!(deliver(&function, copies).await, failed(&[]));
    assert_eq!(world.runs().len(), 51);

    // A node that is silent, and then gone, holds up only its own keys.
    let function = world.serve(world.inbox_at(&world.redis.url()).concurrency(50));
    world
        .ask(&["CONFIG", "SET", "cluster-require-full-coverage", "no"])
        .await;
    for signal in ["STOP", "KILL"] {
        send_signal(signal, &process);
        world.ask(&["FLUSHALL"]).await;
        let back = deliver(&function, many(signal, 20)).await.unwrap();
        for id in &back {
            let moved = world.redis.ask(&["GET", &key(id)]).await;
            assert!(moved.is_err(), "{signal}: {id} is on the healthy node");
        }
        let back = back.len();
        assert!((1..20).contains(&back), "{signal}: {back}");
        assert_eq!(world.ask(&["DBSIZE"]).await, (20 - back).to_string());
    }
}

#[tokio::test]
async fn a_node_that_falls_silent_holds_up_only_the_messages_whose_keys_it_has() {
    let (bus, other_bus) = (free_port(), free_port());
    let world = world!("--cluster-enabled", "yes", "--cluster-port", &bus);
    let (other, process) = add_a_node(&world, &other_bus).await;
    let (mut healthy, mut silent) = (Vec::new(), Vec::new());
    for id in (0..100).map(|it| it.to_string()) {
        match world.redis.ask(&["GET", &key(&id)]).await {
            Ok(_) => healthy.push(id),
            Err(_) => silent.push(id),
        }
    }
    let time = Duration::from_secs(4);

    // These wait for one place. Their function cannot connect again, because its URL names the silent node.
    let in_turn = [
        &healthy[0],
        &silent[0],
        &healthy[1],
        &silent[1],
        &healthy[2],
    ];
    let function = world.serve(world.inbox_at(&other.url()).concurrency(1));
    let batch = event(in_turn.map(|id| mail(id, if *id == healthy[0] { "wait" } else { "hello" })));
    let in_turn = world.begin(&function, time, batch).await;

    // These run at once. Some end when the marks of the silent node have failed already.
    let ids = healthy[3..23].iter().chain(&silent[2..22]);
    let batch = event(
        ids.zip(["wait", "2000 ms"].iter().cycle())
            .map(|(id, body)| mail(id, body)),
    );
    let function = world.serve(world.inbox_at(&world.redis.url()));
    let at_once = world.begin(&function, time, batch).await;
    until(async || world.runs().len() == 41).await;

    send_signal("STOP", &process);
    (0..21).for_each(|_| world.open_gate());
    assert_eq!(in_turn.await.unwrap().unwrap(), silent[..2]);
    assert_eq!(at_once.await.unwrap().unwrap(), silent[2..22]);
    for id in &healthy[..23] {
        assert_eq!(world.state(id).await, "done");
    }
}
