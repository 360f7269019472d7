//! Defines [`Setting`], which is one row of the [settings table](crate::table), and the helpers
//! that read and parse a setting's value.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// An environment variable. Its `Display` implementation prints the variable's name. Fields that do
/// not apply are empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The variable's name.
    pub name: &'static str,
    /// The default, as a user would type it.
    pub default: &'static str,
    /// A note that the guide shows next to the default, such as "if polling". It says when the
    /// default applies, or describes a default that is not in the `default` field.
    pub when: &'static str,
    /// The values that are allowed.
    pub rule: Rule,
    /// The description in the guide.
    pub text: &'static str,
    /// The Cargo feature that this setting requires.
    pub feature: &'static str,
}

/// How a setting's value is normalized. The string describes the allowed values, for error messages
/// and the guide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The value is used unchanged, because a name or a path may end in a space.
    Exact(&'static str),
    /// Surrounding whitespace is removed. Letter case is kept, because `1m` is a minute and `1M` is
    /// a month.
    Text(&'static str),
    /// Surrounding whitespace is removed, and the value is converted to lower case.
    Word(&'static str),
}

impl Setting {
    /// Returns the description of the allowed values.
    pub fn expected(self) -> &'static str {
        let (Rule::Exact(text) | Rule::Text(text) | Rule::Word(text)) = self.rule;
        text
    }

    /// Normalizes a raw value according to the rule. Returns `None` if the result is empty, in
    /// which case the variable counts as unset.
    pub fn tidy(self, raw: &str) -> Option<String> {
        let value = match self.rule {
            Rule::Exact(_) => raw.to_owned(),
            Rule::Text(_) => raw.trim().to_owned(),
            Rule::Word(_) => raw.trim().to_ascii_lowercase(),
        };
        // YAML turns an unquoted `on` or `off` into `true` or `false`.
        match (self.default, value.to_ascii_lowercase().as_str()) {
            (_, "") => None,
            ("on" | "off", "true") => Some("on".to_owned()),
            ("on" | "off", "false") => Some("off".to_owned()),
            _ => Some(value),
        }
    }

    /// Returns the normalized value from this process's environment, if the variable is set.
    pub fn in_env(self) -> Option<String> {
        self.tidy(&std::env::var(self.name).ok()?)
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Reads and parses environment variables. An invalid value is reported as an error of type `E`.
pub struct Variables<'a, E> {
    /// Returns the raw value of the variable with this name.
    pub read: &'a dyn Fn(&'static str) -> Option<String>,
    /// Creates the error for an invalid value.
    pub invalid: fn(Setting, String) -> E,
}

impl<E> Variables<'_, E> {
    /// Returns the normalized value, if the variable is set.
    pub fn text(&self, setting: Setting) -> Option<String> {
        setting.tidy(&(self.read)(setting.name)?)
    }

    /// Returns the normalized value, or the default if the variable is not set.
    pub fn or_default(&self, setting: Setting) -> String {
        self.text(setting).unwrap_or(setting.default.to_owned())
    }

    /// Parses the value, or the default if the variable is not set. Fails if `parse` returns
    /// `None`.
    pub fn get<T>(&self, setting: Setting, parse: impl Fn(&str) -> Option<T>) -> Result<T, E> {
        let value = self.or_default(setting);
        parse(&value).ok_or_else(|| (self.invalid)(setting, value))
    }

    /// Parses the value if the variable is set, and ignores the default. Fails if `parse` returns
    /// `None`.
    pub fn given<T>(
        &self,
        setting: Setting,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, E> {
        let value = self.text(setting);
        value.map(|_| self.get(setting, parse)).transpose()
    }
}

/// Parses a whole number.
pub fn number<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

/// Parses a number of milliseconds.
pub fn milliseconds(text: &str) -> Option<Duration> {
    number(text).map(Duration::from_millis)
}

/// Parses a number of seconds.
pub fn seconds(text: &str) -> Option<Duration> {
    number(text).map(Duration::from_secs)
}

/// Parses `on` and `off`.
pub fn switch(text: &str) -> Option<bool> {
    one_of(&[("on", true), ("off", false)])(text)
}

/// Returns a parser that accepts only these words, and maps each to its value.
pub fn one_of<T: Copy>(words: &[(&str, T)]) -> impl Fn(&str) -> Option<T> {
    move |text| Some(words.iter().find(|(word, _)| *word == text)?.1)
}
