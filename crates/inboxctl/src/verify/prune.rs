//! Checks that the prune function, which deletes old keys, can reach the database and finds this
//! consumer's keys there.

use super::consumer::SEE_LOG_HINT;
use super::report::{CheckResult, Problem};
use super::target::Target;
use crate::call::invoke;
use serde_json::{Value, json};

/// Invokes the prune function for a dry run, and returns its response.
pub(super) async fn dry_run(function: &str) -> Result<Value, Problem> {
    let response = invoke(function, json!({ "dry_run": true }), None)
        .await?
        .response;
    let response = response
        .map_err(|error| Problem::failed(format!("The dry run failed: {error}"), SEE_LOG_HINT))?;
    if response["dry_run"] != true {
        return Err(Problem::failed(
            format!(
                "{function} did not return the result of a dry run. If it is a prune that ignores its event, it has just performed a normal run."
            ),
            "Check the function name in --prune, and make sure that the function passes its event to the prune handler.",
        ));
    }
    Ok(response)
}

/// Returns whether the dry run found keys for this consumer. The Node and Python prune functions
/// list consumer names, whereas the Rust function lists an object for each consumer.
pub(super) fn lists_consumer(response: &Value, consumer: &str) -> bool {
    let names = response["consumers_with_keys"].as_array();
    let mut found = names
        .or(response["consumers"].as_array())
        .into_iter()
        .flatten();
    found.any(|item| item == consumer || item["consumer"] == consumer)
}

/// Evaluates the dry run's response. `has_probe_key` means that a probe (a test message) has
/// committed, so the consumer has at least one key. If a complete dry run still finds no keys, the
/// prune function has the wrong consumer name, database or schema.
pub(super) async fn check(
    function: &str,
    target: &Target,
    consumer: Option<&str>,
    has_probe_key: bool,
    response: &Value,
) -> CheckResult {
    let inconclusive = |reason: &str| {
        Err(Problem::not_checked(format!(
            "The prune can reach its database, but {reason}."
        )))
    };
    let Some(consumer) = consumer else {
        return inconclusive("the consumer name is unknown");
    };
    let mut unpruned = response["other_consumers"].as_array().into_iter().flatten();
    if lists_consumer(response, consumer) {
        // Finding the name is not enough, because staging and production use the same consumer
        // name.
        match target.shares_database_with(function).await? {
            true => Ok(format!(
                "A dry run found the keys of the consumer {consumer}."
            )),
            false => Err(Problem::not_checked(format!(
                "A dry run found keys of {consumer}, but the variables of the two functions do not show that they use the same database. That is expected if they use different secrets, or only one uses a proxy."
            ))),
        }
    } else if !has_probe_key {
        inconclusive("the consumer may have no keys yet")
    } else if response["consumers"].is_array() && !response["stopped"].is_null() {
        inconclusive("its dry run stopped early. Try again")
    } else if response["time_ordered"].is_object() && !unpruned.any(|name| name == consumer) {
        inconclusive("it does not list the consumers of the time-ordered table")
    } else {
        Err(Problem::failed(
            format!(
                "The prune does not delete the keys of the consumer {consumer}. It has the wrong consumer name, database or schema."
            ),
            format!(
                "Add {consumer} to LAMBDA_INBOX_PRUNE_CONSUMERS of {function}. In SAM, set ConsumerName of the nested applications inbox.yaml and alarms.yaml. In CDK or Terraform, set `consumer`.\n\
                 The prune must also use the same database and schema as the consumer. Do not change the name in the handler."
            ),
        ))
    }
}
