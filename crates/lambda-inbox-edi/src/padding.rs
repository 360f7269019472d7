//! Normalizes padding that was changed in transit, so that a copy with different padding is still
//! recognised as the same interchange.
//!
//! Mainframes pad lines with spaces, email converts spaces into non-breaking spaces, and DOS
//! programs end a file with Ctrl-Z.

use memchr::memchr2;

use crate::delimiters::{Terminator, is_line_end};
use crate::text::{END_OF_FILE, NON_BREAKING_SPACE, decode_latin1, lines};
use crate::{EdiError, Interchange, Standard, read, x12};

/// The number of characters in ISA, without its terminator.
const ISA_CHARS: usize = 105;

/// Returns the body as UTF-8, with its padding restored to what the standard prescribes. Pass the
/// result to [`line_end_blind`](crate::line_end_blind) to compare two copies. Returns `None` if the
/// body has no readable header, or if nothing suggests that its padding was changed.
///
/// - Non-breaking spaces become spaces.
/// - Whitespace and Ctrl-Z at the end of the body are removed.
/// - If line ends are the segment terminators, the spaces before them are removed. Otherwise these
///   spaces are kept, because they may be data in a wrapped line.
/// - The elements of ISA are padded to their full width.
pub fn without_padding(body: &[u8]) -> Option<Vec<u8>> {
    let header = read::first_header(body).ok()?;
    let content = body.get(header.fixed_segment.start..)?;
    let is_x12 = header.interchange.standard() == Standard::X12;
    let is_short = is_x12 && header.fixed_segment.len() < ISA_CHARS;
    if !is_short && !may_be_padded(content) {
        return None;
    }
    // If the body mixes two encodings, its header may be unreadable after decoding. The content is
    // then returned unchanged.
    Some(normalize_padding(content, is_x12).map_or_else(|| content.to_vec(), String::into_bytes))
}

/// Decodes `content` and applies the rules of [`without_padding`]. Returns `None` if the decoded
/// text has no readable header.
fn normalize_padding(content: &[u8], is_x12: bool) -> Option<String> {
    let text = std::str::from_utf8(content).map_or_else(|_| decode_latin1(content), str::to_owned);
    let text = text.replace('\u{a0}', " ");
    let header = read::first_header(text.as_bytes()).ok()?;
    let fixed_segment = text.get(header.fixed_segment.clone())?;
    let mut normalized = if is_x12 {
        let isa = fixed_segment.trim_end_matches(' ').replace(is_line_end, "");
        x12::pad_to_full_width(&isa).unwrap_or(isa)
    } else {
        // A space at the end of UNA is one of its service characters, so it is not trimmed.
        fixed_segment.to_owned()
    };
    let is_filler = |c: char| c.is_ascii_whitespace() || c == char::from(END_OF_FILE);
    let rest = text
        .get(header.fixed_segment.end..)?
        .trim_end_matches(is_filler);
    match header.delimiters.terminator {
        Terminator::Char(_) => normalized.push_str(rest),
        Terminator::LineEnd => {
            for line in rest.split(is_line_end) {
                normalized.push_str(line.trim_end_matches(' '));
                normalized.push('\n');
            }
        }
    }
    Some(normalized)
}

fn may_be_padded(content: &[u8]) -> bool {
    memchr2(NON_BREAKING_SPACE, END_OF_FILE, content).is_some()
        || lines(content).any(|line| line.ends_with(b" "))
}

/// Like [`first_header`](crate::first_header), but ids keep their trailing non-breaking spaces, and
/// the EDIFACT control reference (0020) keeps the spaces that pad its line. Use this only to look
/// up keys that an earlier release stored with that padding.
///
/// # Errors
/// The same as for [`first_header`](crate::first_header).
pub fn padded_header(body: &[u8]) -> Result<Interchange, EdiError> {
    read::first_header(body).map(|header| header.interchange)
}
