//! Compares JSON as a user's script reads it: new fields and new elements do no harm.

use serde_json::Value;

/// Stands for any text.
pub const TEXT: &str = "<text>";
/// Stands for any number.
pub const NUMBER: &str = "<number>";
/// Stands for any value, also for null. The field must be there.
pub const ANY: &str = "<any>";

#[track_caller]
pub fn assert_has(found: &Value, wanted: Value) {
    assert!(has(found, &wanted), "wanted: {wanted}\n found: {found}");
}

fn has(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (Value::Object(found), Value::Object(wanted)) => wanted
            .iter()
            .all(|(name, wanted)| found.get(name).is_some_and(|it| has(it, wanted))),
        (Value::Array(found), Value::Array(wanted)) => wanted
            .iter()
            .all(|wanted| found.iter().any(|it| has(it, wanted))),
        (Value::Number(found), Value::Number(wanted)) => found.as_f64() == wanted.as_f64(),
        _ if wanted == TEXT => found.is_string(),
        _ if wanted == NUMBER => found.is_number(),
        _ => wanted == ANY || found == wanted,
    }
}
