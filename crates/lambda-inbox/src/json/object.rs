//! Reads the few fields that we need, each by itself. A typed event fails as a whole if one field has an unusual type, and
//! real events have many: a null priority, a partition as text, a time with a fraction.

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;
use std::marker::PhantomData;

/// The name of a field that an event lacks.
pub(crate) type Lacks = &'static str;

/// The fields of a JSON object in their order. It takes less time and less code than a map.
pub(crate) struct Fields<K, V>(pub(crate) Vec<(K, V)>);

impl<'de, K: Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for Fields<K, V> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_map(Each(PhantomData))
    }
}

struct Each<K, V>(PhantomData<(K, V)>);

impl<'de, K: Deserialize<'de>, V: Deserialize<'de>> Visitor<'de> for Each<K, V> {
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

/// A JSON object whose values are not read yet. Any other JSON is an object without fields.
///
/// Its methods are not inlined, because consumers of SQS link them too.
#[derive(Default)]
pub(crate) struct Object<'a> {
    pub(crate) json: &'a str,
    fields: Vec<(String, &'a RawValue)>,
}

impl<'a> Object<'a> {
    #[inline(never)]
    pub(crate) fn read(json: &'a str) -> Self {
        let fields = serde_json::from_str(json).map_or(Vec::new(), |Fields(all)| all);
        Self { json, fields }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(|(name, _)| name.as_str())
    }

    /// A field's JSON; `None` if it is absent or null.
    #[inline(never)]
    pub(crate) fn raw(&self, name: &str) -> Option<&'a str> {
        let (_, value) = self.fields.iter().rfind(|(it, _)| it == name)?;
        Some(value.get()).filter(|json| *json != "null")
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.raw(name).is_some()
    }

    /// A string's text, or the JSON of any other value.
    #[inline(never)]
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        let json = self.raw(name)?;
        Some(serde_json::from_str(json).unwrap_or_else(|_| json.to_owned()))
    }

    /// Like [`text`](Self::text), for a field that AWS always sends.
    #[inline(never)]
    pub(crate) fn needed(&self, name: Lacks) -> Result<String, Lacks> {
        self.text(name)
            .filter(|it| !it.trim().is_empty())
            .ok_or(name)
    }

    #[inline(never)]
    pub(crate) fn object(&self, name: &str) -> Self {
        self.raw(name).map(Self::read).unwrap_or_default()
    }

    #[inline(never)]
    pub(crate) fn list(&self, name: &str) -> Option<Vec<&'a RawValue>> {
        serde_json::from_str(self.raw(name)?).ok()
    }

    #[inline(never)]
    pub(crate) fn objects(&self, name: &str) -> Option<Vec<Self>> {
        let list = self.list(name)?;
        Some(list.into_iter().map(|it| Self::read(it.get())).collect())
    }

    /// A list of bytes, which Java writes with signs.
    #[inline(never)]
    pub(crate) fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        let list = self.list(name)?;
        let byte = |it: &&RawValue| Some(it.get().parse::<i64>().ok()?.to_le_bytes()[0]);
        list.iter().map(byte).collect()
    }

    /// A time in milliseconds since 1970, from a number of units with so many milliseconds.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it saturates"
    )]
    #[inline(never)]
    pub(crate) fn time(&self, name: &str, unit: f64) -> Option<u64> {
        let number: f64 = serde_json::from_str(&self.text(name)?).ok()?;
        Some((number * unit + 0.5) as u64).filter(|it| *it > 0)
    }
}
