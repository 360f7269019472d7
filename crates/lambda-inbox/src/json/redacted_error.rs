//! Explains why a JSON body cannot be deserialized into the handler's type, without quoting the
//! body.
//!
//! serde's own error message quotes the offending value. The body is therefore deserialized a
//! second time, with an error type that keeps only what comes from the application's code: field
//! names and expected types.

use super::invalid_field;
use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, Error, Expected, IntoDeserializer, MapAccess,
    Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;
use serde_json::Value;
use serde_json::error::Category;
use std::fmt::{self, Display};

/// The fallback description, for when a more specific one could reveal part of the body.
const GENERIC_PROBLEM: &str = "a value does not match the handler's type";

/// Returns why `body` is not a valid `T`, for example "field `order.amount`: expected i64".
pub(crate) fn describe_error<T: DeserializeOwned>(body: &str, error: &serde_json::Error) -> String {
    match error.classify() {
        Category::Eof => "the text ends too early".to_owned(),
        // serde_json reports its limit as a syntax error, and has no code for it.
        Category::Syntax if error.to_string().starts_with("recursion limit exceeded") => {
            "nested too deeply (the limit is 127 levels)".to_owned()
        }
        Category::Syntax | Category::Io => "not valid JSON".to_owned(),
        Category::Data => {
            let error_of = |value| T::deserialize(RedactingDeserializer(value)).err();
            let Some(error) = error_of(serde_json::from_str(body).unwrap_or_default()) else {
                return GENERIC_PROBLEM.to_owned();
            };
            let problem_of = |value| error_of(value).map(|error| error.problem);
            let path = invalid_field::find(body, &problem_of);
            match path.len() > error.fields.len() {
                true => format!("field `{}`: {}", path.join("."), error.problem),
                false => error.to_string(),
            }
        }
    }
}

/// A deserialization error that contains nothing from the body.
#[derive(Debug)]
struct RedactedError {
    /// The path of the invalid field, innermost name first.
    fields: Vec<&'static str>,
    problem: String,
}

impl RedactedError {
    fn new(problem: impl Into<String>) -> Self {
        Self {
            fields: Vec::new(),
            problem: problem.into(),
        }
    }
}

impl Display for RedactedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.fields.is_empty() {
            let path: Vec<_> = self.fields.iter().rev().copied().collect();
            write!(f, "field `{}`: ", path.join("."))?;
        }
        f.write_str(&self.problem)
    }
}

impl std::error::Error for RedactedError {}

impl Error for RedactedError {
    /// Discards a custom error message, because it may quote the value.
    fn custom<T: Display>(_: T) -> Self {
        Self::new(GENERIC_PROBLEM)
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(format!("expected {expected}"))
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(format!("expected {expected}"))
    }

    fn invalid_length(_: usize, expected: &dyn Expected) -> Self {
        Self::new(format!("expected {expected}"))
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format!("expected one of `{}`", expected.join("`, `")))
    }

    fn unknown_field(_: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format!("has a field besides `{}`", expected.join("`, `")))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new(format!("field `{field}` is missing"))
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::new(format!("field `{field}` occurs twice"))
    }
}

/// Deserializes a parsed JSON value, and reports failures as [`RedactedError`].
struct RedactingDeserializer(Value);

impl IntoDeserializer<'_, RedactedError> for RedactingDeserializer {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for RedactingDeserializer {
    type Error = RedactedError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RedactedError> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(value),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(value), _) => visitor.visit_u64(value),
                (None, Some(value)) => visitor.visit_i64(value),
                (None, None) => visitor.visit_f64(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => visitor.visit_string(text),
            Value::Array(values) => visitor.visit_seq(SeqDeserializer::new(
                values.into_iter().map(RedactingDeserializer),
            )),
            Value::Object(fields) => visitor.visit_map(map_deserializer(fields)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RedactedError> {
        match self.0.is_null() {
            true => visitor.visit_none(),
            false => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, RedactedError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, RedactedError> {
        match self {
            Self(Value::String(variant)) => visitor.visit_enum(variant.into_deserializer()),
            Self(Value::Object(fields)) => {
                visitor.visit_enum(MapAccessDeserializer::new(map_deserializer(fields)))
            }
            Self(_) => Err(RedactedError::new("expected a string or an object")),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        declared: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, RedactedError> {
        match self {
            Self(Value::Object(fields)) => visitor.visit_map(StructAccess {
                declared,
                remaining: fields.into_iter(),
                value: Value::Null,
                field: None,
            }),
            other => other.deserialize_any(visitor),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map identifier ignored_any
    }
}

fn map_deserializer<'de>(
    fields: serde_json::Map<String, Value>,
) -> MapDeserializer<'de, impl Iterator<Item = (String, RedactingDeserializer)>, RedactedError> {
    MapDeserializer::new(
        fields
            .into_iter()
            .map(|(name, value)| (name, RedactingDeserializer(value))),
    )
}

/// Provides the fields of a JSON object to a struct. If a value is invalid, the field's name is
/// added to the error, but only if the struct declares that field.
struct StructAccess {
    /// The names of the fields that the struct declares.
    declared: &'static [&'static str],
    remaining: serde_json::map::IntoIter,
    /// The value that belongs to the most recent key.
    value: Value,
    /// The most recent key, if the struct declares it.
    field: Option<&'static str>,
}

impl<'de> MapAccess<'de> for StructAccess {
    type Error = RedactedError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, RedactedError> {
        let Some((name, value)) = self.remaining.next() else {
            return Ok(None);
        };
        self.field = self.declared.iter().find(|field| **field == name).copied();
        self.value = value;
        seed.deserialize(name.into_deserializer()).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(
        &mut self,
        seed: V,
    ) -> Result<V::Value, RedactedError> {
        seed.deserialize(RedactingDeserializer(self.value.take()))
            .map_err(|mut error| {
                error.fields.extend(self.field);
                error
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use std::collections::HashMap;

    #[derive(Debug, Deserialize)]
    #[expect(dead_code, reason = "only its decoding matters")]
    struct Order {
        amount: u64,
        items: Option<Vec<Item>>,
        prices: Option<HashMap<String, u64>>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[expect(dead_code, reason = "only its decoding matters")]
    struct Item {
        id: u64,
    }

    #[derive(Debug, Deserialize)]
    #[serde(tag = "type", rename_all = "snake_case")]
    #[expect(dead_code, reason = "only its decoding matters")]
    enum Event {
        Confirmed { id: u64 },
        Cancelled { id: u64 },
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Empty {}

    fn why<T: DeserializeOwned + fmt::Debug>(body: &str) -> String {
        let error = serde_json::from_str::<T>(body).unwrap_err();
        describe_error::<T>(body, &error)
    }

    #[test]
    fn the_field_is_named_with_what_it_should_be_and_nothing_of_the_body_is_shown() {
        for (body, expected) in [
            (
                r#"{"amount":"4111 secret"}"#,
                "field `amount`: expected u64",
            ),
            (
                r#"{"amount":-4111,"secret":1}"#,
                "field `amount`: expected u64",
            ),
            (r#"{"secret":1}"#, "field `amount` is missing"),
            (
                r#"{"amount":1,"items":[{"id":1},{"id":"secret"}]}"#,
                "field `items.id`: expected u64",
            ),
            (
                r#"{"amount":1,"items":[{"secret":1}]}"#,
                "field `items`: has a field besides `id`",
            ),
            (
                r#"{"amount":1,"prices":{"secret":"4111"}}"#,
                "field `prices`: expected u64",
            ),
            (
                r#"{"amount":", expected secret"}"#,
                "field `amount`: expected u64",
            ),
            (r#""secret""#, "expected struct Order"),
            ("secret", "not valid JSON"),
            (r#"{"amount":"#, "the text ends too early"),
        ] {
            assert_eq!(why::<Order>(body), expected, "{body}");
        }
        for (body, expected) in [
            (
                r#"{"type":"secret","id":1}"#,
                "expected one of `confirmed`, `cancelled`",
            ),
            (
                r#"{"type":"confirmed","id":"gift, expected secret at line 3"}"#,
                "field `id`: expected u64",
            ),
            (r#"{"id":4111}"#, "field `type` is missing"),
        ] {
            assert_eq!(why::<Event>(body), expected, "{body}");
        }
        assert_eq!(
            why::<Empty>(r#"{"a, expected secret":1}"#),
            "has a field besides ``"
        );
    }

    #[test]
    fn a_field_behind_a_tag_or_flatten_is_named_but_the_key_of_a_map_is_not() {
        #[derive(Debug, Deserialize)]
        #[serde(tag = "action")]
        #[expect(dead_code, reason = "only its decoding matters")]
        enum Change {
            Reset,
            Placed { order: Order, tip: Option<u64> },
        }
        for (fields, expected) in [
            (r#""order":{"amount":"secret"}"#, "field `order.amount`: "),
            (r#""order":{"amount":1},"tip":"secret""#, "field `tip`: "),
            (
                r#""order":{"amount":1,"prices":{"secret":null}}"#,
                "field `order.prices`: ",
            ),
        ] {
            let body = format!(r#"{{"action":"Placed",{fields}}}"#);
            assert_eq!(why::<Change>(&body), format!("{expected}expected u64"));
        }

        #[derive(Debug, Deserialize)]
        #[expect(dead_code, reason = "only its decoding matters")]
        struct Numbered {
            a: u64,
            #[serde(flatten)]
            order: Order,
            #[serde(flatten)]
            others: HashMap<String, u64>,
        }
        for (body, expected) in [
            (r#"{"a":1,"amount":"1"}"#, "field `amount`: expected u64"),
            (r#"{"a":1}"#, "field `amount` is missing"),
            (r#"{"a":1,"amount":1,"secret":"1"}"#, "expected u64"),
        ] {
            assert_eq!(why::<Numbered>(body), expected);
        }
    }

    #[test]
    fn json_that_is_nested_too_deeply_is_not_called_invalid() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
        assert!(serde_json::from_str::<Value>(&nested(127)).is_ok());
        let expected = "nested too deeply (the limit is 127 levels)";
        assert_eq!(why::<Value>(&nested(128)), expected);
    }

    #[test]
    fn an_error_of_the_types_own_is_not_shown() {
        #[derive(Debug)]
        struct Iban;
        impl<'de> Deserialize<'de> for Iban {
            fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
                let text = String::deserialize(json)?;
                Err(D::Error::custom(format!(
                    "invalid value: {text}, expected another than {text}"
                )))
            }
        }
        assert_eq!(why::<Iban>(r#""secret""#), GENERIC_PROBLEM);
    }
}
