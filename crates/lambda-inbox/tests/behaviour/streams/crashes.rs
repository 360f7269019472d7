//! A record that kills the process is parked without bisecting, and takes no other along. Each delivery here has a real process.

use super::parking::{BOOKING, booked, items, rows, run_again, sql, statuses, world};
use crate::support::{MINUTE, World, invoke};
use lambda_inbox::Inbox;
use lambda_inbox::key::KeyStrategy;
use lambda_inbox::sqlx::postgres::PgConnectOptions;
use lambda_inbox_testkit::source::{Item, Source, pack};
use serde_json::{Value, json};
use std::env::{current_exe, temp_dir, var};
use std::process::{Command, Stdio};
use std::time::Duration;

const JOB: &str = "KILLERS_JOB";

#[derive(Debug, PartialEq)]
enum Ended {
    Succeeded,
    Failed,
    Died,
}

struct Function<'a> {
    world: &'a World,
    /// Of [`BOOKING`].
    kind: usize,
    park_after_s: u64,
}

impl Function<'_> {
    /// Gives the events to a new process, whose handler aborts at these names. Returns how the last has ended.
    async fn process(&self, events: &[&Value], dies_at: &str) -> Ended {
        let job = json!([
            self.world.database.url(),
            self.kind,
            self.park_after_s,
            events
        ]);
        let mut process = Command::new(current_exe().unwrap());
        process
            .args([
                "--exact",
                "streams::crashes::a_record_that_kills_the_process_is_parked_and_its_group_goes_on",
            ])
            .env(JOB, job.to_string())
            .env("DIES_AT", dies_at)
            .current_dir(temp_dir())
            .stdout(Stdio::null());
        let status = tokio::task::spawn_blocking(move || process.status());
        let status = status.await.unwrap().unwrap();
        // Otherwise the next delivery may find a key busy.
        while !self
            .world
            .database
            .open_transactions()
            .await
            .unwrap()
            .is_empty()
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        match status.code() {
            Some(0) => Ended::Succeeded,
            Some(_) => Ended::Failed,
            None => Ended::Died,
        }
    }

    /// How many deliveries it takes until the batch succeeds. The first goes to a process that has had another batch of its shard.
    async fn deliveries(&self, source: Source, event: &Value, dies_at: &str) -> u32 {
        let before = source.event(&[Item::new(99, r#"{"name":"z1"}"#)]);
        assert_eq!(self.process(&[&before, event], dies_at).await, Ended::Died);
        for deliveries in 2..20 {
            if self.process(&[event], dies_at).await == Ended::Succeeded {
                return deliveries;
            }
        }
        panic!("the batch never ends: {:?}", rows(self.world).await);
    }
}

/// What the process does.
async fn run(job: &str) {
    let (url, kind, park_after_s, events): (String, usize, u64, Vec<Value>) =
        serde_json::from_str(job).unwrap();
    let inbox = Inbox::builder("payments", url.parse::<PgConnectOptions>().unwrap());
    let inbox = inbox.overtake(true);
    let service = BOOKING[kind](inbox.park_after(Duration::from_secs(park_after_s)));
    for event in events {
        invoke(&service, MINUTE, event).await.unwrap();
    }
}

#[tokio::test]
async fn a_record_that_kills_the_process_is_parked_and_its_group_goes_on() {
    if let Ok(job) = var(JOB) {
        return run(&job).await;
    }
    for (kind, booking) in BOOKING.iter().enumerate().take(3) {
        let world = &world().await;
        let function = Function {
            world,
            kind,
            park_after_s: 0,
        };
        let event = Source::Kafka.event(&items("a1 b1 a2 c1 a3 b2"));
        // A bulk handler is watched only after a second death.
        assert_eq!(
            function.deliveries(Source::Kafka, &event, "a2").await,
            if kind == 2 { 7 } else { 6 }
        );
        // The response was lost.
        assert_eq!(function.process(&[&event], "a2").await, Ended::Succeeded);
        assert_eq!(booked(world).await, "a1 a3 b1 b2 c1 z1");
        assert_eq!(statuses(world).await, [("parked".into(), 4)]);
        assert!(rows(world).await[0].reason.contains("kill the process"));

        assert_eq!(run_again(world, &booking(world.inbox())).await, Ok(vec![]));
        assert_eq!(booked(world).await, "a1 a3 a2 b1 b2 c1 z1");
        assert_eq!(statuses(world).await, []);
    }
}

#[tokio::test]
async fn it_is_found_if_each_new_process_gets_another_shard_first() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 0,
    };
    let mut other = Source::Kafka.event(&items("z1"));
    let mut partitions = other["records"].as_object_mut().unwrap().values_mut();
    partitions.next().unwrap()[0]["partition"] = json!(7);
    let event = Source::Kafka.event(&items("a1 a2"));
    for _ in 0..4 {
        assert_eq!(function.process(&[&other, &event], "a1").await, Ended::Died);
    }
    assert_eq!(
        function.process(&[&other, &event], "a1").await,
        Ended::Succeeded
    );
    assert_eq!(booked(world).await, "a2 z1");
}

#[tokio::test]
async fn it_is_found_behind_other_batches_if_the_source_names_no_shard() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 0,
    };
    let event = Source::ActiveMq.event(&items("a1 b1"));
    for (round, ended) in (10..).zip([Ended::Died, Ended::Died, Ended::Died, Ended::Succeeded]) {
        let other = Source::ActiveMq.event(&[Item::new(round, r#"{"name":"z"}"#)]);
        assert_eq!(function.process(&[&other, &event], "a1").await, ended);
    }
    assert_eq!(booked(world).await, "b1 z z z z");
}

#[tokio::test]
async fn after_one_death_a_bulk_handler_still_gets_its_batch_as_one_set() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 2,
        park_after_s: 0,
    };
    let event = Source::Kafka.event(&items("a1 b1 c1"));
    assert_eq!(function.process(&[&event], "b1").await, Ended::Died);
    assert_eq!(function.process(&[&event], "").await, Ended::Succeeded);
    assert_eq!(
        world
            .count("SELECT count(DISTINCT xmin::text) FROM booked")
            .await,
        1
    );
    assert_eq!(statuses(world).await, []);
}

#[tokio::test]
async fn a_due_record_that_kills_the_process_twice_is_parked_with_that_reason() {
    let world = &world().await;
    let wrong = BOOKING[0](world.inbox().key(KeyStrategy::json_pointer("/absent")));
    world
        .deliver(&wrong, MINUTE, Source::Kafka.event(&items("a1 b1 c1")))
        .await
        .unwrap();
    sql(world, "UPDATE lambda_inbox.inbox_parked SET status = 'due'").await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 300,
    };
    for ended in [Ended::Died, Ended::Died, Ended::Succeeded] {
        assert_eq!(
            function
                .process(&[&json!({"lambdaInbox": "parked"})], "b1")
                .await,
            ended
        );
        sql(
            world,
            "UPDATE lambda_inbox.inbox_parked SET running_until = running_until - interval '1 h'",
        )
        .await;
    }
    assert_eq!(booked(world).await, "a1 c1");
    assert_eq!(statuses(world).await, [("parked".into(), 2)]);
    assert!(rows(world).await[0].reason.contains("kill the process"));
}

#[tokio::test]
async fn a_batch_stays_watched_until_all_its_records_have_started() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 3600,
    };
    let event = Source::Kafka.event(&items("a1 a2"));
    assert_eq!(function.process(&[&event], "a1").await, Ended::Died);
    sql(world, "INSERT INTO broken VALUES ('a1')").await;
    assert_eq!(function.process(&[&event], "a2").await, Ended::Failed);
    sql(world, "DELETE FROM broken").await;
    assert_eq!(function.process(&[&event], "a2").await, Ended::Died);
    let blamed = "SELECT count(*) FROM lambda_inbox.inbox_parked WHERE reason LIKE '%kill%' AND failures = 1";
    assert_eq!(world.count(blamed).await, 1);
}

#[tokio::test]
async fn it_is_stored_before_activemq_gives_up_after_six_deliveries() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 300,
    };
    let event = Source::ActiveMq.event(&items("a1 b1 c1"));
    assert_eq!(function.deliveries(Source::ActiveMq, &event, "a1").await, 4);
    assert_eq!(booked(world).await, "b1 c1 z1");
    assert_eq!(statuses(world).await, [("stored".into(), 3)]);
}

#[tokio::test]
async fn a_batch_in_which_all_kill_is_stored_and_kills_a_later_batch_once_at_most() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 300,
    };
    let names = "a1 b1 c1 d1 e1 f1";
    let event = Source::ActiveMq.event(&items(names));
    assert_eq!(
        function.deliveries(Source::ActiveMq, &event, names).await,
        5
    );
    let later = Source::ActiveMq.event(&[Item::new(50, r#"{"name":"z2"}"#)]);
    for ended in [Ended::Died, Ended::Succeeded] {
        assert_eq!(function.process(&[&later], names).await, ended);
        sql(
            world,
            "UPDATE lambda_inbox.inbox_parked SET running_until = running_until - interval '1 h'",
        )
        .await;
    }
    assert_eq!(statuses(world).await, vec![("stored".into(), 0); 6]);
}

#[tokio::test]
async fn two_parts_of_a_packed_record_are_parked_without_the_others() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 2,
        park_after_s: 0,
    };
    let parts = items("a1 b1 a2 b2 c1");
    let parts = parts
        .iter()
        .map(|it| (it.key.as_deref().unwrap(), it.body.as_deref().unwrap()));
    let event = Source::Kinesis.event(&[Item::new(0, pack(parts))]);
    function.deliveries(Source::Kinesis, &event, "a1 b2").await;
    assert_eq!(booked(world).await, "a2 b1 c1 z1");
    assert_eq!(statuses(world).await, vec![("parked".into(), 4); 2]);
}

#[tokio::test]
async fn processes_that_die_here_and_there_park_nothing() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 0,
    };
    let event = Source::Kafka.event(&items("a1 a2 a3 a4 a5"));
    for name in ["a1", "a1", "a1", "a2", "a2", "a3", "a4"] {
        assert_eq!(function.process(&[&event], name).await, Ended::Died);
    }
    assert_eq!(function.process(&[&event], "").await, Ended::Succeeded);
    assert_eq!(booked(world).await, "a1 a2 a3 a4 a5");
    assert_eq!(statuses(world).await, []);
}

#[tokio::test]
async fn only_its_own_group_waits_until_the_patience_ends_and_a_failing_record_is_not_blamed() {
    let world = &world().await;
    let function = Function {
        world,
        kind: 0,
        park_after_s: 3600,
    };
    let event = Source::Kafka.event(&items("a1 a2 b1 c1"));
    sql(world, "INSERT INTO broken VALUES ('b1')").await;
    for _ in 0..5 {
        assert_eq!(function.process(&[&event], "a1").await, Ended::Died);
    }
    assert_eq!(booked(world).await, "c1");
    let earlier = "UPDATE lambda_inbox.inbox_parked SET first_failed_at = now() - interval '2 h' WHERE reason LIKE '%kill%'";
    sql(world, earlier).await;
    // If b1 runs after a1 is parked, it is stored, because the stream has waited once.
    assert_ne!(function.process(&[&event], "a1").await, Ended::Died);
    sql(
        world,
        "DELETE FROM broken; UPDATE lambda_inbox.inbox_parked SET strikes = 0",
    )
    .await;
    assert_eq!(function.process(&[&event], "a1").await, Ended::Succeeded);
    assert_eq!(booked(world).await, "a2 b1 c1");
    assert_eq!(statuses(world).await, [("parked".into(), 5)]);
}

#[tokio::test]
async fn notes_that_could_not_be_deleted_are_no_deaths() {
    let world = world().await;
    let keep = "CREATE RULE keep AS ON DELETE TO lambda_inbox.inbox_parked DO INSTEAD NOTHING; DROP TABLE booked";
    sql(&world, keep).await;
    let service = BOOKING[3](world.inbox());
    for _ in 0..4 {
        let event = Source::ActiveMq.event(&items("a1"));
        world.deliver(&service, MINUTE, event).await.unwrap_err();
    }
    assert_eq!(
        statuses(&world).await,
        [("failing".into(), 0), ("failing".into(), 4)]
    );
}
