//! Validates the schema's name. Users choose the name, so it is validated once here, and quoted
//! wherever it is used.

use std::fmt;
use std::str::FromStr;

/// The maximum length of a Postgres identifier in bytes (`NAMEDATALEN` minus one).
pub(crate) const NAME_BYTES_MAX: usize = 63;

/// The schema that contains the inbox's tables. The default is `lambda_inbox`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Schema(String);

impl Schema {
    /// The name of the default schema.
    pub const DEFAULT: &str = "lambda_inbox";

    /// Validates a schema name, which must be an ASCII letter or underscore followed by ASCII
    /// letters, digits, underscores or dollar signs, and at most 63 bytes long. Case is preserved.
    ///
    /// # Errors
    /// [`SchemaError`] for any other name, and for names that Postgres reserves (`pg_...`).
    pub fn new(name: impl Into<String>) -> Result<Self, SchemaError> {
        validate_identifier(name.into())
            .map(Self)
            .map_err(SchemaError)
    }

    /// Returns the name, without quotes.
    pub fn name(&self) -> &str {
        &self.0
    }

    /// Rewrites a script that was written for the default schema to use this schema.
    pub(crate) fn rewrite_script(&self, sql: &str) -> String {
        let default_prefix = format!("{}.", Self::DEFAULT);
        sql.replace("$$", &dollar_quote(""))
            .replace(&default_prefix, &format!("{}.", self.quoted()))
    }

    /// Returns the qualified name of a table in this schema, for use in SQL.
    pub(crate) fn table(&self, table: &str) -> String {
        format!("{}.{table}", self.quoted())
    }

    /// Returns the name in double quotes, for use in SQL.
    pub(crate) fn quoted(&self) -> String {
        format!("\"{}\"", self.0)
    }
}

impl Default for Schema {
    fn default() -> Self {
        Self(Self::DEFAULT.to_owned())
    }
}

impl FromStr for Schema {
    type Err = SchemaError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::new(name)
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the dollar quote `$tag$`, with the tag padded to 63 bytes. A schema or role name may
/// contain dollar signs, but it is too short to contain this whole quote, so it cannot terminate
/// the quoted string.
pub(crate) fn dollar_quote(tag: &str) -> String {
    format!("${tag:_<NAME_BYTES_MAX$}$")
}

/// The schema name is not a valid identifier.
#[derive(thiserror::Error)]
#[error("schema name {0:?} {INVALID_IDENTIFIER}")]
pub struct SchemaError(String);

lambda_inbox_connect::debug_is_text!(SchemaError);

/// Returns `name` as `Ok` if it is a valid identifier, and as `Err` otherwise. A valid identifier
/// contains nothing that needs escaping, so it is safe to interpolate into SQL.
pub(crate) fn validate_identifier(name: String) -> Result<String, String> {
    let mut characters = name.chars();
    let is_first_valid = characters
        .next()
        .is_some_and(|c| c.is_ascii_alphabetic() || c == '_');
    let is_rest_valid = characters.all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '$');
    let is_reserved = name.to_ascii_lowercase().starts_with("pg_");
    if is_first_valid && is_rest_valid && !is_reserved && name.len() <= NAME_BYTES_MAX {
        Ok(name)
    } else {
        Err(name)
    }
}

pub(crate) const INVALID_IDENTIFIER: &str = "is not usable: use a letter or underscore, then letters, digits, \
     underscores or dollar signs, at most 63 bytes, not beginning with pg_";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_identifiers_are_taken_and_quoted() {
        for name in ["lambda_inbox", "Inbox", "_x", "a$1", &"a".repeat(63)] {
            assert_eq!(Schema::new(name).unwrap().quoted(), format!("\"{name}\""));
        }
    }

    #[test]
    fn everything_else_is_refused_with_the_rule() {
        for name in [
            "",
            "1a",
            "a b",
            "a\"b",
            "a;b",
            "a.b",
            "é",
            "pg_x",
            "PG_x",
            &"a".repeat(64),
        ] {
            let error = Schema::new(name).unwrap_err().to_string();
            assert!(error.contains("letters, digits"), "{name}: {error}");
        }
    }
}
