//! JSON as it is written. A `Value` would round numbers and lose repeated fields.

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Deserializer, from_str};
use std::fmt;

/// The same JSON as a relay might write it: other white space, another order of fields, other escapes. `None` if it is not
/// JSON, or nested so deeply that it counts byte for byte.
pub fn respelt(text: &str) -> Option<String> {
    write(from_str::<&RawValue>(text).ok()?.get(), 100)
}

/// The value of a field that an object has exactly once.
pub fn field<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut found = fields(object)?.into_iter().filter(|it| it.0 == name);
    let (_, value) = found.next()?;
    found.next().is_none().then(|| value.get())
}

/// The same, if the value is a text.
pub fn text(object: &str, name: &str) -> Option<String> {
    from_str(field(object, name)?).ok()
}

fn write(text: &str, depth: usize) -> Option<String> {
    let depth = depth.checked_sub(1)?;
    let mut parts = Vec::new();
    Some(match text.as_bytes()[0] {
        b'{' => {
            let mut fields = fields(text)?;
            fields.sort_by(|a, b| b.0.cmp(&a.0));
            for (name, value) in fields {
                let value = write(value.get(), depth)?;
                parts.push(format!("{} :\t{value}", escaped(&name)));
            }
            format!(" {{ {} }}\n", parts.join(",\r\n"))
        }
        b'[' => {
            for value in from_str::<Vec<&RawValue>>(text).ok()? {
                parts.push(write(value.get(), depth)?);
            }
            format!(" [ {} ]\n", parts.join(" , "))
        }
        b'"' => escaped(&from_str::<String>(text).ok()?),
        _ => text.to_owned(),
    })
}

fn escaped(text: &str) -> String {
    let mut json = String::from('"');
    for unit in text.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii_alphanumeric() || byte == b':' => json.push(byte.into()),
            _ => json.push_str(&format!("\\u{unit:04X}")),
        }
    }
    json + "\""
}

fn fields(object: &str) -> Option<Vec<(String, &RawValue)>> {
    Deserializer::from_str(object).deserialize_map(Fields).ok()
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
