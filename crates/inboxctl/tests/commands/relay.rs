//! The relay and an SQS that fails single entries, which no emulator does.

use crate::support::World;
use serde_json::{Value, json};
use wiremock::matchers::any;
use wiremock::{Mock, MockServer, Request, ResponseTemplate};

/// Fails each entry whose body says so.
fn answer(request: &Request) -> ResponseTemplate {
    let (mut sent, mut failed) = (Vec::new(), Vec::new());
    for entry in entries(request) {
        match entry["MessageBody"] == "fails" {
            true => failed
                .push(json!({ "Id": entry["Id"], "SenderFault": false, "Code": "InternalError" })),
            false => {
                sent.push(json!({ "Id": entry["Id"], "MessageId": "m", "MD5OfMessageBody": "" }))
            }
        }
    }
    ResponseTemplate::new(200).set_body_json(json!({ "Successful": sent, "Failed": failed }))
}

fn entries(request: &Request) -> Vec<Value> {
    request.body_json::<Value>().unwrap()["Entries"]
        .as_array()
        .unwrap()
        .clone()
}

/// Runs the relay once on rows of queue, body, group, position and attributes. Returns its answer, and what SQS has got.
async fn relay(rows: &str) -> (Value, Vec<Value>) {
    let (answer, requests) = relay_after(rows, "").await;
    (answer, requests.iter().flat_map(entries).collect())
}

async fn relay_after(rows: &str, repair: &str) -> (Value, Vec<Request>) {
    let sqs = MockServer::start().await;
    Mock::given(any()).respond_with(answer).mount(&sqs).await;
    let mut world = World::migrated().await;
    world.sql(&format!(
        "INSERT INTO lambda_inbox.outbox (id, delay_seconds, destination, body, group_id, position, attributes) \
         SELECT gen_random_uuid(), 0, 'arn:aws:sqs:eu-west-1:111122223333:' || q, b, g, p::int8, a::jsonb \
         FROM ({rows}) AS r (q, b, g, p, a); {repair}"
    )).await;
    let variables = [
        ("AWS_ENDPOINT_URL", &*sqs.uri()),
        ("AWS_REGION", "eu-west-1"),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let ended = world.run_with(&["relay", "--json"], &variables);
    let code = if rows.contains("'fails'") { 3 } else { 0 };
    let answer = serde_json::from_str(&ended.failed_text(code)).unwrap();
    (answer, sqs.received_requests().await.unwrap())
}

#[tokio::test]
async fn the_guides_repair_sends_a_group_to_the_right_queue_in_order() {
    let block = crate::marked::marked("outbox-redirect");
    let repair = block.lines().find(|it| it.contains("SET destination"));
    let repair = (repair.unwrap())
        .replace("WRONG_ARN", "arn:aws:sqs:eu-west-1:111122223333:wrong.fifo")
        .replace("RIGHT_ARN", "arn:aws:sqs:eu-west-1:111122223333:right.fifo");
    let rows =
        "VALUES ('right.fifo', 'second', 'g', 2, '{}'), ('wrong.fifo', 'first', 'g', 1, '{}')";
    let (_, requests) = relay_after(rows, &repair).await;
    for request in &requests {
        assert!(String::from_utf8_lossy(&request.body).contains("/right.fifo"));
    }
    let bodies = requests.iter().flat_map(entries);
    let bodies: Vec<_> = bodies.map(|mut it| it["MessageBody"].take()).collect();
    assert_eq!(bodies, ["first", "second"]);
}

#[tokio::test]
async fn one_failed_entry_holds_up_no_other() {
    let rows = "SELECT 'parcels', CASE n % 70 WHEN 0 THEN 'fails' ELSE 'x' END, NULL, NULL, '{}' FROM generate_series(1, 350) AS n";
    let (answer, _) = relay(rows).await;
    assert_eq!([&answer["sent"], &answer["failed"]], [345, 5]);
}

#[tokio::test]
async fn a_queue_that_takes_nothing_is_left_alone_and_all_groups_of_another_are_sent_in_order() {
    let rows = "SELECT 'down.fifo', 'fails', 'g' || n, n, '{}' FROM generate_series(1, 900) AS n \
         UNION ALL SELECT 'up.fifo', n::text, 'g' || greatest(n, 135), n, '{}' FROM generate_series(101, 400) AS n";
    let (answer, entries) = relay(rows).await;
    assert_eq!([&answer["sent"], &answer["failed"]], [300, 100]);
    let long = entries.iter().filter(|it| it["MessageGroupId"] == "g135");
    let long = long.filter_map(|it| it["MessageBody"].as_str()?.parse::<u32>().ok());
    assert!(long.eq(101..=135));
}

#[tokio::test]
async fn a_row_of_a_second_run_goes_out_under_the_identity_of_the_first() {
    let (_, entries) = relay(r#"SELECT 'parcels', 'x', NULL, NULL, '{"inbox-id": "first"}'"#).await;
    assert_eq!(
        entries[0]["MessageAttributes"]["inbox-id"]["StringValue"],
        "first"
    );
}

#[tokio::test]
async fn a_queue_does_not_wait_for_the_many_groups_of_another() {
    let rows = "SELECT 'a.fifo', 'x', 'g' || n, n, '{}' FROM generate_series(1, 450) AS n \
         UNION ALL SELECT 'z.fifo', 'other', 'g', 1, '{}'";
    let (answer, entries) = relay(rows).await;
    assert_eq!(answer["sent"], 451);
    assert_eq!(entries[100]["MessageBody"], "other");
}
