//! The variable that declares `ReportBatchItemFailures` must agree with the mapping.

use super::{assert_has, check};

const HEALTHY: &str = include_str!("sam.yaml");
const FLAG: &str = "FunctionResponseTypes: [ReportBatchItemFailures]";
const DECLARED: &str = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: \"on\"";

fn declaring(value: &str) -> String {
    HEALTHY.replace(DECLARED, &DECLARED.replace("\"on\"", value))
}

#[test]
fn a_variable_without_the_flag_loses_messages() {
    let said = check(&HEALTHY.replace(FLAG, ""));
    assert_eq!(said.found(), ["error partial-responses-off"]);
    assert_has(&said.first("why"), &["they are lost"]);
}

#[test]
fn a_flag_without_the_variable_processes_nothing() {
    for template in [HEALTHY.replace(DECLARED, ""), declaring("false")] {
        let said = check(&template);
        assert_eq!(said.found(), ["error partial-responses-undeclared"]);
        assert_has(&said.first("fix"), &[DECLARED]);
    }
    assert!(check(&declaring("true")).found().is_empty());
}

#[test]
fn without_either_the_flag_must_be_set_first() {
    let said = check(&HEALTHY.replace(FLAG, "").replace(DECLARED, ""));
    assert_eq!(said.found(), ["error partial-responses-off"]);
    assert_has(
        &said.first("why"),
        &["exits whenever it receives a message"],
    );
    assert_has(
        &said.first("fix"),
        &[FLAG, "Then set LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES"],
    );
}

#[test]
fn an_unknown_value_is_not_taken_for_off() {
    let template = declaring("!ImportValue declared");
    let said = check(&template);
    assert!(said.found().is_empty());
    assert_has(&said.text, &["LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES of"]);
    assert_eq!(
        check(&template.replace(FLAG, "")).found(),
        ["error partial-responses-off"]
    );
}
