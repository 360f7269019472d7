//! Relays re-serialise JSON: they reorder fields, change white space and spell characters in another way. The canonical
//! form ignores these differences, and no others. Numbers stay as they were written, because reading them as floats
//! could change them.

use serde_json::value::RawValue;
use std::borrow::Cow;

/// The deepest nesting that serde_json reads. Deeper bodies are hashed as bytes.
const DEPTH_MAX: usize = 128;

/// A text without the byte order mark that Windows programs put before it. A reader of JSON may ignore the mark (RFC 8259,
/// section 8.1), but neither serde_json nor Postgres does.
pub fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Writes the canonical form of `text` to `out`: no white space, fields sorted by name, strings with
/// one spelling for each character. Equal field names keep their order.
///
/// Leaves out the fields at the paths in `ignored`. A path lists field names from the outermost object inwards, and leads
/// through lists into each of their elements.
///
/// Returns `None` if `text` is not JSON, has strings that are not valid Unicode, or is nested deeper than 128. `out` is
/// then in an unspecified state.
pub(crate) fn write(text: &str, ignored: &[&[String]], out: &mut Vec<u8>) -> Option<()> {
    let text = text.trim_ascii();
    match text.as_bytes().first()? {
        // Reading the fields or elements proves that the text is JSON.
        b'{' | b'[' => write_value(text, ignored, DEPTH_MAX, out),
        _ => write_value(
            serde_json::from_str::<&RawValue>(text).ok()?.get(),
            ignored,
            DEPTH_MAX,
            out,
        ),
    }
}

fn write_value(text: &str, ignored: &[&[String]], depth: usize, out: &mut Vec<u8>) -> Option<()> {
    match text.as_bytes().first()? {
        b'{' => write_object(text, ignored, depth.checked_sub(1)?, out),
        b'[' => write_array(text, ignored, depth.checked_sub(1)?, out),
        b'"' => {
            let Text(string) = serde_json::from_str(text).ok()?;
            write_string(&string, out)
        }
        _ => {
            out.extend_from_slice(text.as_bytes());
            Some(())
        }
    }
}

fn write_object(text: &str, ignored: &[&[String]], depth: usize, out: &mut Vec<u8>) -> Option<()> {
    let Fields(mut fields) = serde_json::from_str(text).ok()?;
    // A stable sort: fields of one name keep their order, so that {"a":1,"a":2} stays what it is.
    fields.sort_by(|(a, _), (b, _)| a.cmp(b));
    let is_ignored = |name: &str| {
        ignored
            .iter()
            .any(|path| matches!(path, [last] if last == name))
    };
    fields.retain(|(name, _)| !is_ignored(name));
    out.push(b'{');
    for (index, (name, value)) in fields.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_string(name, out)?;
        out.push(b':');
        let within = ignored.iter().filter_map(|path| match path {
            [first, rest @ ..] if first == name => Some(rest),
            _ => None,
        });
        write_value(value.get(), &within.collect::<Vec<_>>(), depth, out)?;
    }
    out.push(b'}');
    Some(())
}

fn write_array(text: &str, ignored: &[&[String]], depth: usize, out: &mut Vec<u8>) -> Option<()> {
    let values: Vec<&RawValue> = serde_json::from_str(text).ok()?;
    out.push(b'[');
    for (index, value) in values.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_value(value.get(), ignored, depth, out)?;
    }
    out.push(b']');
    Some(())
}

fn write_string(string: &str, out: &mut Vec<u8>) -> Option<()> {
    serde_json::to_writer(&mut *out, string).ok()
}

/// A string that is copied only if it has escapes.
#[derive(serde::Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// An object's fields in the order written; a map would lose repeated names.
struct Fields<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'de> serde::Deserialize<'de> for Fields<'de> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = Fields<'de>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(
                self,
                mut map: A,
            ) -> Result<Self::Value, A::Error> {
                let mut fields = Vec::with_capacity(map.size_hint().unwrap_or(0));
                while let Some((Text(name), value)) = map.next_entry()? {
                    fields.push((name, value));
                }
                Ok(Fields(fields))
            }
        }
        deserializer.deserialize_map(Visitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical(text: &str) -> Option<String> {
        let mut out = Vec::new();
        write(text, &[], &mut out)?;
        Some(String::from_utf8(out).unwrap())
    }

    #[test]
    fn field_order_white_space_and_spelling_of_characters_do_not_matter() {
        let cases = [
            (
                r#"{ "b" : 2,"a": [ 1 , {"d":4,"c":3} ] }"#,
                r#"{"a":[1,{"c":3,"d":4}],"b":2}"#,
            ),
            (r#""\u0041\/\u00e9""#, "\"A/\u{e9}\""),
            ("  null\n", "null"),
            (r#"{"a":"left\u0000right"}"#, r#"{"a":"left\u0000right"}"#),
        ];
        for (text, expected) in cases {
            assert_eq!(canonical(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn ignored_fields_are_left_out_also_in_lists() {
        let text = r#"{"id":1,"sent":2,"items":[{"id":1,"at":2},{"at":3,"by":{"at":4}}],"at":5}"#;
        let path = |names: &[&str]| {
            names
                .iter()
                .map(|name| (*name).to_owned())
                .collect::<Vec<_>>()
        };
        let paths = [
            path(&["sent"]),
            path(&["items", "at"]),
            path(&["id", "nothing"]),
        ];
        let mut out = Vec::new();
        let paths: Vec<_> = paths.iter().map(Vec::as_slice).collect();
        write(text, &paths, &mut out).unwrap();
        let expected = r#"{"at":5,"id":1,"items":[{"id":1},{"by":{"at":4}}]}"#;
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn numbers_and_repeated_fields_stay_as_written() {
        for text in [
            r#"{"id":12345678901234567890123}"#,
            "1e2",
            "100",
            "-0",
            r#"{"a":1,"a":2}"#,
        ] {
            assert_eq!(canonical(text).as_deref(), Some(text));
        }
    }

    #[test]
    fn what_is_not_json_has_no_canonical_form() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        let half_a_surrogate = r#"{"note":"\ud83d"}"#;
        for text in ["", "{", "UNB+UNOA", "1 2", half_a_surrogate, &deep] {
            assert_eq!(canonical(text), None, "{text}");
        }
    }
}
