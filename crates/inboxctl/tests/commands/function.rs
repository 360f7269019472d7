//! `--function`, and answers of Lambda that no emulator gives.

use crate::support::{Ended, World, with_aws};
use serde_json::json;
use wiremock::matchers::any;
use wiremock::{Mock, MockServer, ResponseTemplate};

fn refusal(status: u16, code: &str) -> ResponseTemplate {
    let answer = ResponseTemplate::new(status).insert_header("x-amzn-errortype", code);
    answer.set_body_json(json!({ "message": "no" }))
}

/// Runs a command that changes something. After these answers it would succeed. Also returns how often it was sent.
async fn reopen(mut answers: Vec<ResponseTemplate>) -> (Ended, usize) {
    let lambda = MockServer::start().await;
    let done = json!({ "reopen": { "created": true } });
    answers.push(ResponseTemplate::new(200).set_body_json(done));
    for answer in answers {
        let once = Mock::given(any()).respond_with(answer).up_to_n_times(1);
        once.mount(&lambda).await;
    }
    let ended = with_aws(
        &lambda,
        None,
        "reopen 2026-03-31 --yes --json --function shop",
    );
    (ended, lambda.received_requests().await.unwrap().len())
}

#[tokio::test]
async fn it_waits_for_an_inactive_function_and_says_so_once() {
    let answers = vec![
        refusal(502, "ResourceNotReadyException"),
        refusal(409, "ResourceConflictException"),
        refusal(409, "CodeArtifactUserPendingException"),
    ];
    let (ended, calls) = reopen(answers).await;
    assert_eq!(ended.log.matches("shop is not ready").count(), 1);
    assert_eq!((ended.json(), calls), (json!({ "created": true }), 4));
}

#[tokio::test]
async fn it_retries_after_each_answer_that_says_the_function_has_not_run() {
    let answers = vec![
        refusal(429, "TooManyRequestsException"),
        refusal(502, "EC2ThrottledException"),
        refusal(502, "ENINotReadyException"),
        refusal(409, "SnapStartNotReadyException"),
        refusal(409, "SnapStartRegenerationFailureException"),
        refusal(409, "CodeArtifactUserDeletedException"),
    ];
    let (ended, calls) = reopen(answers).await;
    assert_eq!((ended.json(), calls), (json!({ "created": true }), 7));
}

#[tokio::test]
async fn it_gives_up_on_a_function_that_stays_throttled() {
    let (ended, calls) = reopen(vec![refusal(429, "TooManyRequestsException"); 7]).await;
    let said = ended.failed(3);
    assert!(said.contains("concurrency"), "{said}");
    assert_eq!(calls, 7);
}

#[tokio::test]
async fn a_command_that_may_have_run_is_not_sent_again() {
    let (ended, calls) = reopen(vec![refusal(500, "ServiceException")]).await;
    ended.failed(3);
    assert_eq!(calls, 1);
}

#[tokio::test]
async fn what_lambda_answers_instead_of_the_function_is_told() {
    let ended = |kind: &str, text: &str| {
        let answer = ResponseTemplate::new(200).insert_header("x-amz-function-error", "Unhandled");
        answer.set_body_json(json!({ "errorType": kind, "errorMessage": text }))
    };
    for (answer, expected) in [
        (ended("Sandbox.Timedout", "timed out"), "shop: timed out"),
        (ended("Runtime.ExitError", "exited"), "shop: exited"),
        (refusal(404, "ResourceNotFoundException"), "no function"),
    ] {
        let said = reopen(vec![answer]).await.0.failed(3);
        assert!(said.contains(expected), "{said}");
    }
}

#[tokio::test]
async fn forget_fails_with_and_without_json_if_the_key_was_found_but_not_deleted() {
    let (mut world, lambda) = (World::migrated().await, MockServer::start().await);
    world.key("shop", "order", "7").await;
    let found = world
        .line("forget 7 --consumer shop --dry-run --json")
        .json();
    let answer = ResponseTemplate::new(200).set_body_json(json!({ "forget": found }));
    Mock::given(any()).respond_with(answer).mount(&lambda).await;
    for format in ["", " --json"] {
        let line = format!("forget 7 --consumer shop --yes --function shop{format}");
        let said = with_aws(&lambda, None, &line).failed(3);
        assert!(said.contains("Nothing was deleted"), "{said}");
    }
}
