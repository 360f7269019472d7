//! Encodes values as SQL literals.
//!
//! BEGIN and the claim are sent as one simple query, which cannot have parameters. The values are
//! therefore inlined, and must not be able to change the meaning of the SQL. Printable ASCII other
//! than the single quote and the backslash is written unchanged, and every other character as a
//! Unicode escape. Such a literal has the same meaning under every `client_encoding` and
//! `standard_conforming_strings`, and no value can terminate it.
//!
//! Because keys are inlined, they may appear in the server's log of failed statements. A claim
//! never inlines a message body. A message fails if its key contains a character that the
//! database's encoding cannot represent.

use std::fmt::Write;

/// The arguments of one statement, as constant SQL expressions. Each builder method appends one
/// argument, which is NULL for `None`. The server infers the arguments' types from the statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arguments(Vec<String>);

impl Arguments {
    pub(crate) fn literals(&self) -> &[String] {
        &self.0
    }

    fn push(mut self, sql: Option<String>) -> Self {
        self.0.push(sql.unwrap_or_else(|| "NULL".to_owned()));
        self
    }

    pub(crate) fn text(self, value: Option<&str>) -> Self {
        let literal = |value: &str| {
            let mut sql = String::with_capacity(value.len() + 3);
            sql.push_str("E'");
            push_escaped(&mut sql, value);
            sql.push('\'');
            sql
        };
        self.push(value.map(literal))
    }

    pub(crate) fn number(self, value: Option<i64>) -> Self {
        self.push(value.map(|value| format!("'{value}'")))
    }

    pub(crate) fn bytes(self, value: &[u8]) -> Self {
        self.push(Some(format!(r"E'\\x{}'", hex::encode(value))))
    }

    pub(crate) fn texts<'a>(self, values: impl Iterator<Item = Option<&'a str>>) -> Self {
        self.array(values, |sql, value| {
            sql.push('"');
            push_element(sql, value);
            sql.push('"');
        })
    }

    /// Like [`texts`](Self::texts), but without NULLs, and faster for long lists, because the
    /// server splits a comma-separated string in half the time that it takes to parse an array
    /// literal. Falls back to an array literal if a value is empty, contains a comma or needs
    /// escaping.
    pub(crate) fn bulk_texts(self, values: &[&str]) -> Self {
        let can_join = |value: &&str| !value.is_empty() && is_plain_without(value, b',');
        if !values.iter().all(can_join) {
            return self.texts(values.iter().copied().map(Some));
        }
        self.push(Some(string_to_array_sql(&values.join(","))))
    }

    pub(crate) fn numbers(self, values: impl Iterator<Item = Option<i64>>) -> Self {
        self.array(values, |sql, value| {
            // Writing into a String cannot fail.
            let _ = write!(sql, "{value}");
        })
    }

    pub(crate) fn byte_strings<'a>(self, values: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut list = String::new();
        for value in values {
            list.push_str(r"\\x");
            push_hex(&mut list, value);
            list.push(',');
        }
        list.pop();
        self.push(Some(string_to_array_sql(&list) + "::bytea[]"))
    }

    /// Like [`texts`](Self::texts), but as a `bytea[]` of UTF-8, for text with characters that the
    /// database's encoding may lack.
    pub(crate) fn utf8_texts<'a>(self, values: impl Iterator<Item = Option<&'a str>>) -> Self {
        self.array(values, |sql, value| {
            // The string literal and the array literal each remove half of the backslashes.
            sql.push_str(r"\\\\x");
            push_hex(sql, value.as_bytes());
        })
    }

    fn array<T>(
        self,
        values: impl Iterator<Item = Option<T>>,
        push: impl Fn(&mut String, T),
    ) -> Self {
        let mut sql = String::from("E'{");
        for (index, value) in values.enumerate() {
            if index > 0 {
                sql.push(',');
            }
            match value {
                Some(value) => push(&mut sql, value),
                None => sql.push_str("NULL"),
            }
        }
        sql.push_str("}'");
        self.push(Some(sql))
    }
}

/// Returns SQL that splits an already escaped, comma-separated list into an array.
fn string_to_array_sql(list: &str) -> String {
    format!("pg_catalog.string_to_array(E'{list}'::text, ','::text)")
}

/// Appends `value` in hexadecimal. `hex::encode` would allocate, and take five times as long.
fn push_hex(sql: &mut String, value: &[u8]) {
    for part in value.chunks(64) {
        let mut digits = [0; 128];
        let digits = &mut digits[..part.len() * 2];
        // Neither call can fail, because the buffer has the exact length and hex digits are ASCII.
        let _ = hex::encode_to_slice(part, digits);
        sql.push_str(str::from_utf8(digits).unwrap_or_default());
    }
}

/// Returns whether a byte can appear in a literal without being escaped.
fn is_plain(byte: u8) -> bool {
    matches!(byte, b' '..=b'~') && byte != b'\'' && byte != b'\\'
}

/// Returns whether `value` needs no escaping and does not contain the byte `excluded`.
fn is_plain_without(value: &str, excluded: u8) -> bool {
    // Unlike `all`, `fold` has no early exit, so the compiler can vectorize the loop.
    let bytes = value.bytes();
    bytes.fold(true, |all, byte| all & is_plain(byte) & (byte != excluded))
}

fn push_escaped(sql: &mut String, value: &str) {
    if value.bytes().all(is_plain) {
        return sql.push_str(value);
    }
    for c in value.chars() {
        match u8::try_from(c) {
            Ok(byte) if is_plain(byte) => sql.push(c),
            // Writing into a String cannot fail.
            _ => {
                let _ = match u32::from(c) {
                    code @ 0..=0xFFFF => write!(sql, "\\u{code:04x}"),
                    code => write!(sql, "\\U{code:08x}"),
                };
            }
        }
    }
}

/// Appends an array element, which is escaped first for the array syntax and then for the enclosing
/// literal.
fn push_element(sql: &mut String, value: &str) {
    if is_plain_without(value, b'"') {
        sql.push_str(value);
    } else {
        let value = value.replace('\\', r"\\").replace('"', r#"\""#);
        push_escaped(sql, &value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_testkit::postgres::TestDatabase;
    use sqlx::{AssertSqlSafe, Row};

    /// Strings that could terminate a literal, an array element or an array, and non-ASCII
    /// characters.
    const AWKWARD: [&str; 12] = [
        "plain-0a",
        "it's; COMMIT; --",
        r"C:\new\'",
        "\\",
        "\"quoted\", {braces}",
        "NULL",
        " ",
        "tab\tline\r\n",
        "\u{1}\u{7f}",
        "gr\u{fc}n \u{20ac}",
        "\u{1f980}",
        "$1 $$ ${x} \u{feff}",
    ];

    #[tokio::test]
    async fn every_text_arrives_as_it_is_whatever_the_session_is_set_to() {
        let database = TestDatabase::create().await.unwrap();
        let mut pg = database.connect().await.unwrap();
        for settings in [
            "RESET ALL",
            "SET standard_conforming_strings = off; SET backslash_quote = on",
            // In SJIS, a multi-byte character can contain the byte of a backslash.
            "SET client_encoding = 'SJIS'",
            "SET client_encoding = 'LATIN1'",
        ] {
            sqlx::raw_sql(settings).execute(&mut pg).await.unwrap();
            let mut arguments = Arguments::default();
            for text in AWKWARD {
                arguments = arguments.text(Some(text));
            }
            let arguments = arguments
                .texts(AWKWARD.into_iter().map(Some).chain([None]))
                .bytes(&[0, 39, 92, 255])
                .byte_strings([&[39, 92][..], &[]].into_iter())
                .numbers([Some(-1), None].into_iter());
            let expected: Vec<String> = AWKWARD.map(hex::encode).into();
            let (texts, arrays) = arguments.literals().split_at(AWKWARD.len());
            for (literal, expected) in texts.iter().zip(&expected) {
                let sql = format!("SELECT encode(convert_to({literal}, 'UTF8'), 'hex')");
                let row = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_one(&mut pg).await;
                assert_eq!(&row.unwrap().get::<String, _>(0), expected, "{settings}");
            }
            let sql = format!(
                "SELECT (SELECT string_agg(coalesce(encode(convert_to(t, 'UTF8'), 'hex'), '-'), ' ') \
                 FROM unnest({}::text[]) t), encode({}::bytea, 'hex'), \
                 (SELECT string_agg(encode(b, 'hex'), ',') FROM unnest({}::bytea[]) b), \
                 {}::int8[]::text",
                arrays[0], arrays[1], arrays[2], arrays[3]
            );
            let row = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_one(&mut pg).await;
            let row = row.unwrap();
            assert_eq!(row.get::<String, _>(0), format!("{} -", expected.join(" ")));
            assert_eq!(row.get::<String, _>(1), "00275cff");
            assert_eq!(row.get::<String, _>(2), "275c,");
            assert_eq!(row.get::<String, _>(3), "{-1,NULL}");
        }
    }

    #[tokio::test]
    async fn words_arrive_as_they_are_whether_the_server_can_split_them_or_not() {
        let database = TestDatabase::create().await.unwrap();
        let mut pg = database.connect().await.unwrap();
        let pairs = AWKWARD.map(|text| vec!["a", text]);
        for words in pairs.into_iter().chain([vec![], vec![""], vec!["a,b"]]) {
            let arguments = Arguments::default().bulk_texts(&words);
            let sql = format!("SELECT {}::text[]", arguments.literals()[0]);
            let found = sqlx::query_scalar(AssertSqlSafe(sql)).fetch_one(&mut pg);
            let found: Vec<String> = found.await.unwrap();
            assert_eq!(found, words);
        }
    }

    #[test]
    fn a_literal_is_printable_ascii() {
        let arguments = Arguments::default().texts(AWKWARD.into_iter().map(Some));
        for literal in arguments.literals() {
            assert!(
                literal.bytes().all(|byte| matches!(byte, b' '..=b'~')),
                "{literal}"
            );
        }
    }
}
