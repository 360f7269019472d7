//! Handlers whose path changes between attempts. Each attempt asks the provider for its plan, which
//! stands for the rows that a real handler would read.

use crate::faults::Faults;
use serde_json::{Value, json};

/// This call makes an attempt fail after its other calls, so that there are enough retries.
pub(super) const ALWAYS_REFUSED: &str = "refused";

/// Returns whether a payment's handler changes its path. The others make the usual three calls.
pub(super) fn changes_path(number: i64) -> bool {
    number % 5 != 0
}

/// Returns the steps of one attempt. A step lists a call and its fallbacks, and the handler ignores
/// their errors.
pub(super) fn plan(faults: &Faults, number: i64) -> Value {
    let is_chosen = || faults.below(3) > 0;
    match number % 5 {
        // An early return.
        1 if is_chosen() => json!([["bonus"], [ALWAYS_REFUSED]]),
        1 if is_chosen() => json!([["bonus"]]),
        1 => json!([]),
        2 if is_chosen() => json!([["card-1", "card-2"]]),
        2 => json!([["card-2", "card-1"]]),
        3 => Value::from_iter(
            (1..=3)
                .filter(|_| is_chosen())
                .map(|line| [format!("line-{line}")]),
        ),
        // An ID from a sequence.
        4 => json!([[format!("voucher-{}", faults.below(1_000_000))]]),
        _ => Value::Null,
    }
}
