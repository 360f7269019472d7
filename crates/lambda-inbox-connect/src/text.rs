//! Decodes a text file. It may be UTF-16, because Windows PowerShell saves files that way.
//!
//! Every consumer links this module, so it uses the standard library instead of `encoding_rs`.

/// Decodes the contents of the file `name` as UTF-8, or as UTF-16 if a byte order mark says so, and
/// removes the mark.
///
/// # Errors
/// A message that names the file, if it has another encoding or is binary.
pub fn decode(bytes: &[u8], name: &str) -> Result<String, String> {
    let text = match bytes.as_chunks() {
        ([[0xFF, 0xFE], pairs @ ..], []) => utf16(pairs, u16::from_le_bytes),
        ([[0xFE, 0xFF], pairs @ ..], []) => utf16(pairs, u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).ok(),
    };
    // UTF-16 without a mark and UTF-32 can decode without an error, but then contain NULs.
    text.filter(|text| !text.contains('\0'))
        .map(|text| text.trim_start_matches('\u{feff}').to_owned())
        .ok_or_else(|| format!("{name} is not UTF-8 text; convert it to UTF-8"))
}

fn utf16(pairs: &[[u8; 2]], to_code_unit: fn([u8; 2]) -> u16) -> Option<String> {
    let units: Vec<u16> = pairs.iter().copied().map(to_code_unit).collect();
    String::from_utf16(&units).ok()
}
