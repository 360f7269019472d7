//! Converts between the value that a call returns and the result that is stored.

use lambda_inbox_store::{CallResult, ResultKind};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

/// How a call's values are stored.
pub(super) struct Format<T> {
    pub(super) encode: fn(&T) -> CallResult,
    /// Returns `None` if the result is missing or has another type. serde's error is not reported,
    /// because it may quote the result.
    pub(super) decode: fn(CallResult) -> Option<T>,
}

impl Format<String> {
    pub(super) const TEXT: Self = Self {
        // Postgres cannot store a NUL, but JSON escapes it.
        encode: |text| match text.contains('\0') {
            true => encode_json(text),
            false => CallResult::new(ResultKind::Text, text.clone()),
        },
        decode: |result| match result.kind {
            Some(ResultKind::Text) | None => Some(result.text),
            Some(ResultKind::Json | ResultKind::Missing) => decode_json(result),
        },
    };
}

impl<T: Serialize + DeserializeOwned> Format<T> {
    pub(super) const JSON: Self = Self {
        encode: encode_json,
        decode: decode_json,
    };
}

fn encode_json<T: Serialize>(value: &T) -> CallResult {
    match serde_json::to_string(value) {
        Ok(json) => CallResult::new(ResultKind::Json, json),
        Err(_) => CallResult::MISSING,
    }
}

fn decode_json<T: Serialize + DeserializeOwned>(result: CallResult) -> Option<T> {
    // A type without data, such as `()`, needs no stored value.
    if size_of::<T>() == 0
        && let Ok(nothing) = serde_json::from_value(Value::Null)
    {
        return Some(nothing);
    }
    match result.kind {
        Some(ResultKind::Json) | None => parse(&result.text),
        Some(ResultKind::Text) => serde_json::from_value(Value::String(result.text)).ok(),
        Some(ResultKind::Missing) => None,
    }
}

/// If any crate enables serde_json's `arbitrary_precision`, a float in a tagged, untagged or
/// flattened type can only be decoded from a `Value`. From text, it fails or selects the wrong
/// variant. But a `Value` can reorder keys or round numbers, so it is preferred only if it lost
/// nothing.
fn parse<T: Serialize + DeserializeOwned>(text: &str) -> Option<T> {
    let is_exact = |value: &T| serde_json::to_string(value).is_ok_and(|json| json == text);
    match text.parse().and_then(serde_json::from_value).ok() {
        Some(value) if is_exact(&value) => Some(value),
        inexact => serde_json::from_str(text).ok().or(inexact),
    }
}

#[cfg(test)]
mod tests {
    use super::parse;
    use serde_json::value::RawValue;

    #[test]
    fn a_result_keeps_the_order_of_its_keys_and_all_its_digits() {
        let text = r#"{"z":1.10,"a":2}"#;
        assert_eq!(parse::<Box<RawValue>>(text).unwrap().get(), text);
        assert_eq!(parse(&u128::MAX.to_string()), Some(u128::MAX));
    }
}
