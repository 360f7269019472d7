//! `inboxctl causes`. tests/localstack/release.rs has the command that releases a group.

use crate::support::World;

/// Logs a failure for each of `count` messages, whose number is `n` in the SQL expressions.
async fn fail(world: &mut World, count: u32, key: &str, group: &str, error: &str) {
    let columns = "consumer, source, message_id, transport_message_id, outcome, error, receive_count, group_id";
    let values = format!(
        "'billing', 'tenant-' || n % 2, {key}, 'sqs-' || {key}, 'failed', {error}, 3, {group}"
    );
    let sql = format!(
        "INSERT INTO lambda_inbox.inbox_failure ({columns}) SELECT {values} FROM generate_series(1, {count}) AS n"
    );
    world.sql(&sql).await;
}

#[tokio::test]
async fn the_main_cause_comes_first_with_its_groups_and_without_processed_messages() {
    let mut world = World::migrated().await;
    assert!(
        world
            .line("causes")
            .good()
            .contains("LAMBDA_INBOX_FAILURE_LOG=on")
    );
    fail(&mut world, 1, "'rare'", "'kiosk'", "'the card has expired'").await;
    let plan = "'no plan named ' || translate(n::text, '0123456789', 'abcdefghij')";
    for _attempt in 0..2 {
        fail(&mut world, 12, "'plan-' || n", "'shop-' || n", plan).await;
    }
    world.key("billing", "tenant-0", "plan-12").await;

    let text = world.line("causes --consumer billing").good();
    let lines = Vec::from_iter(text.lines().map(str::trim));
    assert_eq!(lines[0], "11 failed: no plan named …", "{text}");
    assert_eq!(lines[1], "scopes: tenant-1 (6), tenant-0 (5)");
    assert_eq!(lines[2].matches("shop-").count(), 11, "{text}");
    assert!(
        !text.contains("shop-12") && text.contains("groups: kiosk (1)"),
        "{text}"
    );
    assert_eq!(
        lines.last(),
        Some(&"1 failed earlier, and have since been processed")
    );

    world
        .sql("UPDATE lambda_inbox.inbox_failure SET failed_at = now() - interval '3 days'")
        .await;
    assert!(
        world
            .line("causes")
            .good()
            .contains("failed in the last 2d")
    );
    assert!(world.line("causes --since 4d").good().contains("kiosk"));
}

#[tokio::test]
async fn a_log_that_was_not_read_to_its_end_is_reported() {
    let mut world = World::migrated().await;
    fail(
        &mut world,
        10_500,
        "'bill-' || n",
        "'shop-' || n",
        "'no stock'",
    )
    .await;
    let text = world.line("causes").good();
    assert!(text.contains("10000 failed: no stock"), "{text}");
    assert!(
        text.contains("and 9950 more") && text.contains("more messages may be affected"),
        "{text}"
    );
}
