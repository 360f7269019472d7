//! Which of SQS's refusals count against a message of the outbox, and when it is parked.

use crate::support::{World, with_aws};
use serde_json::{Value, json};
use wiremock::matchers::any;
use wiremock::{Mock, MockServer, Request, ResponseTemplate};

/// A body says what is blamed, and with which code: the whole request, the entry's sender, or the server.
fn answer(request: &Request) -> ResponseTemplate {
    let (mut sent, mut failed) = (Vec::new(), Vec::new());
    let request: Value = request.body_json().unwrap();
    for entry in request["Entries"].as_array().unwrap() {
        let id = &entry["Id"];
        match entry["MessageBody"].as_str().unwrap().split_once(' ') {
            Some(("request", code)) => {
                return ResponseTemplate::new(400).set_body_json(json!({ "__type": code }));
            }
            Some((who, code)) => {
                failed.push(json!({ "Id": id, "SenderFault": who == "sender", "Code": code }))
            }
            None => sent.push(json!({ "Id": id })),
        }
    }
    ResponseTemplate::new(200).set_body_json(json!({ "Successful": sent, "Failed": failed }))
}

/// Each row has a body, its refusals so far, and its status and refusals after one relay. Returns how many requests SQS got.
async fn assert_relayed(queue: &str, rows: &[(&str, i32, &str)]) -> usize {
    let sqs = MockServer::start().await;
    Mock::given(any()).respond_with(answer).mount(&sqs).await;
    let mut world = World::migrated().await;
    for (place, (body, refusals, _)) in rows.iter().enumerate() {
        let order = match queue.ends_with(".fifo") {
            true => format!("'g', {place} + 1"),
            false => "NULL, NULL".to_owned(),
        };
        world.sql(&format!(
            "INSERT INTO lambda_inbox.outbox (id, delay_seconds, attributes, destination, body, refusals, group_id, position) \
             VALUES ('{place:032}', 0, '{{}}', 'arn:aws:sqs:eu-west-1:111122223333:{queue}', '{body}', {refusals}, {order})"
        )).await;
    }
    let log = with_aws(&sqs, Some(&world), "relay").log;
    let mut connection = world.database.connect().await.unwrap();
    let query =
        sqlx::query_scalar("SELECT status || ' ' || refusals FROM lambda_inbox.outbox ORDER BY id");
    let found: Vec<String> = query.fetch_all(&mut connection).await.unwrap();
    let expected: Vec<_> = rows.iter().map(|row| row.2).collect();
    assert_eq!(found, expected, "{log}");
    sqs.received_requests().await.unwrap().len()
}

#[tokio::test]
async fn a_message_is_parked_at_its_fifth_refusal_and_never_for_a_fault_of_the_queue() {
    let rows = [
        ("sender MissingParameter", 3, "waiting 4"),
        ("sender MissingParameter", 4, "parked 5"),
        ("server InvalidMessageContents", 0, "waiting 1"),
        ("server InternalError", 4, "waiting 4"),
        ("sender KmsDisabled", 4, "waiting 4"),
        ("good", 4, "sent 4"),
    ];
    assert_eq!(assert_relayed("parcels", &rows).await, 1);
}

#[tokio::test]
async fn a_request_that_is_refused_for_one_message_counts_against_that_one_alone() {
    let rows = [
        ("request InvalidParameterValue", 0, "waiting 1"),
        ("good", 0, "sent 0"),
    ];
    assert_eq!(assert_relayed("parcels", &rows).await, 3);
}

#[tokio::test]
async fn a_missing_right_counts_against_no_message() {
    assert_relayed("parcels", &[("request AccessDenied", 4, "waiting 4")]).await;
}

#[tokio::test]
async fn nothing_of_a_group_overtakes_a_message_that_was_not_taken() {
    let rows = [
        ("good", 0, "sent 0"),
        ("server InternalError", 0, "waiting 0"),
        ("good", 0, "waiting 0"),
    ];
    assert_eq!(assert_relayed("parcels.fifo", &rows).await, 2);
}
