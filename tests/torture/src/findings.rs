//! The rules that a run can break, and which of them it broke.

use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    Lost,
    LostCall,
    Uncommitted,
    Doubled,
    Keys,
    Overlap,
    Repeats,
    NeedsPerson,
    OutOfOrder,
    Balance,
    GivenUp,
    NotParked,
    GoodLetter,
    Broken,
    Model,
    Panic,
    Stuck,
    Grows,
    NeverStruck,
}

/// For each rule that was broken: how often, and the first example.
#[derive(Default)]
pub(crate) struct Findings(pub(crate) BTreeMap<Rule, (u64, String)>);

impl Findings {
    pub(crate) fn add(&mut self, rule: Rule, example: impl Into<String>) {
        self.0.entry(rule).or_insert((0, example.into())).0 += 1;
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for (rule, (count, example)) in other.0 {
            self.0.entry(rule).or_insert((0, example)).0 += count;
        }
    }

    pub(crate) fn print_counts(&self) {
        let [lost, doubled, disordered] = [Rule::Lost, Rule::Doubled, Rule::OutOfOrder]
            .map(|rule| self.0.get(&rule).map_or(0, |it| it.0));
        println!("  {lost} lost, {doubled} doubled, {disordered} out of order");
    }

    /// Prints them, and returns the worst.
    pub(crate) fn report(&self) -> Option<Rule> {
        for (rule, (count, example)) in &self.0 {
            println!("FAILED {rule:?} ({count}): {example}");
        }
        self.0.keys().next().copied()
    }
}
