//! Reads individual fields of a JSON object, and tolerates unexpected types.
//!
//! Deserializing a typed event fails as a whole if one field has an unusual type. Real events have
//! many such fields: a null priority, a partition as a string, a timestamp with a fraction.

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;
use std::marker::PhantomData;

/// The name of a required field that is missing from an event.
pub(crate) type MissingField = &'static str;

/// The fields of a JSON object in their original order. This is faster than a map, and compiles to
/// less code.
pub(crate) struct Fields<K, V>(pub(crate) Vec<(K, V)>);

impl<'de, K: Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for Fields<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(FieldsVisitor(PhantomData))
    }
}

struct FieldsVisitor<K, V>(PhantomData<(K, V)>);

impl<'de, K: Deserialize<'de>, V: Deserialize<'de>> Visitor<'de> for FieldsVisitor<K, V> {
    type Value = Fields<K, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut fields = Vec::new();
        while let Some(field) = object.next_entry()? {
            fields.push(field);
        }
        Ok(Fields(fields))
    }
}

/// A JSON object whose values have not been parsed yet.
///
/// These methods are mostly used by the stream parsers. They are not inlined, to save space in
/// binaries that only consume SQS but still link those parsers.
#[derive(Default)]
pub(crate) struct Object<'a> {
    /// The text that was passed to [`read`](Self::read).
    pub(crate) json: &'a str,
    fields: Vec<(String, &'a RawValue)>,
}

impl<'a> Object<'a> {
    /// Splits `json` into fields. Anything other than a JSON object is treated as having no fields.
    #[inline(never)]
    pub(crate) fn read(json: &'a str) -> Self {
        let fields = serde_json::from_str(json).map_or(Vec::new(), |Fields(fields)| fields);
        Self { json, fields }
    }

    /// Returns the names of the fields in their original order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(|(name, _)| name.as_str())
    }

    /// Returns the JSON text of a field, or `None` if it is absent or null. If the name occurs
    /// twice, the last value is used.
    #[inline(never)]
    pub(crate) fn raw(&self, name: &str) -> Option<&'a str> {
        let (_, value) = self.fields.iter().rfind(|(field, _)| field == name)?;
        Some(value.get()).filter(|json| *json != "null")
    }

    /// Returns whether a field is present and not null.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.raw(name).is_some()
    }

    /// Returns the value of a string field, or the JSON text of a field of any other type.
    #[inline(never)]
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        let json = self.raw(name)?;
        Some(serde_json::from_str(json).unwrap_or_else(|_| json.to_owned()))
    }

    /// Returns the [`text`](Self::text) of a field that AWS always sends. If the field is missing
    /// or blank, the error is its name.
    #[inline(never)]
    pub(crate) fn required_text(&self, name: MissingField) -> Result<String, MissingField> {
        self.text(name)
            .filter(|text| !text.trim().is_empty())
            .ok_or(name)
    }

    /// Returns a nested object, which is empty if the field is missing or has another type.
    #[inline(never)]
    pub(crate) fn object(&self, name: &str) -> Self {
        self.raw(name).map(Self::read).unwrap_or_default()
    }

    /// Returns the unparsed elements of an array field.
    #[inline(never)]
    pub(crate) fn list(&self, name: &str) -> Option<Vec<&'a RawValue>> {
        serde_json::from_str(self.raw(name)?).ok()
    }

    /// Returns the elements of an array field as objects.
    #[inline(never)]
    pub(crate) fn objects(&self, name: &str) -> Option<Vec<Self>> {
        let elements = self.list(name)?.into_iter();
        Some(elements.map(|element| Self::read(element.get())).collect())
    }

    /// Returns an array of integers as bytes. Java writes bytes as signed numbers, so -1 is 255.
    #[inline(never)]
    pub(crate) fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        let list = self.list(name)?;
        let low_byte = |element: &&RawValue| {
            let number: i64 = element.get().parse().ok()?;
            Some(number.to_le_bytes()[0])
        };
        list.iter().map(low_byte).collect()
    }

    /// Returns a positive timestamp, rounded to milliseconds since the Unix epoch. For a field in
    /// seconds, `millis_per_unit` is 1000.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a cast from float to integer saturates"
    )]
    #[inline(never)]
    pub(crate) fn timestamp_millis(&self, name: &str, millis_per_unit: f64) -> Option<u64> {
        let number: f64 = serde_json::from_str(&self.text(name)?).ok()?;
        let millis = (number * millis_per_unit + 0.5) as u64;
        (millis > 0).then_some(millis)
    }
}
