//! Finds the interchanges in a body.
//!
//! If two interchanges shared one key, one of them would be lost. A header can therefore serve as
//! the key only if the body contains a single interchange, and verifying that requires reading the
//! whole body. Comparing the last trailer with the header is not enough, because a second
//! interchange may have the same control number, or no trailer. So [`identity`] scans the segments
//! up to the trailer, at memory speed. [`first_header`] is for callers that do not need this
//! guarantee.
//!
//! An interchange ends at whichever of these comes first:
//!
//! - Its trailer, IEA or UNZ, at the start of a segment. The trailer's control number is ignored,
//!   and its terminator may be missing. Only another interchange may follow it.
//! - A header of the same standard at the start of a segment, even if the rest of that header is
//!   unreadable. This is `UNA`, or `ISA` or `UNB` with the current element separator.
//! - Any other header at the start of a segment, if it is complete and readable.
//! - A complete header in the middle of a segment, if it follows a line end or uses the current
//!   element separator. This happens when two files are concatenated. A UNB must then also have a
//!   well-formed syntax identifier (S001) and a numeric date (S004), as ISO 9735 requires, so that
//!   ordinary elements cannot be mistaken for a header.
//! - The end of the body. A missing trailer is not an error.
//!
//! Anywhere else, the letters `ISA` and `UNB` are data. That includes a tag that follows an escaped
//! terminator. Tags are recognised across hard line wraps. Binary data (X12 BIN and BDS, EDIFACT
//! UNO) is scanned like any other data, instead of being skipped by its declared length. If it
//! happens to look like a trailer or a header, the body is rejected rather than misread.

use crate::delimiters::{Delimiters, Terminator};
use crate::embedded;
use crate::header::Header;
use crate::read;
use crate::segments::{Segment, Segments};
use crate::text::{is_cr_or_lf, nbsp_or_eof_len_at, skip_filler};
use crate::{EdiError, Excerpt, Interchange, Standard};

/// The maximum size of a tag and the separator after it, allowing for line ends in between.
const TAG_BYTES_MAX: usize = 16;

/// How many bytes [`identities`] searches at first when it looks for the end of an interchange.
const INITIAL_SEARCH_LEN: usize = 256;

/// Returns the identity of the body's first interchange, reading only its header.
///
/// This does not check for a second interchange, so use [`identity`] for keys. It reads at most 2
/// KiB after leading whitespace, regardless of the body's size.
///
/// # Errors
/// [`EdiError::Empty`], [`EdiError::NotAnInterchange`], [`EdiError::Header`].
pub fn first_header(body: &[u8]) -> Result<Interchange, EdiError> {
    read::first_header(body).map(Header::identity)
}

/// Returns the identity of the body's only interchange.
///
/// # Errors
/// The errors of [`first_header`], [`EdiError::TrailingContent`], and
/// [`EdiError::SeveralInterchanges`] even if the second interchange is unreadable.
pub fn identity(body: &[u8]) -> Result<Interchange, EdiError> {
    let header = read::first_header(body)?;
    match find_next_header(body, &header, body.len())? {
        Some(at) => Err(EdiError::SeveralInterchanges { at }),
        None => Ok(header.identity()),
    }
}

/// Returns the identities of all interchanges in the body, in order. The list is never empty.
///
/// # Errors
/// The errors of [`first_header`] for any of the headers, and [`EdiError::TrailingContent`]. If any
/// part of the body is unreadable, no identities are returned.
pub fn identities(body: &[u8]) -> Result<Vec<Interchange>, EdiError> {
    let mut header = read::first_header(body)?;
    let mut found = Vec::new();
    loop {
        let next = find_next_header(body, &header, INITIAL_SEARCH_LEN)?;
        found.push(header.identity());
        let Some(at) = next else { return Ok(found) };
        header = read::header_at(body, at)?;
    }
}

/// Returns the offset at which the next interchange starts, if there is one.
///
/// The search first covers `search_len` bytes after `header`, and quadruples that length until it
/// finds a boundary. Searching the whole rest of the body for each of many truncated interchanges
/// would take quadratic time.
fn find_next_header(
    body: &[u8],
    header: &Header,
    mut search_len: usize,
) -> Result<Option<usize>, EdiError> {
    let after_trailer = loop {
        let limit = header.end.saturating_add(search_len).min(body.len());
        match find_boundary(body, header, limit) {
            Boundary::Header(at) => return Ok(Some(at)),
            Boundary::Trailer(trailer_end) => {
                break skip_after_trailer(body, trailer_end, &header.delimiters.terminator);
            }
            Boundary::None if limit == body.len() => return Ok(None),
            Boundary::None => search_len = search_len.saturating_mul(4),
        }
    };
    match body.get(after_trailer..).unwrap_or_default() {
        [] => Ok(None),
        rest if starts_with_header_tag(rest) => Ok(Some(after_trailer)),
        rest => Err(EdiError::TrailingContent {
            at: after_trailer,
            start: Excerpt::of(rest),
        }),
    }
}

/// Skips the bytes that are tolerated after a trailer: whitespace, byte order marks, apostrophes,
/// padding and stray terminators.
fn skip_after_trailer(body: &[u8], trailer_end: usize, terminator: &Terminator) -> usize {
    let mut at = skip_filler(body, trailer_end);
    while let Some(len) = terminator
        .len_at(body, at)
        .or_else(|| nbsp_or_eof_len_at(body, at))
    {
        at = skip_filler(body, at + len);
    }
    at
}

/// The end of an interchange.
enum Boundary {
    /// The next header starts at this offset.
    Header(usize),
    /// The trailer ends at this offset, which is after its terminator.
    Trailer(usize),
    None,
}

/// Returns the first boundary between `header` and the offset `limit`.
fn find_boundary(body: &[u8], header: &Header, limit: usize) -> Boundary {
    let mut boundary = Boundary::None;
    let mut end = limit;
    for segment in Segments::new(
        body.get(..limit).unwrap_or(body),
        header.end,
        &header.delimiters,
    ) {
        // All header and trailer tags begin with one of these letters.
        if !matches!(body.get(segment.start), Some(b'I' | b'U')) {
            continue;
        }
        // A segment that is truncated at `limit` may appear to have a different tag. For example,
        // UNABLE could become UNA. So check for a header only if the segment is complete, or long
        // enough to include its whole tag.
        let is_complete = segment.end < limit || limit == body.len();
        if (is_complete || limit - segment.start > TAG_BYTES_MAX)
            && starts_interchange(body, segment, header)
        {
            boundary = Boundary::Header(segment.start);
            end = segment.start;
            break;
        }
        if is_complete && is_trailer(body, segment, header) {
            boundary = Boundary::Trailer(segment.after_terminator);
            end = segment.after_terminator;
            break;
        }
    }
    embedded::find_header(body, header.end..end, header).map_or(boundary, Boundary::Header)
}

fn starts_interchange(body: &[u8], segment: Segment, header: &Header) -> bool {
    let content = body.get(segment.start..segment.end).unwrap_or_default();
    let is_same_standard = match header.interchange.standard() {
        Standard::X12 => has_tag(content, b"ISA", &header.delimiters),
        Standard::Edifact => has_tag(content, b"UNB", &header.delimiters) || is_una(content),
    };
    is_same_standard
        || (starts_with_header_tag(content) && read::header_at(body, segment.start).is_ok())
}

fn is_trailer(body: &[u8], segment: Segment, header: &Header) -> bool {
    let content = body.get(segment.start..segment.end).unwrap_or_default();
    match header.interchange.standard() {
        Standard::X12 => has_tag(content, b"IEA", &header.delimiters),
        Standard::Edifact => has_tag(content, b"UNZ", &header.delimiters),
    }
}

/// Returns whether a segment is `tag` alone, or begins with `tag` and the element separator. Line
/// wraps are ignored.
fn has_tag(segment: &[u8], tag: &[u8; 3], delimiters: &Delimiters) -> bool {
    let mut rest = segment.iter().filter(|byte| !is_cr_or_lf(**byte));
    let element = delimiters.element.as_bytes();
    rest.by_ref().take(tag.len()).eq(tag)
        && (rest.clone().next().is_none() || rest.take(element.len()).eq(element))
}

/// Returns whether a segment is UNA, which declares the delimiters. Checking the tag is sufficient,
/// because no other EDIFACT segment has this name.
fn is_una(segment: &[u8]) -> bool {
    segment
        .strip_prefix(b"UNA")
        .is_some_and(|rest| !rest.first().is_some_and(u8::is_ascii_alphanumeric))
}

fn starts_with_header_tag(bytes: &[u8]) -> bool {
    matches!(bytes.get(..3), Some(b"ISA" | b"UNA" | b"UNB"))
}
