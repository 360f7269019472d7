//! Helpers for character encodings, line ends and whitespace.
//!
//! EDI arrives as UTF-8 or Latin-1, and gateways add byte order marks and blank lines. To find an
//! identity, only the header is decoded to text, and the rest of the body is searched as bytes.

use memchr::memchr2_iter;

const BYTE_ORDER_MARK: &[u8] = b"\xEF\xBB\xBF";

/// The padding characters. The non-breaking space is included because email and web pages convert
/// spaces to it.
pub(crate) const PADDING: [char; 2] = [' ', '\u{a0}'];

/// The byte that encodes a non-breaking space in Latin-1. It is also that character's last byte in
/// UTF-8.
pub(crate) const NON_BREAKING_SPACE: u8 = 0xA0;

/// Ctrl-Z, the DOS end-of-file marker.
pub(crate) const END_OF_FILE: u8 = 0x1A;

/// The encoding in which a header is read. The crate documentation describes how it is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Utf8,
    Latin1,
}

impl Encoding {
    /// Converts `end`, a byte offset in the decoded `text`, to a byte offset in the original bytes.
    pub(crate) fn body_offset(self, text: &str, end: usize) -> usize {
        match self {
            Self::Utf8 => end,
            Self::Latin1 => text.get(..end).unwrap_or(text).chars().count(),
        }
    }
}

/// Returns the longest prefix of `window` that is valid UTF-8.
pub(crate) fn utf8_prefix(window: &[u8]) -> &str {
    let valid = match std::str::from_utf8(window) {
        Ok(text) => return text,
        Err(error) => window.get(..error.valid_up_to()).unwrap_or_default(),
    };
    std::str::from_utf8(valid).unwrap_or_default()
}

/// Decodes Latin-1, whose characters are the first 256 code points of Unicode.
pub(crate) fn decode_latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Splits at every CR and LF, and includes empty lines.
pub(crate) fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let ends = memchr2_iter(b'\r', b'\n', bytes).chain([bytes.len()]);
    let mut from = 0;
    ends.map(move |end| {
        let line = bytes.get(from..end).unwrap_or_default();
        from = end + 1;
        line
    })
}

/// Returns a copy of `bytes` without CR and LF.
pub(crate) fn without_line_ends(bytes: &[u8]) -> Vec<u8> {
    let mut kept = Vec::with_capacity(bytes.len());
    lines(bytes).for_each(|line| kept.extend_from_slice(line));
    kept
}

/// Returns the offset of the first byte at or after `from` that is neither CR nor LF.
pub(crate) fn skip_line_ends(body: &[u8], from: usize) -> usize {
    let rest = body.get(from..).unwrap_or_default();
    from + rest.iter().take_while(|byte| is_cr_or_lf(**byte)).count()
}

pub(crate) fn is_cr_or_lf(byte: u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

/// Skips whitespace and byte order marks, starting at `from`, and returns the new offset.
pub(crate) fn skip_whitespace(body: &[u8], from: usize) -> usize {
    skip_while(body, from, |byte| byte.is_ascii_whitespace())
}

/// Like [`skip_whitespace`], but also skips stray apostrophes, which are tolerated before and after
/// an interchange.
pub(crate) fn skip_filler(body: &[u8], from: usize) -> usize {
    skip_while(body, from, |byte| {
        byte.is_ascii_whitespace() || byte == b'\''
    })
}

/// Returns the length in bytes of the non-breaking space or Ctrl-Z at `at`, if there is one.
pub(crate) fn nbsp_or_eof_len_at(body: &[u8], at: usize) -> Option<usize> {
    match body.get(at..)? {
        [0xC2, NON_BREAKING_SPACE, ..] => Some(2),
        [NON_BREAKING_SPACE | END_OF_FILE, ..] => Some(1),
        _ => None,
    }
}

/// Skips byte order marks and bytes that match `is_skipped`, starting at `at`, and returns the new
/// offset.
fn skip_while(body: &[u8], mut at: usize, is_skipped: impl Fn(u8) -> bool) -> usize {
    while let Some(rest) = body.get(at..) {
        at += match rest.first() {
            Some(&byte) if is_skipped(byte) => 1,
            Some(_) if rest.starts_with(BYTE_ORDER_MARK) => BYTE_ORDER_MARK.len(),
            Some(_) | None => break,
        };
    }
    at
}
