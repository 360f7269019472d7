//! What commands print: for people, or as JSON.

use lambda_inbox_functions::inspect::Count;
use serde::Serialize;
use serde_json::Value;

/// Prints an answer as JSON.
pub(crate) fn json(answer: &impl Serialize) -> Result<(), serde_json::Error> {
    println!("{}", serde_json::to_string_pretty(answer)?);
    Ok(())
}

/// Escapes what would hide or forge lines on a terminal. Keys and errors may have any character in them.
pub(crate) fn make_harmless(answer: &mut Value) {
    match answer {
        Value::String(text) if text.contains(is_harmful) => *text = harmless(text),
        Value::Array(values) => values.iter_mut().for_each(make_harmless),
        Value::Object(fields) => fields.values_mut().for_each(make_harmless),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The same for one text.
pub(crate) fn harmless(text: &str) -> String {
    let escape = |char: char| match is_harmful(char) {
        true => char.escape_debug().to_string(),
        false => char.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Control characters, and those that turn the direction of the text.
fn is_harmful(char: char) -> bool {
    char.is_control() || matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Lines with columns of equal width. The first row is the header.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths.max().unwrap_or_default()
    };
    let widths: [usize; N] = std::array::from_fn(width);
    let mut text = String::new();
    for row in rows {
        let cells = row.iter().zip(widths);
        let cells = cells.map(|(cell, width)| format!("{cell:width$}"));
        text += cells.collect::<Vec<_>>().join("  ").trim_end();
        text.push('\n');
    }
    text
}

/// A time of an answer, such as `2026-12-19T10:04:05.123Z`, without the fraction of its second.
pub(crate) fn time(text: &str) -> String {
    let seconds = text.split('.').next().unwrap_or_default();
    format!("{}Z", seconds.trim_end_matches('Z').replace('T', " "))
}

/// `1 message`, `2 messages`.
pub(crate) fn counted(count: u64, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Marks a count that is a lower bound or an estimate.
pub(crate) fn count(count: Count) -> String {
    match count {
        Count::Exactly(count) => count.to_string(),
        Count::AtLeast(count) => format!("{count}+"),
        Count::About(count) => format!("~{count}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let row = |a: &str, b: &str| [a.to_owned(), b.to_owned()];
        let text = table(&[row("A", "B"), row("Größe", "1"), row("x", "")]);
        assert_eq!(text, "A      B\nGröße  1\nx\n");
    }

    #[test]
    fn what_moves_the_cursor_is_escaped_and_other_text_is_not() {
        let mut answer = serde_json::json!([{ "id": "\u{1b}[2K\n\u{9b}A\u{202e}", "error": "Größe \"7\" \\ 数" }]);
        make_harmless(&mut answer);
        assert_eq!(answer[0]["id"], "\\u{1b}[2K\\n\\u{9b}A\\u{202e}");
        assert_eq!(answer[0]["error"], "Größe \"7\" \\ 数");
    }

    #[test]
    fn times_are_shown_to_the_second() {
        for text in ["2026-12-19T10:04:05.123Z", "2026-12-19T10:04:05Z"] {
            assert_eq!(time(text), "2026-12-19 10:04:05Z");
        }
    }
}
