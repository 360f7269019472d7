//! What happened, and how things are.

use crate::support::World;

#[tokio::test]
async fn explain_tells_what_happened_to_a_message_in_its_order() {
    let mut world = World::migrated().await;
    world.failure("payments", "order-7").await;
    world.key("payments", "order", "order-7").await;
    world.key("payments", "order", "order-71").await;
    // Its key, and the MessageId of the delivery that won.
    for id in ["order-7", "sqs-of-order-7"] {
        let story = world.run(&["explain", id]).good();
        let lines: Vec<&str> = story.lines().collect();
        assert!(
            lines[0].contains("payments failed at receive 3: no stock"),
            "{story}"
        );
        assert!(lines[1].contains("payments processed it"), "{story}");
        assert!(
            story.contains("was processed by") && !story.contains("order-71"),
            "{story}"
        );
    }
    let json = world.run(&["explain", "order-7", "--json"]).json();
    assert_eq!(json["keys"][0]["message_id"], "order-7");
}

#[tokio::test]
async fn explain_tells_who_has_booked_a_message_and_who_has_not() {
    let mut world = World::migrated().await;
    world.key("payments", "order", "order-7").await;
    world.failure("payments", "order-7").await;
    world.failure("shipping", "order-7").await;
    let story = world.run(&["explain", "order-7"]).good();
    for part in [
        "was processed by payments (source order)",
        "not been processed by shipping (source order) so far",
    ] {
        assert!(story.contains(part), "{story}");
    }
    assert!(!story.contains("not been processed by payments"), "{story}");
}

#[tokio::test]
async fn explain_shows_repeated_failures_as_one_line() {
    let mut world = World::migrated().await;
    world
        .sql(
            "SELECT lambda_inbox.log_failed_attempt('payments', 'sqs', 'm-1', 'm-1', 'failed', NULL, \
               format('HTTP %s for request req_%s', CASE n % 2 WHEN 0 THEN 503 ELSE 401 END, n)::bytea, n, NULL) \
             FROM generate_series(1, 1000) AS n",
        )
        .await;
    world
        .sql("UPDATE lambda_inbox.inbox_failure SET failed_at = now() - (1000 - receive_count) * interval '6 minutes'")
        .await;
    let story = world.run(&["explain", "m-1"]).good();
    let lines = Vec::from_iter(story.lines().filter(|line| line.contains("HTTP")));
    let [unauthorized, unavailable] = lines[..] else {
        panic!("{story}");
    };
    for (line, count, last) in [
        (unauthorized, "failed 11 times", "receive 21: HTTP 401"),
        (
            unavailable,
            "failed at least 109 times",
            "receive 1000: HTTP 503",
        ),
    ] {
        assert!(line.contains(count) && line.contains(last), "{story}");
    }
}

/// The booking is another message's.
#[tokio::test]
async fn explain_names_a_message_that_has_the_key_of_another() {
    let mut world = World::migrated().await;
    world.key("payments", "order", "order-7").await;
    world.failure("payments", "order-7").await;
    world
        .sql("UPDATE lambda_inbox.inbox_failure SET outcome = 'mismatch', transport_message_id = 'second'")
        .await;
    let story = world.run(&["explain", "second"]).good();
    let expected = "the message second has the same key and a different body. It was not processed by payments";
    assert!(story.contains(expected), "{story}");
}

#[tokio::test]
async fn a_key_cannot_change_what_else_is_on_the_terminal() {
    let mut world = World::migrated().await;
    world.failure("payments", "\u{1b}[2K\u{1b}[1A").await;
    let list = world.run(&["failures"]).good();
    assert!(list.contains(r"\u{1b}[2K\u{1b}[1A"), "{list:?}");
    assert!(!list.contains('\u{1b}'), "{list:?}");
}

#[tokio::test]
async fn explain_says_what_is_not_known_and_how_to_learn_more() {
    let mut world = World::migrated().await;
    let story = world.run(&["explain", "order-8"]).good();
    for part in [
        "has no key order-8",
        "LAMBDA_INBOX_FAILURE_LOG=on",
        "--queue",
    ] {
        assert!(story.contains(part), "{story}");
    }
    world.failure("payments", "order-8").await;
    let story = world.run(&["explain", "order-8"]).good();
    assert!(story.contains("not been processed by payments"), "{story}");
    let others = world
        .run(&["explain", "order-8", "--consumer", "stock"])
        .good();
    assert!(others.contains("has no key"), "{others}");
}

#[tokio::test]
async fn explain_tells_where_a_published_message_is() {
    let mut world = World::migrated().await;
    let id = "0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e";
    world
        .sql(&format!(
            "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds) \
             VALUES ('{id}', 'arn:aws:sqs:eu-central-1:111122223333:stock', 'secret', '{{}}', 0)"
        ))
        .await;
    let story = world.run(&["explain", id]).good();
    assert!(
        story.contains("published to arn:aws:sqs:eu-central-1:111122223333:stock"),
        "{story}"
    );
    assert!(
        story.contains("it will be sent at") && !story.contains("secret"),
        "{story}"
    );
}

#[tokio::test]
async fn failures_are_listed_with_their_reason_and_their_tries() {
    let mut world = World::migrated().await;
    let none = world.run(&["failures"]).good();
    assert!(none.contains("LAMBDA_INBOX_FAILURE_LOG=on"), "{none}");
    for id in ["order-7", "order-8", "order-8"] {
        world.failure("payments", id).await;
    }
    let list = world.run(&["failures", "--since", "2h"]).good();
    assert!(
        list.contains("order-7") && list.contains("2 failed attempts: no stock"),
        "{list}"
    );
    let others = world.run(&["failures", "--consumer", "stock"]).good();
    assert_eq!(others, "No message of the consumer \"stock\" failed.\n");
    let recent = world.run(&["failures", "--since", "1m"]).good();
    assert_eq!(recent, "No message failed in the last 1m.\n");
    let parked = world.line("parked list --consumer stock").good();
    assert_eq!(parked, "No record of the consumer \"stock\" is parked.\n");
    let wrong = world.run(&["failures", "--since", "soon"]).failed(3);
    assert!(wrong.contains("14d or 36h"), "{wrong}");
}

#[tokio::test]
async fn status_has_a_line_for_each_consumer() {
    let mut world = World::migrated().await;
    let none = world.run(&["status"]).good();
    assert!(
        none.contains("No consumer has processed anything yet"),
        "{none}"
    );
    for (consumer, id) in [("payments", "a"), ("payments", "b"), ("stock", "a")] {
        world.key(consumer, "sqs", id).await;
    }
    world.failure("stock", "c").await;
    let status = world.run(&["status"]).good();
    let line = status
        .lines()
        .find(|line| line.starts_with("payments"))
        .unwrap();
    let columns: Vec<&str> = line.split_whitespace().take(4).collect();
    assert_eq!(columns, ["payments", "2", "2", "2"], "{status}");
    assert!(status.contains("1  stock  failed"), "{status}");
    let json = world.run(&["status", "--json"]).json();
    assert_eq!(json["consumers"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn a_uuid_is_found_however_it_is_typed_and_another_id_only_as_it_is() {
    const TYPED: &str = " 7C1DE2AA-40BF-4E6D-9A3C-5F0B8D2E71C4\n";
    let stored = TYPED.trim().to_lowercase();
    let mut world = World::migrated().await;
    world.key("payments", "order", &stored).await;
    world.key("payments", "order", "o-1").await;
    world.failure("payments", &stored).await;
    world
        .sql(&format!(
            "INSERT INTO lambda_inbox.inbox_by_time (consumer, source, message_id, sent_at, fingerprint) \
             VALUES ('clicks', 'sqs', '{stored}', now(), ''); \
             INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, status) \
             VALUES ('{stored}', 'queue', '', '{{}}', 0, 'parked')"
        ))
        .await;
    let found = world.run(&["explain", TYPED, "--json"]).json();
    assert_eq!(found["keys"][0]["message_id"], stored);
    assert_eq!(found["failures"][0]["message_id"], stored);
    assert_eq!(found["outbox"]["id"], stored);
    for consumer in ["payments", "clicks"] {
        let forget = ["forget", TYPED, "--consumer", consumer, "--yes", "--json"];
        assert_eq!(world.run(&forget).json()["deleted"], 1, "{consumer}");
    }
    for (flag, count) in [("--retry", "retried"), ("--skip", "skipped")] {
        assert_eq!(
            world
                .run(&["outbox", flag, TYPED, "--yes", "--json"])
                .json()[count],
            1
        );
    }
    world
        .run(&["forget", "O-1", "--consumer", "payments", "--yes"])
        .failed(3);
}

#[tokio::test]
async fn status_and_explain_answer_on_migrated_tables_of_version_2() {
    for dump in [
        include_str!("../../../lambda-inbox/tests/formats/2.sql"),
        include_str!("../../../lambda-inbox/tests/formats/2-without-partitions.sql"),
    ] {
        let mut world = World::empty().await;
        world.sql(dump).await;
        world.key("billing", "order", "order-7").await;
        world.line("migrate --yes").good();
        let status = world.run(&["status"]).good();
        assert!(status.contains("billing"), "{status}");
        let story = world.run(&["explain", "order-7"]).good();
        assert!(story.contains("billing processed it"), "{story}");
    }
}

#[tokio::test]
async fn a_cut_list_of_the_outbox_says_so_and_has_the_parked_message() {
    let mut world = World::migrated().await;
    let rows = "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, error, status, published_at) \
         SELECT gen_random_uuid(), 'parcels', '', '{}', 0, 'refused', CASE n WHEN 1 THEN 'parked' ELSE 'waiting' END, \
           now() - n * interval '1 minute' FROM generate_series(1, 130) AS n";
    world.sql(rows).await;
    let list = world.run(&["outbox"]).good();
    let lines: Vec<&str> = list.lines().collect();
    assert!(lines[99].contains("parked to parcels"), "{list}");
    assert!(lines[100].contains("there may be more"), "{list}");
}

#[tokio::test]
async fn status_marks_a_failure_count_that_has_reached_its_limit() {
    let mut world = World::migrated().await;
    world
        .sql(
            "INSERT INTO lambda_inbox.inbox_failure (consumer, outcome, error, receive_count) \
         SELECT 'shop', 'failed', 'no stock', 1 FROM generate_series(1, 10000)",
        )
        .await;
    assert!(world.run(&["status"]).good().contains(" 10000  shop"));
    world.failure("shop", "o-1").await;
    assert!(world.run(&["status"]).good().contains(" 10000+  shop"));
}

#[tokio::test]
async fn a_query_that_times_out_does_not_advise_migrating() {
    let mut world = World::migrated().await;
    let name = world.database.name().to_owned();
    world
        .sql(&format!(
            "ALTER DATABASE \"{name}\" SET lock_timeout = '200ms'"
        ))
        .await;
    world.sql("BEGIN; LOCK lambda_inbox.inbox").await;
    let error = world.run(&["status"]).failed(3);
    assert!(
        error.contains("timed out") && !error.contains("migrate"),
        "{error}"
    );
}
