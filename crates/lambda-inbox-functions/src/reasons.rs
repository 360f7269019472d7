//! Groups errors that differ only in a value, such as an ID or a product's name. This module is not
//! stable.
//!
//! Each error is reduced to a *pattern*, in which `…` replaces its values. A word with a digit is
//! always a value. Other values are found by comparing the errors, because the words of a value are
//! rarer than the words around it.

use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

const PLACEHOLDER: &str = "…";

/// A reason lists up to this many values of a word that differs between its errors.
const VALUES_MAX: usize = 5;

/// A phrase is a value only if it has this many variants, because `query failed: deadlock detected`
/// and `query failed: permission denied` are different reasons.
const VARIANTS_MIN: usize = 10;

/// An error of this length may have been truncated, at a place that depends on its values. So only
/// its first tokens are compared.
const LONG_ERROR_BYTES: usize = 500;
const LONG_ERROR_TOKENS: usize = 64;

/// Errors that differ only in their values.
#[derive(Debug, Serialize)]
pub struct Reason {
    /// The error, in which a value is shown as `{401|503}`, or as `…` if it has many variants.
    pub text: String,
    /// The positions of the errors in the input, starting with the most common variant.
    pub members: Vec<usize>,
}

/// The positions of the errors that have each pattern.
type Groups = BTreeMap<String, Vec<usize>>;

/// Groups the errors, starting with the most common reason.
pub fn group_by_reason(errors: &[&str]) -> Vec<Reason> {
    let mut groups = Groups::new();
    for (position, error) in errors.iter().enumerate() {
        let mut parts = Vec::from_iter(tokens(error));
        if error.len() >= LONG_ERROR_BYTES && parts.len() > LONG_ERROR_TOKENS {
            parts.splice(LONG_ERROR_TOKENS.., [" ", PLACEHOLDER]);
        }
        let pattern = mask(parts, |word| word.contains(char::is_numeric));
        groups.entry(pattern).or_default().push(position);
    }
    // Try the rarest words first, so that a pattern keeps as many words as possible.
    let mut rare_max = 1;
    while rare_max < groups.len() {
        let count = groups.len();
        groups = merge(groups, rare_max);
        rare_max = match groups.len() < count {
            true => 1,
            false => rare_max * 2,
        };
    }
    let reasons = groups.into_iter().map(|(pattern, members)| Reason {
        text: list_values(members.iter().map(|position| errors[*position])).unwrap_or(pattern),
        members,
    });
    let mut reasons = Vec::from_iter(reasons);
    reasons.sort_by_key(|reason| Reverse(reason.members.len()));
    reasons
}

/// Merges the groups that differ only in words that occur in at most `rare_max` patterns.
fn merge(groups: Groups, rare_max: usize) -> Groups {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for token in groups
        .keys()
        .flat_map(|key| BTreeSet::from_iter(tokens(key)))
    {
        *counts.entry(token).or_default() += 1;
    }
    let mut candidates: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for group @ (pattern, _) in &groups {
        let general = mask(tokens(pattern), |word| counts[word] <= rare_max);
        candidates.entry(general).or_default().push(group);
    }
    let mut merged = Groups::new();
    for (general, mut variants) in candidates {
        let fixed_words = tokens(&general).filter(|token| token.contains(char::is_alphabetic));
        let fixed_words = fixed_words.count();
        variants.sort_by_key(|(_, members)| Reverse(members.len()));
        let mut remaining: usize = variants.iter().map(|(_, members)| members.len()).sum();
        let mut is_one_of_many = false;
        for (pattern, members) in &variants {
            is_one_of_many |= members.len() * VARIANTS_MIN <= remaining;
            remaining -= members.len();
            // `Error: timeout` and `Error: forbidden` have too little in common to be one reason.
            let is_value = match fixed_words {
                0 => false,
                1 => is_one_of_many && differs_in_one_word(pattern, &general),
                _ => is_one_of_many || variants.len() > 1 && differs_in_one_word(pattern, &general),
            };
            let pattern = if is_value { &general } else { *pattern };
            merged.entry(pattern.clone()).or_default().extend(*members);
        }
    }
    merged
}

/// Returns whether `general` replaces only one word of `pattern`, however often that word occurs.
fn differs_in_one_word(pattern: &str, general: &str) -> bool {
    let pairs = tokens(pattern).zip(tokens(general));
    let differences = BTreeSet::from_iter(pairs.filter(|(word, other)| word != other));
    differences.len() == 1 && tokens(pattern).count() == tokens(general).count()
}

/// Joins the tokens, with one placeholder for each run of values.
fn mask<'a>(tokens: impl IntoIterator<Item = &'a str>, is_value: impl Fn(&str) -> bool) -> String {
    let mut masked = Vec::new();
    for token in tokens {
        let is_masked = token == PLACEHOLDER || token.starts_with(is_in_word) && is_value(token);
        match masked[..] {
            [.., PLACEHOLDER, _separator] if is_masked => _ = masked.pop(),
            _ => masked.push(if is_masked { PLACEHOLDER } else { token }),
        }
    }
    masked.concat()
}

/// Describes the errors word by word, or returns `None` if their numbers of words differ.
fn list_values<'a>(mut errors: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut columns = Vec::from_iter(tokens(errors.next()?).map(|token| BTreeSet::from([token])));
    for error in errors {
        if tokens(error).count() != columns.len() {
            return None;
        }
        for (values, token) in columns.iter_mut().zip(tokens(error)) {
            values.extend((values.len() <= VALUES_MAX).then_some(token));
        }
    }
    let columns = columns.into_iter().map(|values| match values.len() {
        1 => String::from_iter(values),
        ..=VALUES_MAX => format!("{{{}}}", Vec::from_iter(values).join("|")),
        _ => PLACEHOLDER.to_owned(),
    });
    Some(columns.collect())
}

/// Splits a text into words and the separators between them.
fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_word = is_in_word(text.chars().next()?);
        let end = text.find(|char| is_in_word(char) != is_word);
        let token;
        (token, text) = text.split_at(end.unwrap_or(text.len()));
        Some(token)
    })
}

fn is_in_word(char: char) -> bool {
    char.is_alphanumeric() || "-_.@…".contains(char)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a different word without digits for each number.
    fn name(number: usize) -> String {
        let digits = number.to_string().into_bytes();
        String::from_iter(digits.iter().map(|digit| char::from(digit - b'0' + b'q')))
    }

    fn many(count: usize, error: impl Fn(usize) -> String) -> Vec<String> {
        (0..count).map(error).collect()
    }

    fn same(count: usize, error: &str) -> Vec<String> {
        vec![error.to_owned(); count]
    }

    fn reasons(errors: &[Vec<String>]) -> Vec<String> {
        let errors = Vec::from_iter(errors.iter().flatten().map(String::as_str));
        let reasons = group_by_reason(&errors);
        let mut members = Vec::from_iter(reasons.iter().flat_map(|reason| reason.members.clone()));
        members.sort_unstable();
        assert_eq!(members, Vec::from_iter(0..errors.len()));
        let describe = |reason: &Reason| format!("{} {}", reason.members.len(), reason.text);
        reasons.iter().map(describe).collect()
    }

    #[test]
    fn errors_that_differ_only_in_values_are_one_reason() {
        let phrase = |n: usize| many(1 + n % 3, |word| name(n * 3 + word)).join(" ");
        for (errors, expected) in [
            (
                many(300, |n| format!("KeyError: '{}'", name(n))),
                "KeyError: '…'",
            ),
            (
                many(300, |n| format!("{} is sold out", phrase(n))),
                "… is sold out",
            ),
            (
                many(300, |n| format!("unknown plan: {}", phrase(n % 30))),
                "unknown plan: …",
            ),
            (
                many(300, |n| {
                    format!("no mailbox {}@{}.test", name(n), name(n % 2))
                }),
                "no mailbox …",
            ),
            (
                many(300, |n| {
                    format!("{} may not buy {}", name(n % 97), name(100 + n % 41))
                }),
                "… may not buy …",
            ),
            (
                many(300, |n| format!("bad key {0} in [{0}]", name(n % 2))),
                "bad key {q|r} in [{q|r}]",
            ),
            (
                many(300, |n| format!("HTTP 503 after {n} ms")),
                "HTTP 503 after … ms",
            ),
        ] {
            assert_eq!(reasons(&[errors]), [format!("300 {expected}")]);
        }
    }

    #[test]
    fn different_errors_stay_apart_however_much_of_their_beginning_they_share() {
        for prefix in [
            "Error:",
            "the handler failed: the database returned an error:",
        ] {
            let errors = [
                same(500, &format!("{prefix} deadlock detected")),
                many(90, |n| format!("{prefix} no warehouse in {}", name(n))),
                many(80, |n| format!("{prefix} coupon {} has expired", name(n))),
                same(3, &format!("{prefix} disk full")),
                same(2, &format!("{prefix} timeout")),
            ];
            let expected = [
                format!("500 {prefix} deadlock detected"),
                format!("90 {prefix} no warehouse in …"),
                format!("80 {prefix} coupon … has expired"),
                format!("3 {prefix} disk full"),
                format!("2 {prefix} timeout"),
            ];
            assert_eq!(reasons(&errors), expected);
        }
        let short = [same(2, "Error: timeout"), same(1, "Error: forbidden")];
        assert_eq!(reasons(&short), ["2 Error: timeout", "1 Error: forbidden"]);
    }

    #[test]
    fn many_rare_errors_do_not_absorb_a_common_one() {
        let errors = [
            same(900, "query failed: deadlock detected"),
            same(50, "query failed: disk full"),
            many(30, |n| {
                format!("query failed: {} {}", name(n), name(n + 30))
            }),
        ];
        let expected = [
            "900 query failed: deadlock detected",
            "50 query failed: disk full",
        ];
        assert_eq!(reasons(&errors)[..2], expected);
    }

    #[test]
    fn long_errors_are_one_reason_wherever_they_were_truncated() {
        let rest = " and the field is missing from the list".repeat(20);
        let error = |n| format!("unknown option {}{rest}", "x".repeat(1 + n * 7))[..500].to_owned();
        assert_eq!(reasons(&[many(4, error)]).len(), 1);
    }

    #[test]
    fn errors_without_words_are_kept() {
        let errors = [same(3, ""), same(2, "…"), same(1, "?!")];
        assert_eq!(reasons(&errors), ["3 ", "2 …", "1 ?!"]);
    }
}
