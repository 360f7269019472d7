//! When the function may process a batch. Runs the cases of `tests/conformance/responses`.

use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::runtime::{Lines, Sink};
use lambda_inbox_tests::bank::{Bank, id, payment_to};
use lambda_inbox_tests::{eventually, failures};
use serde_json::Value;

use super::support::{assert_booked_once, payment};

const CASES: &str = include_str!("../../conformance/responses/declared.json");
const VARIABLE: &str = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES";

#[tokio::test]
async fn no_message_runs_unless_lambda_reads_the_response() {
    for case in serde_json::from_str::<Vec<Value>>(CASES).unwrap() {
        let text = |field| case[field].as_str().unwrap();
        let mut bank = Bank::open().await;
        let log = Lines::default();
        let function = bank
            .local("payments")
            .env(
                "AWS_LAMBDA_INITIALIZATION_TYPE",
                text("initialization_type"),
            )
            .env(VARIABLE, text("declared"))
            // The reason for an exit must not depend on the subscriber.
            .env("AWS_LAMBDA_LOG_LEVEL", "off")
            .stderr(Sink::Lines(log.clone()));
        let mut function = function.start().await.unwrap();
        let failing = Record::new(payment_to(2, "nobody")).message_id(id(2));
        let mut event = event([payment(1), failing]);
        for (field, value) in case["event"].as_object().into_iter().flatten() {
            event[field] = value.clone();
        }

        let invocation = function.invoke(&event).await;
        match (text("expected"), &invocation) {
            ("processes", _) => {
                assert_eq!(failures(&invocation), [id(2)], "{case}");
                assert_booked_once(&mut bank, [1]).await;
            }
            ("exits", Invocation::Crashed) => {
                let names_both = |line: &String| {
                    line.contains("enable ReportBatchItemFailures")
                        && line.contains(&format!("{VARIABLE}=on"))
                };
                let is_logged = async || log.all().iter().any(names_both);
                eventually("an error that names both settings", true, is_logged).await;
                assert_booked_once(&mut bank, []).await;
            }
            ("responds", Invocation::Response(_)) => {
                assert!(!bank.booked().await.contains_key(&id(1)), "{case}");
            }
            ("simulates_outage", Invocation::FunctionError(error)) => {
                assert!(error.contains("simulated this outage"), "{error}");
                assert_booked_once(&mut bank, []).await;
            }
            _ => panic!("{case}: {invocation:?}"),
        }
    }
}
