//! The outbox and the errors of the real SQS and SNS. Statuses and codes are those that LocalStack's tests have recorded on AWS.

use crate::support::{World, with_aws};
use serde_json::json;
use wiremock::matchers::body_string_contains;
use wiremock::{Mock, MockServer, ResponseTemplate};

/// Service, status, code, and whether the message is to blame. With status 200, its entry has failed.
const ERRORS: [(&str, u16, &str, bool); 11] = [
    ("sqs", 400, "InvalidParameterValue", true),
    ("sqs", 400, "MissingParameter", true),
    ("sqs", 400, "InvalidMessageContents", true),
    (
        "sqs",
        400,
        "AWS.SimpleQueueService.BatchRequestTooLong",
        true,
    ),
    ("sqs", 400, "AWS.SimpleQueueService.NonExistentQueue", false),
    ("sqs", 200, "InvalidParameterValue", true),
    ("sqs", 200, "InvalidMessageContents", true),
    ("sns", 400, "InvalidParameter", true),
    ("sns", 400, "ParameterValueInvalid", true),
    ("sns", 400, "BatchRequestTooLong", true),
    ("sns", 404, "NotFound", false),
];

fn error(service: &str, status: u16, code: &str) -> ResponseTemplate {
    let answer = ResponseTemplate::new(status);
    let entry = json!({ "Id": "0", "SenderFault": true, "Code": code, "Message": "no" });
    let xml = format!("<Error><Code>{code}</Code><Message>no</Message></Error>");
    match (service, status) {
        ("sns", _) => answer.set_body_string(format!("<ErrorResponse>{xml}</ErrorResponse>")),
        (_, 200) => answer.set_body_json(json!({ "Failed": [entry] })),
        _ => answer
            .insert_header("x-amzn-query-error", format!("{code};Sender"))
            .set_body_json(json!({ "message": "no" })),
    }
}

#[tokio::test]
async fn only_an_error_about_the_message_counts_towards_parking_it() {
    let (aws, mut world) = (MockServer::start().await, World::migrated().await);
    for (number, (service, status, code, _)) in ERRORS.into_iter().enumerate() {
        let name = format!("parcels{number:02}");
        let mock = Mock::given(body_string_contains(&name));
        mock.respond_with(error(service, status, code))
            .mount(&aws)
            .await;
        let row = format!(
            "INSERT INTO lambda_inbox.outbox (id, delay_seconds, destination, body, attributes) \
             VALUES (gen_random_uuid(), 0, 'arn:aws:{service}:eu-west-1:111122223333:{name}', '{name}', '{{}}')"
        );
        world.sql(&row).await;
    }
    let output = with_aws(&aws, Some(&world), "relay --json").failed_text(3);
    assert!(output.contains(r#""sent": 0"#), "{output}");
    let mut connection = world.database.connect().await.unwrap();
    let rows = sqlx::query_as("SELECT error, refusals > 0 FROM lambda_inbox.outbox ORDER BY body");
    let rows: Vec<(String, bool)> = rows.fetch_all(&mut connection).await.unwrap();
    let expected = ERRORS.map(|(.., code, is_to_blame)| (format!("{code}: no"), is_to_blame));
    assert_eq!(rows, expected);
}
