//! Matches names that contain unknown values. If exactly one candidate could match, the doctor uses
//! it and lists the assumption in the report.

use super::stacks::Template;
use super::unknown::for_display;
use serde_json::Value;

const STACK_NAME: &str = "${AWS::StackName}";

impl Template<'_> {
    /// Records each `(placeholder, value)` pair in `values` as a guess, for example that `${Stage}`
    /// is `prod`. `owner` is the resource or file that contains the placeholders.
    ///
    /// Returns false if a different value has also been guessed for any of them. Otherwise it lists
    /// the guesses in the report and returns true.
    fn try_assume(self, owner: &str, values: &[(&str, &str)]) -> bool {
        let mut guesses = self.stacks.guesses.borrow_mut();
        let mut lines = Vec::new();
        for (name, value) in values {
            let key = (self.index, format!("{name} of {owner}"));
            let guessed = guesses.entry(key).or_default();
            guessed.insert((*value).to_owned());
            let value = if name == value { "the same" } else { value };
            lines.extend((guessed.len() == 1).then(|| format!("{name} of {owner} is {value}")));
        }
        let is_consistent = lines.len() == values.len();
        for line in lines.iter().filter(|_| is_consistent) {
            self.note_assumption(format!(
                "{line} where it is used; pass --parameter to set its value"
            ));
        }
        is_consistent
    }

    /// Returns whether the resource with this logical ID could be in the ARN's region and account.
    /// If the region or account is unknown on either side, it assumes that both sides are equal,
    /// unless that conflicts with another guess.
    pub(super) fn may_match_arn(self, id: &str, arn: &str) -> bool {
        let own_parts = self.region_and_account();
        let arn_parts = arn.split(':').skip(3).map(for_display);
        let pairs = Vec::from_iter(own_parts.split(':').map(for_display).zip(arn_parts));
        let differing = pairs.iter().filter(|(own, other)| own != other);
        let differing = Vec::from_iter(differing.map(|(own, other)| (&**own, &**other)));
        differing
            .iter()
            .all(|pair| pair.0.contains('$') || pair.1.contains('$'))
            && self.try_assume(id, &differing)
    }

    /// Resolves `Fn::ImportValue` to the value that another stack exports.
    ///
    /// If no export has exactly this name, it treats the unknown parts of the names as wildcards
    /// and tries again. If that means guessing a stack's name, the guess must resemble the name of
    /// the stack's file or folder.
    pub(super) fn resolve_import(self, name: &str) -> Option<Value> {
        let exports = || {
            self.stacks
                .exports
                .iter()
                .filter(|export| export.stack != self.index)
        };
        let is_exact = exports().any(|export| export.name == name);
        let imported_name = for_display(name);
        let candidates = exports().filter(|export| !is_exact || export.name == name);
        let candidates =
            Vec::from_iter(candidates.map(|export| (export, for_display(&export.name))));
        let matches = candidates.iter().filter_map(|(export, exported_name)| {
            let export_guess = match_pattern(exported_name, &imported_name)
                .map(|values| (self.other_stack(export.stack), values));
            let (owner, values) = export_guess
                .or_else(|| Some((self, match_pattern(&imported_name, exported_name)?)))?;
            let matches_owner = |name| owner.stack().file.may_match_name(name, &self.stack().file);
            let mut stack_names = values.iter().filter(|pair| pair.0 == STACK_NAME);
            let is_plausible = stack_names.all(|pair| {
                pair.1 != STACK_NAME && (!has_literal_text(pair.1) || matches_owner(pair.1))
            });
            let is_match = is_exact
                || is_plausible
                    && has_literal_text(exported_name)
                    && has_literal_text(&imported_name);
            is_match.then_some((export.stack, (&export.value, owner, values)))
        });
        let (template, (value, owner, values)) = self.nearest(matches)?;
        let path = owner.stack().file.path.to_string_lossy();
        (is_exact || owner.try_assume(&path, &values)).then(|| template.evaluate(value))?
    }
}

/// Returns whether a name has letters or digits outside of its placeholders. A name without any
/// would match every other name.
fn has_literal_text(name: &str) -> bool {
    let mut literals = name.split(['{', '}']).step_by(2);
    literals.any(|literal| literal.contains(char::is_alphanumeric))
}

/// Matches `text` against a pattern in which each `${...}` is a wildcard. Returns each wildcard
/// with the text that it matched, or `None` if there is no match.
fn match_pattern<'a>(pattern: &'a str, text: &'a str) -> Option<Vec<(&'a str, &'a str)>> {
    let Some(start) = pattern.find("${") else {
        return (pattern == text).then(Vec::new);
    };
    let text = text.strip_prefix(&pattern[..start])?;
    let pattern = &pattern[start..];
    let (name, pattern) = pattern.split_at(pattern.find('}')? + 1);
    let splits = (1..=text.len()).filter_map(|index| text.split_at_checked(index));
    splits
        .rev()
        .filter(|(value, _)| *value == name || !text.starts_with(name))
        .find_map(|(value, rest)| {
            Some([match_pattern(pattern, rest)?, vec![(name, value)]].concat())
        })
}
