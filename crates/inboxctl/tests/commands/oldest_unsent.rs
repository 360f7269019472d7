//! A failed send postpones a message, so the oldest message can be the last one that is due.

use crate::support::World;

#[tokio::test]
async fn status_and_the_doctor_find_the_oldest_message_behind_a_large_backlog() {
    let mut world = World::migrated().await;
    let insert = "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, published_at, due_at, error) \
         SELECT gen_random_uuid(), 'receipts', '', '{}', 0";
    world
        .sql(&format!(
            "{insert}, '2021-06-07 08:00Z', now() + interval '1 hour', 'Throttling'; \
             {insert}, now(), now(), NULL FROM generate_series(1, 10500)"
        ))
        .await;
    let findings = world.run(&["doctor", "--json"]).findings();
    let status = world.run(&["status"]).good();
    assert!(
        findings.iter().any(|code| code == "outbox-not-sent"),
        "{findings:?}"
    );
    assert!(status.contains("2021-06-07"), "{status}");
}
