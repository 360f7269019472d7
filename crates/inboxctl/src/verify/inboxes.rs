//! Checks that the function passes each event to only one inbox.
//!
//! A function with several inboxes must merge their `batchItemFailures`. A probe (test message)
//! cannot check that, because every inbox reports it as failed, so the response looks right even
//! without merging. But each inbox writes a log line when `verify` invokes it, so we can at least
//! count the inboxes in the log.

use super::consumer::Consumer;
use super::report::{Problem, Report};

/// The `--accept` code for a function that merges the responses of its inboxes.
pub(super) const CODE: &str = "several-inboxes";

/// Adds the `inboxes` check to the report. Using several inboxes can be correct, so it is never
/// reported as a failure.
pub(super) async fn check(report: &mut Report, consumer: &Consumer, is_accepted: bool) {
    let result = match consumer.logged_consumer_names().await {
        Ok((names, _)) if names.iter().any(|name| *name != names[0]) => {
            // Several inboxes make the report inconclusive, which changes the exit code, unless the
            // user has passed `--accept`.
            report.is_inconclusive |= !is_accepted;
            Err(Problem::NotChecked(format!(
                "The function passes each event to several inboxes ({}). Messages are lost unless it merges the batchItemFailures \
                 of all of them, which a probe cannot test. If it does, add --accept '{CODE}=REASON'.",
                names.join(", ")
            )))
        }
        Ok((names, _)) if names.len() > 1 => Err(Problem::not_checked(
            "The log has several responses with one consumer name. Either your code logs the response, or it calls several handlers.",
        )),
        Ok((names, true)) if !names.is_empty() => Ok("Only one inbox responded.".to_owned()),
        Ok(_) => Err(Problem::not_checked(
            "A second inbox could not be ruled out, because Lambda returned an incomplete log.",
        )),
        Err(Problem::Failed { seen: reason, .. } | Problem::NotChecked(reason)) => Err(
            Problem::NotChecked(format!("A second inbox could not be ruled out: {reason}")),
        ),
    };
    report.add("inboxes", result);
}
