//! Placeholders for values that are unknown until deployment.
//!
//! A placeholder is a string that names the value's origin, so a string can be partly known. For
//! example, `arn:aws:sqs:⟨AWS.Region⟩:⟨AWS.AccountId⟩:orders` still contains the queue's name.

use serde_json::Value;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

const OPEN: char = '⟨';
const CLOSE: char = '⟩';
/// Delimits a hidden tag that distinguishes otherwise equal strings. [`for_display`] removes the
/// tag.
pub(super) const TAG_DELIMITER: char = '⦙';

/// The hidden tag of an `Fn::If` whose condition is unknown.
const CONDITIONAL_TAG: &str = "⦙if⦙";

/// Marks a placeholder as the result of an `Fn::If`, which may also be empty or `AWS::NoValue`.
pub(super) fn conditional(placeholder: &Value) -> Value {
    (placeholder.as_str().unwrap_or_default().to_owned() + CONDITIONAL_TAG).into()
}

/// Returns whether any part of the value depends on an unknown condition.
pub(super) fn is_conditional(value: &Value) -> bool {
    value.to_string().contains(CONDITIONAL_TAG)
}

/// Returns a placeholder that is tagged with a hash of `context`. The tag distinguishes unknown
/// values with the same `origin`. For example, if `context` is the stack index, parameters with the
/// same name in two stacks get different placeholders.
pub(super) fn distinct_placeholder(origin: &str, context: impl Hash) -> Value {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(context);
    format!(
        "{}{TAG_DELIMITER}{hash}{TAG_DELIMITER}",
        placeholder(origin)
    )
    .into()
}

/// Returns a placeholder for the value of this parameter, pseudo parameter or attribute.
pub(super) fn placeholder(origin: &str) -> String {
    // Avoid colons, because ARNs that contain the placeholder are split at colons.
    format!("{OPEN}{}{CLOSE}", origin.replace("::", "."))
}

/// Returns the origin of an unknown part of the string, or `None` if the string is fully known. The
/// placeholder of a pseudo parameter such as the region counts as unknown, and so does a dynamic
/// reference (`{{resolve:...}}`).
pub(super) fn unknown_origin(text: &str) -> Option<String> {
    if text.contains("{{resolve:") {
        return Some("a secret or parameter store".to_owned());
    }
    let (_, rest) = text.split_once(OPEN)?;
    let (origin, _) = rest.split_once(CLOSE)?;
    Some(match origin.strip_prefix("AWS.") {
        Some(name) => format!("AWS::{name}"),
        None => origin.to_owned(),
    })
}

/// Like [`unknown_origin`], but searches all strings in a JSON value.
pub(super) fn find_unknown_origin(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => unknown_origin(text),
        Value::Array(items) => items.iter().find_map(find_unknown_origin),
        Value::Object(entries) => entries.values().find_map(find_unknown_origin),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

/// Returns whether the string has an unknown part other than a pseudo parameter. Such a part may
/// contain delimiters, so the string cannot be split reliably.
pub(super) fn is_opaque(text: &str) -> bool {
    let mut parts = text.split(OPEN).skip(1);
    parts.any(|part| !part.starts_with("AWS.")) || text.contains("{{resolve:")
}

/// Formats a string for users, with placeholders in `Fn::Sub` syntax: `${AWS::StackName}-orders`.
pub(super) fn for_display(text: &str) -> String {
    let text: String = text.split(TAG_DELIMITER).step_by(2).collect();
    text.replace(OPEN, "${")
        .replace(CLOSE, "}")
        .replace("${AWS.", "${AWS::")
}
