//! Whether another function uses the same consumer name, according to the function's database.

use super::consumer::{Consumer, Warnings};
use super::report::{Checked, Problem};

/// The doctor's code for this fault.
pub(super) const CODE: &str = "consumer-name-shared";

/// The key of the warning about a consumer name that is shared or has just changed.
const SHARED_NAMES: &str = "shared_names";

pub(super) fn check(consumer: &Consumer, warnings: Option<&Warnings>) -> Checked {
    if consumer.is_on_dynamodb() {
        return Err(Problem::not_checked(
            "On DynamoDB, the inbox does not record which functions use a consumer name.",
        ));
    }
    let Some(warnings) = warnings else {
        return Err(Problem::not_checked(
            "The function has not said whether others use its consumer name. That needs lambda-inbox 0.1.5 and migrated tables.",
        ));
    };
    match warnings.get(SHARED_NAMES) {
        Some(Some(warning)) => Err(Problem::failed(
            format!("The database warns that {warning} ({CODE})."),
            "Follow the section of the guide that the warning names.",
        )),
        Some(None) | None => Ok(format!(
            "The database has seen no other function with the consumer name {}, or you have accepted it.",
            consumer.name
        )),
    }
}

/// Returns the database's other warnings, such as that Citus lacks its script.
pub(super) fn other_problems(warnings: &Warnings) -> impl Iterator<Item = Problem> {
    let others = warnings.iter().filter(|(key, _)| *key != SHARED_NAMES);
    others
        .filter_map(|(_, warning)| warning.as_ref())
        .map(|warning| {
            Problem::failed(
                format!("The database warns that {warning}."),
                "Do what the warning says.",
            )
        })
}
