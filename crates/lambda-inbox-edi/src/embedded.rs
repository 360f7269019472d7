//! Finds a header in the middle of a segment. A header ends up there when a truncated interchange
//! is directly followed by the next one.
//!
//! In the middle of a segment, text counts as a header only if it cannot be data. It must either
//! follow a line end, or use the enclosing interchange's element separator without escaping it. So
//! if a value quotes a header that has different separators, that header is treated as data.

use std::ops::Range;
use std::sync::LazyLock;

use memchr::memmem::Finder;

use crate::delimiters::Delimiter;
use crate::header::Header;
use crate::read;
use crate::text::is_cr_or_lf;

/// The searchers for the header tags. They are built once, because a body may contain thousands of
/// interchanges, and building a searcher costs more than using it.
static TAG_FINDERS: LazyLock<[Finder<'static>; 3]> =
    LazyLock::new(|| [Finder::new("ISA"), Finder::new("UNA"), Finder::new("UNB")]);

/// Returns the offset of the first header that starts within `range` of the body. `outer` is the
/// header of the enclosing interchange.
pub(crate) fn find_header(body: &[u8], range: Range<usize>, outer: &Header) -> Option<usize> {
    let region = body.get(range.clone())?;
    let first_match = |tag: &Finder<'static>| {
        tag.find_iter(region)
            .map(|offset| range.start + offset)
            .find(|&at| is_header(body, at, outer))
    };
    TAG_FINDERS.iter().filter_map(first_match).min()
}

fn is_header(body: &[u8], at: usize, outer: &Header) -> bool {
    // Most candidates are words such as ISABEL, which this check rules out.
    if body.get(at + 3).is_none_or(u8::is_ascii_alphanumeric) {
        return false;
    }
    let cannot_be_data = follows_line_end(body, at)
        || (outer.delimiters.element.is_at(body, at + 3) && !is_part_of_value(body, at, outer));
    cannot_be_data
        && begins_like_a_header(body.get(at..).unwrap_or_default())
        && read::header_at(body, at).is_ok_and(|header| header.is_definitely_header)
}

/// Returns whether the first few bytes could be those of a header. Without this cheap check, each
/// word such as `LAGUNA+` or `VISA*` would be parsed as a header.
fn begins_like_a_header(text: &[u8]) -> bool {
    if let Some(rest) = text.strip_prefix(b"ISA") {
        return has_plausible_isa_layout(rest);
    }
    // Look for the tag UNB and its syntax identifier (S001), ignoring the delimiters. Together they
    // are 8 alphanumeric characters, such as `UNBUNOC3`. A preceding UNA segment adds up to 5 more
    // (its tag, and its decimal mark and reserved character, which may be alphanumeric), so search
    // the first 13.
    let alphanumerics: [u8; 13] =
        first_bytes(text.iter().filter(|byte| byte.is_ascii_alphanumeric()));
    alphanumerics
        .windows(8)
        .any(|unb| matches!(unb, [b'U', b'N', b'B', .., b'A'..=b'Z', b'0'..=b'9']))
}

/// Returns whether the separators are placed so that ISA01 and ISA03 have two characters each, as
/// in a real header. `text` begins with the element separator after the tag.
fn has_plausible_isa_layout(text: &[u8]) -> bool {
    let start: [u8; 18] = first_bytes(text.iter().filter(|byte| !is_cr_or_lf(**byte)));
    let has_two_char_element_after = |at: usize| start[at] == start[0] && start[at + 3] == start[0];
    // If the padding of ISA02 was shortened, ISA03 starts before its standard offset.
    let after_short_isa02 = (4..14).find(|&at| start[at] == start[0]);
    // Skip the check for non-ASCII text, whose byte offsets may differ from its character offsets.
    !start.is_ascii()
        || (has_two_char_element_after(0)
            && (has_two_char_element_after(14)
                || after_short_isa02.is_some_and(has_two_char_element_after)))
}

/// Returns the first `N` bytes, padded with zeros.
fn first_bytes<'a, const N: usize>(mut bytes: impl Iterator<Item = &'a u8>) -> [u8; N] {
    std::array::from_fn(|_| bytes.next().copied().unwrap_or_default())
}

/// Returns whether only whitespace lies between a line end and `at`.
fn follows_line_end(body: &[u8], at: usize) -> bool {
    let before = body.get(..at).unwrap_or_default();
    let text = before.trim_ascii_end();
    before
        .get(text.len()..)
        .is_some_and(|whitespace| memchr::memchr2(b'\r', b'\n', whitespace).is_some())
}

/// Returns whether the tag at `at` is part of a value, because its first character or the character
/// before it is escaped with the release character (EDIFACT's escape character), as in `?UNB` or
/// `?'UNB`.
fn is_part_of_value(body: &[u8], at: usize, outer: &Header) -> bool {
    let Some(release) = outer.delimiters.release else {
        return false;
    };
    let before = at.saturating_sub(1);
    is_escaped(body, at, &release)
        || (!release.is_at(body, before) && is_escaped(body, before, &release))
}

/// Returns whether the character at `at` is escaped. A doubled release character is a literal one,
/// so only an odd number of them escapes the next character.
fn is_escaped(body: &[u8], at: usize, release: &Delimiter) -> bool {
    let mut before = body.get(..at).unwrap_or_default();
    let mut count = 0_usize;
    while let Some(rest) = before.strip_suffix(release.as_bytes()) {
        before = rest;
        count += 1;
    }
    count % 2 == 1
}
