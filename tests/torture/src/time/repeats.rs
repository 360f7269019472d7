//! On Redis, only a handler that hangs or blocks may make an invocation's effects happen again.

use super::waves::{BLOCKS, HANGS};
use std::collections::HashMap;

/// The line of a function's journal that comes before each invocation.
pub(super) const INVOKED: &str = "invoked 0 0 0\n";

/// The number of the message, for each effect that came again without such a cause.
pub(super) fn unexplained(journal: &str) -> Vec<&str> {
    let (mut may_repeat, mut repeats) = (HashMap::new(), Vec::new());
    for invocation in journal.split(INVOKED) {
        let has_a_cause = invocation.contains(HANGS) || invocation.contains(BLOCKS);
        let effects = invocation.lines();
        for number in effects.filter_map(|it| it.strip_prefix("effect ")?.split(' ').next()) {
            if may_repeat.insert(number, has_a_cause) == Some(false) {
                repeats.push(number);
            }
        }
    }
    repeats
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hang_beside_the_earlier_effect_explains_a_repeat() {
        let (effect, hang) = ("effect 7 1 0\n", "always-hangs 8 1 1\n");
        assert!(unexplained(&[effect, hang, INVOKED, effect].concat()).is_empty());
        assert_eq!(
            unexplained(&[effect, INVOKED, hang, effect].concat()),
            ["7"]
        );
    }
}
