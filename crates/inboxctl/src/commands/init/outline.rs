//! Reads a template by its indentation, which also works for indented JSON. The Node and Python
//! packages have no YAML parser, and `add` must give the same result in all three programs.

use regex_lite::Regex;

/// The text below each key of a mapping, in the template's order.
#[derive(Default)]
pub(super) struct Entries(pub(super) Vec<(String, String)>);

impl Entries {
    pub(super) fn of(text: &str) -> Self {
        let key_line = regex(r#"^(\s*)["']?(\w+)["']?:(.*)"#);
        let mut found: Vec<(String, String)> = Vec::new();
        let mut indent = None;
        for line in text.lines() {
            match key_line.captures(line).map(|groups| groups.extract().1) {
                Some([spaces, key, rest]) if *indent.get_or_insert(spaces) == spaces => {
                    found.push((key.to_owned(), format!("{rest}\n")));
                }
                _ => {
                    if let Some((_, text)) = found.last_mut() {
                        text.extend([line, "\n"]);
                    }
                }
            }
        }
        Self(found)
    }

    /// Returns the text below `key`, or an empty string.
    pub(super) fn text(&self, key: &str) -> &str {
        let entry = self.0.iter().rfind(|(name, _)| name == key);
        entry.map_or("", |(_, text)| text)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.keys().any(|name| name == key)
    }

    pub(super) fn below(&self, key: &str) -> Self {
        Self::of(self.text(key))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(key, _)| key.as_str())
    }
}

pub(super) fn without_comments(text: &str) -> String {
    regex(r"(?m)(^|[ \t])#.*").replace_all(text, "").into()
}

/// Returns the first word after `key`, or an empty string. For `!GetAtt Jobs.Arn`, that is
/// `Jobs.Arn`.
pub(super) fn value<'a>(text: &'a str, key: &str) -> &'a str {
    let pattern = format!(r#"\b{key}["']?:\W*(?:(?:Fn::)?(?:GetAtt|Ref|Sub)\b\W*)?([\w.-]+)"#);
    let word = regex(&pattern)
        .captures(text)
        .and_then(|groups| groups.get(1));
    word.map_or("", |word| word.as_str())
}

/// Returns the logical ID that `key` refers to.
pub(super) fn reference<'a>(text: &'a str, key: &str) -> &'a str {
    value(text, key).split('.').next().unwrap_or_default()
}

pub(super) fn has_type(text: &str, kind: &str) -> bool {
    regex(&format!(r"\bType\W+{kind}\b")).is_match(text)
}

#[expect(clippy::expect_used, reason = "no pattern contains the user's text")]
pub(super) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}
