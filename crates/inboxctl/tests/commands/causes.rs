//! `inboxctl causes`.

use crate::support::{World, with_aws};
use serde_json::json;
use wiremock::matchers::path_regex;
use wiremock::{Mock, MockServer, ResponseTemplate};

/// Logs a failure for each of `count` messages, whose number is `n` in the SQL expressions.
pub(crate) async fn fail(world: &mut World, count: u32, key: &str, group: &str, error: &str) {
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

/// Changes the rows of the failure log that `condition` selects.
pub(crate) async fn change(world: &mut World, assignments: &str, condition: &str) {
    let sql = format!("UPDATE lambda_inbox.inbox_failure SET {assignments} WHERE {condition}");
    world.sql(&sql).await;
}

/// Makes `aws` answer as an operate function of 0.3.0 does.
pub(crate) async fn mount_older_function(aws: &MockServer, has_cause: bool, is_truncated: bool) {
    let cause = json!({
        "kind": "failed", "reason": "no stock", "count": 1, "scopes": {}, "message_ids": ["m-1"],
        "first_at": "2027-01-04T10:00:00.000Z", "last_at": "2027-01-05T10:00:00.000Z",
    });
    let answer = json!({
        "lookup": { "keys": [], "is_only_reader": true, "failures": [] },
        "causes": {
            "causes": Vec::from_iter(has_cause.then_some(cause)), "processed": 0,
            "is_truncated": is_truncated, "is_failure_log_used": true,
        },
    });
    let answer = ResponseTemplate::new(200).set_body_json(answer);
    let invoke = Mock::given(path_regex("invocations$"));
    invoke.respond_with(answer).mount(aws).await;
}

#[tokio::test]
async fn a_message_has_its_first_failure_from_before_the_period_and_its_last_outcome() {
    let mut world = World::migrated().await;
    fail(&mut world, 1, "'bill'", "'kiosk'", "'timeout'").await;
    change(&mut world, "failed_at = '2020-03-01 08:00Z'", "true").await;
    fail(&mut world, 1, "'bill'", "'kiosk'", "'no stock'").await;
    change(&mut world, "outcome = 'poison'", "error = 'no stock'").await;
    fail(&mut world, 3, "'other-' || n", "NULL", "'no stock'").await;
    // The key of a mismatch belongs to another message.
    change(&mut world, "outcome = 'mismatch'", "message_id = 'other-1'").await;
    world.key("billing", "tenant-1", "other-1").await;

    let url = world.operator().await;
    let text = world.run_with(&["causes", "--since", "1h"], &[("DATABASE_URL", &url)]);
    let text = text.good();
    for expected in [
        "2 failed: no stock\n",
        "1 mismatch: no stock\n",
        "1 poison: no stock\n",
        "groups: kiosk (1)\n       from 2020-03-01 08:00:00Z to ",
    ] {
        assert!(text.contains(expected), "{expected}\n{text}");
    }
    assert!(!text.contains("timeout") && !text.contains("may be affected"));
    let other = world.line("causes --consumer mails").good();
    assert!(other.starts_with("No unprocessed message"), "{other}");
}

#[tokio::test]
async fn a_flood_is_counted_in_full_and_hides_no_rare_cause() {
    let mut world = World::migrated().await;
    fail(&mut world, 1, "'before'", "'kiosk'", "'disk full'").await;
    let error = "'no stock for ' || gen_random_uuid()";
    fail(&mut world, 10_500, "'bill-' || n", "'shop-' || n", error).await;
    fail(&mut world, 1, "'after'", "'stall'", "'card declined'").await;
    let text = world.line("causes").good();
    for expected in [
        "10500 failed: no stock for …",
        "groups: kiosk (1)",
        "groups: stall (1)",
        "card declined\n       consumers: billing (1)",
        "those of 10000 of the 10502 messages",
    ] {
        assert!(text.contains(expected), "{expected}\n{text}");
    }
}

#[tokio::test]
async fn the_answer_fits_into_a_response_of_lambda() {
    let mut world = World::migrated().await;
    fail(&mut world, 4_000, "'bill-' || n", "NULL", "'no stock'").await;
    change(
        &mut world,
        "source = message_id || repeat('€', 600)",
        "true",
    )
    .await;
    let answer = world.line("causes --json").json();
    assert!(answer.to_string().len() < 6_000_000);
    assert_eq!(answer["causes"][0]["count"], 4_000);
    assert_eq!(answer["is_truncated"], true);
}

#[tokio::test]
async fn the_answer_of_an_older_function_has_no_start_and_is_marked_as_partial() {
    let aws = MockServer::start().await;
    mount_older_function(&aws, true, false).await;
    let ended = with_aws(&aws, None, "causes --function operate");
    assert!(ended.log.contains("older than inboxctl"), "{}", ended.log);
    let text = ended.good();
    assert!(
        text.contains("last failure at 2027-01-05") && !text.contains("2027-01-04"),
        "{text}"
    );
    let answer = with_aws(&aws, None, "causes --function operate --json").json();
    assert_eq!(answer["is_truncated"], true);
}
