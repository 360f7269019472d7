//! Decodes a file that may not be UTF-8. Windows PowerShell saves files as UTF-16, while EDI
//! systems and older editors often use Latin-1.

use std::io::{Write, stderr};

/// Decodes the contents of the file `name`, and removes any byte order mark. Prints a note on
/// standard error if it has to assume Latin-1.
pub fn decode(bytes: &[u8], name: &str) -> Result<String, String> {
    // JSON, YAML and EDI begin with ASCII characters, so the positions of the zero bytes reveal the
    // encoding even without a byte order mark.
    let text = match bytes {
        [_, _, 0, 0, ..] | [0, 0, ..] | [0x1F, 0x8B, ..] | [b'P', b'K', 3, 4, ..] => {
            Err("compressed, binary or UTF-32; save it as UTF-8 text")
        }
        [0xFF, 0xFE, ..] | [_, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xFE, 0xFF, ..] | [0, _, ..] => utf16(bytes, u16::from_be_bytes),
        _ => Ok(utf8_or_latin1(bytes, name)),
    };
    let text = text.map_err(|problem| format!("{name} is {problem}"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn utf16(bytes: &[u8], to_code_unit: fn([u8; 2]) -> u16) -> Result<String, &'static str> {
    let (pairs, rest) = bytes.as_chunks();
    let units: Vec<u16> = pairs.iter().copied().map(to_code_unit).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    text.ok_or("truncated or invalid UTF-16; save it again as UTF-8")
}

/// Decodes `bytes` as UTF-8, and falls back to Latin-1 only for the invalid bytes. If the whole
/// file were read as Latin-1, one stray byte would corrupt every non-ASCII message key in it.
fn utf8_or_latin1(bytes: &[u8], name: &str) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    if text.as_bytes() != bytes {
        // Unlike `eprintln!`, this does not panic if standard error is a closed pipe.
        let _ = writeln!(
            stderr(),
            "note: {name} is not UTF-8 and was read as Latin-1; if it has another encoding, convert it to UTF-8"
        );
    }
    text
}
