//! Checks the database's warnings for a consumer name that is shared or has recently changed.

use super::consumer::{Consumer, Warnings};
use super::report::{CheckResult, Problem};

/// The `--accept` code for a shared consumer name, which the doctor uses too.
pub(super) const SHARED_CODE: &str = "consumer-name-shared";
/// The `--accept` code for a consumer name that has changed.
pub(super) const CHANGED_CODE: &str = "consumer-name-changed";

/// The key in `Warnings` for a problem with the consumer name. The database uses it for both a
/// shared and a changed name, so only the warning's text tells them apart.
const WARNING_KEY: &str = "shared_names";
/// The beginning of the warning about a changed name.
const CHANGED_WARNING_PREFIX: &str = "this function has changed";

/// Returns the `--accept` code for a failure of [`check`].
pub(super) fn accept_code(warnings: Option<&Warnings>) -> &'static str {
    match warnings.and_then(|warnings| warnings.get(WARNING_KEY)) {
        Some(Some(warning)) if warning.starts_with(CHANGED_WARNING_PREFIX) => CHANGED_CODE,
        _ => SHARED_CODE,
    }
}

pub(super) fn check(consumer: &Consumer, warnings: Option<&Warnings>) -> CheckResult {
    if consumer.is_on_dynamodb() {
        return Err(Problem::not_checked(
            "On DynamoDB, the inbox does not record which functions use a consumer name.",
        ));
    }
    let Some(warnings) = warnings else {
        return Err(Problem::not_checked(
            "The function did not report whether its consumer name is shared. Its log shows why it could not query the database.",
        ));
    };
    match warnings.get(WARNING_KEY) {
        Some(Some(warning)) => Err(Problem::failed(
            format!(
                "The database warns that {warning} ({}).",
                accept_code(Some(warnings))
            ),
            "Follow the section of the guide that the warning names.",
        )),
        Some(None) | None => Ok(format!(
            "The database reports no conflict for the consumer name {}.",
            consumer.name
        )),
    }
}
