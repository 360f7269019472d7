//! Inspects and prints a template's unevaluated values.

use crate::doctor::{entries, items, references};
use serde_json::Value;

/// Writes a value as one line of YAML, with the short form of each intrinsic function.
pub(super) fn yaml(value: &Value) -> String {
    if let Some((function, argument)) = as_call(value) {
        let function = function.trim_start_matches("Fn::");
        let target = target_of(argument).filter(|_| ["Ref", "GetAtt"].contains(&function));
        if let Some(target) = target {
            return format!("!{function} {target}");
        }
        if let ("If", Some(condition)) = (function, argument[0].as_str()) {
            let branches = [&argument[1], &argument[2]].map(yaml).join(", ");
            return format!("!If [{}, {branches}]", scalar(condition));
        }
        // A YAML node cannot have two tags.
        if !argument.is_object() {
            return format!("!{function} {}", yaml(argument));
        }
    }
    if value.is_array() {
        format!("[{}]", Vec::from_iter(items(value).map(yaml)).join(", "))
    } else if value.is_object() {
        let pairs = entries(value).map(|(key, item)| format!("{}: {}", scalar(key), yaml(item)));
        format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
    } else {
        value.to_string()
    }
}

/// Writes a key or a name, with quotes unless it is a plain word.
pub(super) fn scalar(text: &str) -> String {
    match is_plain(text) && !text.contains(':') {
        true => text.to_owned(),
        false => quoted(text),
    }
}

pub(super) fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// Returns the name and argument of an intrinsic function.
pub(super) fn as_call(value: &Value) -> Option<(&str, &Value)> {
    let mut pairs = entries(value);
    let (name, argument) = pairs.next().filter(|_| pairs.next().is_none())?;
    (name == "Ref" || name.starts_with("Fn::")).then_some((name, argument))
}

/// Returns whether a value refers to this resource or parameter, in any branch. With an attribute,
/// such as `Jobs.Arn`, only references to that attribute count.
pub(super) fn refers_to(value: &Value, name: &str) -> bool {
    references(value).iter().any(|target| {
        let rest = target.strip_prefix(name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    })
}

/// Returns the entries of all maps in a value, at any depth and in any branch.
pub(super) fn nested_entries(value: &Value) -> Vec<(&String, &Value)> {
    let children = items(value).chain(entries(value).map(|(_, item)| item));
    entries(value)
        .chain(children.flat_map(nested_entries))
        .collect()
}

/// Returns whether a path of keys leads to a value in every branch of any `!If` on the way.
pub(super) fn is_always_set(value: &Value, path: &[&str]) -> bool {
    if let Some(("Fn::If", arguments)) = as_call(value) {
        return is_always_set(&arguments[1], path) && is_always_set(&arguments[2], path);
    }
    match path.split_first() {
        Some((key, rest)) => is_always_set(&value[*key], rest),
        None => !value.is_null() && *value != "" && value["Ref"] != "AWS::NoValue",
    }
}

/// Returns the value at a path of keys, or null.
pub(super) fn at<'a>(value: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(value, |value, key| &value[*key])
}

/// Returns the argument of `Ref` or `Fn::GetAtt` in its short form, such as `Jobs.Arn`.
fn target_of(argument: &Value) -> Option<String> {
    let parts: Option<Vec<&str>> = match argument.as_str() {
        Some(text) => Some(vec![text]),
        None => items(argument).map(Value::as_str).collect(),
    };
    Some(parts?.join(".")).filter(|target| is_plain(target))
}

fn is_plain(text: &str) -> bool {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "_.:-".contains(char);
    text.starts_with(|char: char| char.is_ascii_alphabetic()) && text.chars().all(is_allowed)
}
