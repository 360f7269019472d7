//! Decodes a text file. It may be UTF-16, because Windows PowerShell saves files that way.

/// Decodes the contents of the file `name` as UTF-8, or as UTF-16 if a byte order mark says so, and
/// removes the mark. A file in another encoding is an error.
pub(crate) fn decode(bytes: &[u8], name: &str) -> Result<String, String> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    // UTF-16 without a mark and UTF-32 can decode without an error, but then contain NULs.
    if is_malformed || text.contains('\0') {
        return Err(format!("{name} is not UTF-8 text; convert it to UTF-8"));
    }
    Ok(text.into_owned())
}
