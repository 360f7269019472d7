//! Normalizes a body's line ends before its fingerprint (the hash that is stored with the key) is
//! computed. Otherwise, if a gateway added or removed line ends, a resend would look like a
//! different body with the same key.

use crate::delimiters::Terminator;
use crate::read;
use crate::segments::Segments;
use crate::text::{decode_latin1, lines, without_line_ends};

/// Normalizes the body to undo the changes that gateways make in transit, and passes the result to
/// `sink` in chunks. Hashing the chunks in order gives a fingerprint that ignores (is "blind" to)
/// changed line ends. The boundaries between chunks have no meaning.
///
/// - Anything before the first header, such as a byte order mark, is omitted, as are empty segments
///   and whitespace before a segment. A missing last terminator makes no difference.
/// - If CR or LF is the segment terminator, any run of them counts as one LF. CRLF and LF then
///   produce the same chunks, and a line end still separates segments.
/// - Otherwise every CR and LF is omitted, even inside a segment, so hard wrapping makes no
///   difference. As a result, two bodies count as equal if they differ only by a line end inside a
///   value. That is acceptable, because neither standard has line ends in its character sets. All
///   other bytes are kept in order, including every separator and terminator.
/// - If the body is not valid UTF-8 from its first header onward, it is read as Latin-1 and
///   converted to UTF-8.
///
/// A body without a readable header is passed unchanged.
pub fn line_end_blind(body: &[u8], mut sink: impl FnMut(&[u8])) {
    let Ok(header) = read::first_header(body) else {
        return sink(body);
    };
    let content = body.get(header.fixed_segment.start..).unwrap_or_default();
    // Wrapping at a byte count can split a multi-byte character, so check the unwrapped body too.
    let is_utf8 = std::str::from_utf8(content).is_ok()
        || (matches!(header.delimiters.terminator, Terminator::Char(_))
            && std::str::from_utf8(&without_line_ends(content)).is_ok());
    let mut feed = |chunk: &[u8]| {
        if is_utf8 || chunk.is_ascii() {
            sink(chunk);
        } else {
            sink(decode_latin1(chunk).as_bytes());
        }
    };
    let terminator: &[u8] = match &header.delimiters.terminator {
        Terminator::LineEnd => b"\n",
        Terminator::Char(delimiter) => delimiter.as_bytes(),
    };
    let segments = Segments::new(body, header.segments_start, &header.delimiters);
    let ranges = segments.map(|segment| segment.start..segment.end);
    for range in std::iter::once(header.fixed_segment).chain(ranges) {
        let content = body.get(range).unwrap_or_default();
        if !content.is_empty() {
            lines(content).for_each(&mut feed);
            feed(terminator);
        }
    }
}
