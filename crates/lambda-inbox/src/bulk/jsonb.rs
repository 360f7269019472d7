//! Detects bodies that Postgres would reject as `jsonb`, because a single such body would fail the
//! SQL statement for every message in the transaction. Besides invalid JSON, `jsonb` rejects a NUL
//! character in a string and an unpaired surrogate.

use crate::envelope::Unwrapped;
use crate::source::decode::DecodeError;
use crate::source::raw::RawRecord;
use lambda_inbox_store::without_bom;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Returns the body without its envelopes, if it is valid `jsonb`.
pub(crate) fn body_as_jsonb<'a>(
    record: &'a RawRecord,
    content: &'a Unwrapped,
) -> Result<&'a str, DecodeError> {
    if content.offloaded.is_some() {
        return Err(DecodeError::Offloaded);
    }
    if record.binary_body().is_some() {
        return Err(DecodeError::NotUtf8);
    }
    let body = without_bom(content.body(record).ok_or(DecodeError::NoBody)?);
    let not_json = |error: serde_json::Error| DecodeError::Body {
        problem: "not JSON that Postgres accepts".to_owned(),
        line: error.line(),
        column: error.column(),
    };
    // In valid JSON, a NUL or an unpaired surrogate can only appear as a `\u` escape, so a body
    // without `\u` needs only a syntax check. Postgres also rejects numbers that overflow
    // `numeric`, which this function does not check for.
    if body.contains("\\u") {
        let value: Value = serde_json::from_str(body).map_err(not_json)?;
        if has_nul(&value) {
            return Err(DecodeError::Nul);
        }
    } else {
        serde_json::from_str::<IgnoredAny>(body).map_err(not_json)?;
    }
    Ok(body)
}

/// Returns whether any string or field name in `value` contains a NUL character.
fn has_nul(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains('\0'),
        Value::Array(values) => values.iter().any(has_nul),
        Value::Object(fields) => fields
            .iter()
            .any(|(name, field)| name.contains('\0') || has_nul(field)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lambda_events::sqs::SqsMessage;

    #[test]
    fn what_jsonb_refuses_is_refused_before() {
        let cases = [
            (r#"{"a":1}"#, true),
            ("17", true),
            (r#""back\\u0000slash""#, true),
            (r#"{"a":"left\u0000right"}"#, false),
            (r#"{"a\u0000":1}"#, false),
            (r#"{"a":"\ud83d"}"#, false),
            ("nope", false),
            ("", false),
        ];
        for (body, taken) in cases {
            let mut record = SqsMessage::default();
            record.body = Some(body.to_owned());
            assert_eq!(
                body_as_jsonb(&record.into(), &Unwrapped::default()).is_ok(),
                taken,
                "{body}"
            );
        }
    }
}
