//! Helpers that format a command's output, as text or as JSON.

use lambda_inbox_functions::inspect::Count;
use serde::Serialize;
use serde_json::Value;

/// Prints a value to standard output as indented JSON.
pub(crate) fn json(value: &impl Serialize) -> Result<(), serde_json::Error> {
    println!("{}", serde_json::to_string_pretty(value)?);
    Ok(())
}

/// Applies [`escape_for_terminal`] to every string value in a JSON document. Message keys and error
/// messages can contain any character.
pub(crate) fn escape_strings(value: &mut Value) {
    match value {
        Value::String(text) if text.contains(needs_escaping) => *text = escape_for_terminal(text),
        Value::Array(values) => values.iter_mut().for_each(escape_strings),
        Value::Object(fields) => fields.values_mut().for_each(escape_strings),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Escapes the characters that could hide or forge lines on a terminal.
pub(crate) fn escape_for_terminal(text: &str) -> String {
    let escape = |char: char| match needs_escaping(char) {
        true => char.escape_debug().to_string(),
        false => char.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Returns whether this is a control character, or one that changes the direction of the text.
fn needs_escaping(char: char) -> bool {
    char.is_control() || matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Quotes an argument of a suggested command, so that the shell reads it as one literal word.
pub(crate) fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Like [`shell_quote`], but omits the quotes if the text has no special characters. Use it for
/// values that rarely need quoting, such as ARNs and paths.
pub(crate) fn shell_quote_if_needed(text: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "-_./:".contains(char);
    match !text.is_empty() && text.chars().all(is_plain) {
        true => text.to_owned(),
        false => shell_quote(text),
    }
}

/// Formats rows as a table, with each column as wide as its widest cell. The first row is the
/// header.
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

/// Formats an RFC 3339 timestamp to the second. For example, `2026-12-19T10:04:05.123Z` becomes
/// `2026-12-19 10:04:05Z`.
pub(crate) fn format_time(timestamp: &str) -> String {
    let seconds = timestamp.split('.').next().unwrap_or_default();
    format!("{}Z", seconds.trim_end_matches('Z').replace('T', " "))
}

/// Quotes a `--consumer` filter for use after a noun, so that the user notices a mistyped name.
pub(crate) fn of_consumer(consumer: Option<&str>) -> String {
    consumer.map_or_else(String::new, |name| format!(" of the consumer {name:?}"))
}

/// Formats a count with its noun, such as `1 message` or `2 messages`.
pub(crate) fn pluralize(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Formats a count, marking a lower bound as `100+` and an estimate as `~100`.
pub(crate) fn format_count(count: Count) -> String {
    match count {
        Count::Exactly(count) => count.to_string(),
        Count::AtLeast(count) => format!("{count}+"),
        Count::About(count) => format!("~{count}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let row = |a: &str, b: &str| [a.to_owned(), b.to_owned()];
        let text = table(&[row("A", "B"), row("Größe", "1"), row("x", "")]);
        assert_eq!(text, "A      B\nGröße  1\nx\n");
    }

    #[test]
    fn what_moves_the_cursor_is_escaped_and_other_text_is_not() {
        let mut answer = serde_json::json!([{ "id": "\u{1b}[2K\n\u{9b}A\u{202e}", "error": "Größe \"7\" \\ 数" }]);
        escape_strings(&mut answer);
        assert_eq!(answer[0]["id"], "\\u{1b}[2K\\n\\u{9b}A\\u{202e}");
        assert_eq!(answer[0]["error"], "Größe \"7\" \\ 数");
    }

    #[test]
    fn the_shell_reads_a_quoted_argument_as_one_unchanged_word() {
        for text in ["Ann's $HOME queue", "notify:$LATEST", "a/b.tfstate", ""] {
            let words = [shell_quote(text), shell_quote_if_needed(text)].join(" ");
            let script = format!("printf '[%s]' {words} end");
            let output = Command::new("sh").args(["-c", &script]).output().unwrap();
            let printed = String::from_utf8_lossy(&output.stdout);
            assert_eq!(printed, format!("[{text}][{text}][end]"));
        }
    }

    #[test]
    fn times_are_shown_to_the_second() {
        for text in ["2026-12-19T10:04:05.123Z", "2026-12-19T10:04:05Z"] {
            assert_eq!(format_time(text), "2026-12-19 10:04:05Z");
        }
    }
}
