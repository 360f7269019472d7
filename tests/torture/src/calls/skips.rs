//! Judges the calls of the handlers whose path changes.

use super::paths::changes_path;
use super::provider::{Books, Call, decode};
use crate::findings::{Findings, Rule};
use serde_json::Value;
use std::collections::HashMap;

/// Returns the call that such a handler has given this ID.
pub(super) fn call_of(id: &str) -> Option<Call> {
    let (number, name) = id.split_once('/')?;
    Some((number.parse().ok()?, name.to_owned()))
}

/// Unless an operator has accepted a call, it must be in its message's entry, and no other card or
/// voucher may follow it.
pub(super) fn judge(books: &Books, entries: &HashMap<i64, Value>, findings: &mut Findings) {
    let actions = books
        .actions
        .iter()
        .filter(|(call, _)| changes_path(call.0));
    for (call @ (number, name), made) in actions.clone() {
        let example = |what| format!("the {name} of payment {number} {what}");
        let accepted_at = books.accepted_at.get(call);
        let is_replaced = !name.starts_with("line")
            && actions.clone().any(|(other, later)| {
                let time = later[0].made_at;
                other.0 == *number
                    && time > made[0].made_at
                    && accepted_at.is_none_or(|at| *at > time)
            });
        let received = entries.get(number).and_then(|answers| answers.get(name));
        if made.len() > 1 || is_replaced {
            findings.add(Rule::Repeats, example("was repeated or replaced"));
        } else if received.map_or(accepted_at.is_none(), |answer| {
            *answer != decode(name, &made[0].answer)
        }) {
            findings.add(Rule::LostCall, example("is not in its entry"));
        }
    }
    for kind in ["bonus", "card", "line", "voucher"] {
        let accepted = books.accepted_at.keys();
        let count = accepted.filter(|(_, name)| name.starts_with(kind)).count();
        println!("  an operator accepted {count} skipped calls of the kind {kind}");
        if count == 0 {
            findings.add(Rule::NeverStruck, format!("a skipped {kind}"));
        }
    }
}
