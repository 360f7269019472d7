//! Parses YAML as CloudFormation does, and finds the line number of a key.

use super::yaml_limits::Limits;
use saphyr::{
    MarkedYamlOwned as Node, ScalarOwned as Scalar, ScalarStyle, ScanError, YamlDataOwned as Yaml,
    YamlLoader,
};
use saphyr_parser::{Event, Parser, SpannedEventReceiver};
use serde_json::{Map, Value, json};
use std::collections::HashSet;

/// Parsed YAML documents in which each node has its position in the source.
#[derive(Debug, Default)]
pub(crate) struct Marked {
    pub(crate) documents: Vec<Node>,
    /// Each key that its mapping already has, with its line. For such a key, the last value wins.
    pub(crate) duplicate_keys: Vec<(String, usize)>,
}

/// Parses all documents in `text`, and fails if they are nested too deeply or expand too much.
pub(crate) fn read(text: &str) -> Result<Marked, ScanError> {
    let mut loader = YamlLoader::<Node>::default();
    loader.allow_duplicate_keys(true);
    let mut limits = Limits::default();
    let mut keys = Keys::default();
    for event in Parser::new_from_iter(text.chars()) {
        let (mut event, span) = event?;
        let checked = limits.check(&event);
        checked.map_err(|problem| ScanError::new(span.start, problem))?;
        keys.record(&event, span.start.line());
        if let Event::Scalar(scalar, ScalarStyle::Plain, _, None) = &mut event {
            *scalar = from_yaml_1_1(scalar).into();
        }
        loader.on_event(event, span);
    }
    loader.error().cloned().map_or(Ok(()), Err)?;
    Ok(Marked {
        documents: loader.into_documents(),
        duplicate_keys: keys.duplicates,
    })
}

/// Finds duplicate keys in the parser's events, because the loader can only report the first.
#[derive(Default)]
struct Keys {
    /// For each open mapping, its keys and whether its last node was a key. `None` is a sequence.
    open: Vec<Option<(HashSet<String>, bool)>>,
    duplicates: Vec<(String, usize)>,
}

impl Keys {
    fn record(&mut self, event: &Event<'_>, line: usize) {
        if matches!(event, Event::MappingEnd | Event::SequenceEnd) {
            self.open.pop();
        } else if let Some(Some((keys, is_key))) = self.open.last_mut() {
            *is_key = !*is_key;
            if *is_key
                && let Event::Scalar(key, ..) = event
                && !keys.insert(key.to_string())
            {
                self.duplicates.push((key.to_string(), line));
            }
        }
        if matches!(event, Event::MappingStart(..) | Event::SequenceStart(..)) {
            self.open
                .push(matches!(event, Event::MappingStart(..)).then(Default::default));
        }
    }
}

/// Rewrites a YAML 1.1 scalar such as `yes` or `1_000` in its YAML 1.2 form, because CloudFormation
/// reads version 1.1 and our parser reads 1.2.
pub(crate) fn from_yaml_1_1(scalar: &str) -> String {
    let is_number = scalar
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'_');
    match scalar {
        "yes" | "Yes" | "YES" | "on" | "On" | "ON" => "true".to_owned(),
        "no" | "No" | "NO" | "off" | "Off" | "OFF" => "false".to_owned(),
        _ if is_number && !scalar.starts_with('_') => scalar.replace('_', ""),
        _ => scalar.to_owned(),
    }
}

/// Returns the line number for a JSON pointer, or for its nearest ancestor that exists. For a
/// `Properties` key, it returns the line of the enclosing resource's name, which is more
/// informative.
pub(crate) fn line_of(mut node: &Node, pointer: &str) -> usize {
    let mut line = 1;
    for part in pointer.split('/').skip(1) {
        let entry = node
            .data
            .as_mapping()
            .and_then(|mapping| mapping.iter().find(|(name, _)| key_text(name) == part));
        let item = || node.data.as_sequence_get(part.parse().ok()?);
        let Some((name, inner)) = entry.or_else(|| item().zip(item())) else {
            break;
        };
        if part != "Properties" {
            line = name.span.start.line();
        }
        node = inner;
    }
    line
}

/// Converts a YAML node to JSON. CloudFormation's short tags are expanded to their long form, so
/// `!Ref Queue` becomes `{"Ref": "Queue"}`.
pub(crate) fn to_json(node: &Node) -> Value {
    match &node.data {
        Yaml::Value(Scalar::Null) | Yaml::BadValue | Yaml::Alias(_) => Value::Null,
        Yaml::Value(Scalar::Boolean(boolean)) => json!(boolean),
        Yaml::Value(Scalar::Integer(integer)) => json!(integer),
        Yaml::Value(Scalar::FloatingPoint(float)) => json!(float.into_inner()),
        Yaml::Value(Scalar::String(string)) => json!(string),
        Yaml::Representation(text, ..) => json!(text),
        Yaml::Sequence(items) => items.iter().map(to_json).collect(),
        Yaml::Mapping(entries) => {
            let mut object = Map::new();
            for (name, item) in entries {
                let item = to_json(item);
                match (key_text(name), item) {
                    // YAML's merge key. The mapping's own entries take precedence.
                    (name, merged) if name == "<<" => {
                        let sources = merged.as_array().into_iter().flatten().chain([&merged]);
                        for (name, item) in sources.filter_map(Value::as_object).flatten() {
                            object.entry(name).or_insert_with(|| item.clone());
                        }
                    }
                    (name, item) => drop(object.insert(name, item)),
                }
            }
            Value::Object(object)
        }
        Yaml::Tagged(tag, node) => match tag.suffix.as_str() {
            name @ ("Ref" | "Condition") => json!({name: to_json(node)}),
            // A standard YAML tag, such as `!!str`.
            _ if tag.handle != "!" => to_json(node),
            name => json!({format!("Fn::{name}"): to_json(node)}),
        },
    }
}

fn key_text(node: &Node) -> String {
    let name = to_json(node);
    // If keys are nested in keys, their backslashes would double at each level.
    name.as_str()
        .map_or_else(|| name.to_string().replace('\\', ""), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_tags_get_their_long_form_and_anchors_what_they_stand_for() {
        let text = "a: !If [Is, !Ref X, !GetAtt Q.Arn]\nb: &B { c: !Sub 'x-${Y}' }\nd: *B\ne: { <<: *B, f: !!str 1 }\n10: on\n";
        let c = json!({"c": {"Fn::Sub": "x-${Y}"}});
        let read = to_json(&read(text).unwrap().documents[0]);
        assert_eq!(
            read["a"],
            json!({"Fn::If": ["Is", {"Ref": "X"}, {"Fn::GetAtt": "Q.Arn"}]})
        );
        assert_eq!((&read["b"], &read["d"], &read["e"]["c"]), (&c, &c, &c["c"]));
        assert_eq!((&read["e"]["f"], &read["10"]), (&json!("1"), &json!(true)));
    }
}
