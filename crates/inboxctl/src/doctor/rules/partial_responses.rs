//! Checks that a mapping reads partial batch responses, and that its function is told so.

use super::fix;
use crate::doctor::finding::{Finding, Severity};
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::Mapping;
use lambda_inbox_connect::table::REPORT_BATCH_ITEM_FAILURES as VARIABLE;

const NOTHING_RUNS: &str = "The function exits whenever it receives a message, so all messages end up in \
                            the dead-letter queue.";

/// Reports a mapping without `ReportBatchItemFailures`. Lambda then treats every response as a
/// success, and the consequences depend on the function's code.
pub(super) fn off(mapping: &Mapping) -> Option<Finding> {
    let function = &mapping.function;
    let mut severity = Severity::Error;
    let mut fix = mapping
        .fix_target
        .snippet(&fix::REPORT_BATCH_ITEM_FAILURES, "");
    let is_cdk = matches!(mapping.fix_target, FixTarget::Cdk(..));
    let comment = if is_cdk { "//" } else { "#" };
    let why = if function.has_inbox()
        && function.environment.declares_partial_responses() == Some(false)
    {
        fix += &format!("\n{comment} Then set {VARIABLE} to \"on\" in the function's environment.");
        NOTHING_RUNS.to_owned()
    } else if function.has_inbox() || function.returns_batch_item_failures == Some(true) {
        "The function returns a list of the messages that failed, but Lambda ignores the list and deletes them, so they are lost.".to_owned()
    } else {
        if function.returns_batch_item_failures.is_some() {
            severity = Severity::Warning;
        }
        fix += &format!("\n{comment}");
        fix += r#" If the handler throws: catch each message's error, and return {"batchItemFailures": [{"itemIdentifier": messageId}]}"#;
        let if_it_throws = match mapping.batch_size {
            Some(1) => "With batches of one, a message is retried only if the function throws",
            _ => {
                "If one message makes the function throw, Lambda retries the whole batch, so the messages that succeeded run twice"
            }
        };
        format!(
            "{if_it_throws}. If it returns batchItemFailures, Lambda ignores the list and deletes the failed messages."
        )
    };
    (!mapping.reports_batch_item_failures?).then(|| Finding {
        severity,
        code: "partial-responses-off",
        subject: mapping.subject(),
        location: mapping.declaration.locate("FunctionResponseTypes"),
        seen: "FunctionResponseTypes lacks ReportBatchItemFailures.".to_owned(),
        why,
        fix,
    })
}

/// Reports an inbox that is not told that its mapping has `ReportBatchItemFailures`.
pub(super) fn undeclared(mapping: &Mapping) -> Option<Finding> {
    let function = &mapping.function;
    let is_undeclared =
        function.has_inbox() && !function.environment.declares_partial_responses()?;
    (is_undeclared && mapping.reports_batch_item_failures?).then(|| Finding {
        severity: Severity::Error,
        code: "partial-responses-undeclared",
        subject: mapping.subject(),
        location: function.declaration.locate("Environment"),
        seen: format!("The mapping has ReportBatchItemFailures, but {VARIABLE} is not on."),
        why: format!("{NOTHING_RUNS} Set the variable once every SQS mapping of the function has that setting."),
        fix: function.variable_snippet(VARIABLE.name, "on"),
    })
}
