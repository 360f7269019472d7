//! When the function may list failed messages. Runs the cases of `tests/conformance/responses`.

use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_tests::bank::{Bank, id, payment_to};
use lambda_inbox_tests::{NONE, failures};
use serde_json::Value;

use super::support::{assert_booked_once, payment};

const CASES: &str = include_str!("../../conformance/responses/declared.json");
const VARIABLE: &str = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES";

#[tokio::test]
async fn a_failed_message_fails_the_invocation_unless_lambda_reads_the_response() {
    for case in serde_json::from_str::<Vec<Value>>(CASES).unwrap() {
        let text = |field| case[field].as_str().unwrap();
        let mut bank = Bank::open().await;
        let function = bank
            .local("payments")
            .env(
                "AWS_LAMBDA_INITIALIZATION_TYPE",
                text("initialization_type"),
            )
            .env(VARIABLE, text("declared"));
        let mut function = function.start().await.unwrap();
        let failing = Record::new(payment_to(2, "nobody")).message_id(id(2));

        let invocation = function.invoke(&event([payment(1), failing])).await;
        if case["lists_failures"] == true {
            assert_eq!(failures(&invocation), [id(2)], "{case}");
        } else {
            let Invocation::FunctionError(error) = invocation else {
                panic!("{case}: {invocation:?}");
            };
            assert!(error.contains("enable ReportBatchItemFailures"), "{error}");
            assert!(error.contains(&format!("{VARIABLE}=on")), "{error}");
        }
        assert_booked_once(&mut bank, [1]).await;

        // Postponing the second message helps only if the response can acknowledge the first.
        let redelivery = event([1, 2].map(|number| payment(number).receive_count(3)));
        let listed = failures(&function.invoke(&redelivery).await);
        if case["lists_failures"] == true {
            assert_eq!(listed, [id(2)], "{case}");
        } else {
            assert_eq!(listed, NONE, "{case}");
            assert_booked_once(&mut bank, [1, 2]).await;
        }
    }
}
