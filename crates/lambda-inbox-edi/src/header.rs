//! A parsed header and its position in the body, for both standards.
//!
//! Mainframes and mail gateways wrap a body into lines of a fixed width, even in the middle of a
//! header. Neither standard has line ends in its character sets, so they are not data, and a
//! wrapped header is read without them.

use memchr::memchr2;

use crate::delimiters::Delimiters;
use crate::text::{Encoding, decode_latin1, is_cr_or_lf, utf8_prefix, without_line_ends};
use crate::{HeaderFault, Interchange};

/// A function that parses one standard's header from decoded text.
type ParseFn = fn(&str, Encoding) -> Result<Header, HeaderFault>;

/// A parsed header and its position. All offsets count bytes of the body.
#[derive(Clone, Debug)]
pub(crate) struct Header {
    /// The header's values, which may still have padding. [`Header::identity`] removes it.
    pub(crate) interchange: Interchange,
    /// Whether the control reference is the segment's last value and the terminator is a line end.
    /// If so, trailing spaces are line padding rather than part of the value.
    pub(crate) control_reference_ends_line: bool,
    pub(crate) delimiters: Delimiters,
    /// The position of the fixed-layout segment (ISA or UNA), excluding its terminator. The range
    /// is empty for EDIFACT without UNA.
    pub(crate) fixed_segment: std::ops::Range<usize>,
    /// The offset at which the ordinary, delimited segments start: after ISA, or at UNB.
    pub(crate) segments_start: usize,
    /// The offset after the terminator of ISA or UNB.
    pub(crate) end: usize,
    /// Whether this is almost certainly a header, even if it was found in the middle of a segment.
    /// That is true of every readable ISA, and of a UNB whose syntax identifier and date are
    /// well-formed.
    pub(crate) is_definitely_header: bool,
}

impl Header {
    /// Returns the interchange without padding.
    pub(crate) fn identity(self) -> Interchange {
        self.interchange.unpadded(self.control_reference_ends_line)
    }

    /// Adds `by` to all offsets.
    pub(crate) fn shifted_by(self, by: usize) -> Self {
        Self {
            fixed_segment: self.fixed_segment.start + by..self.fixed_segment.end + by,
            segments_start: self.segments_start + by,
            end: self.end + by,
            ..self
        }
    }
}

/// Reads a header from `window`, which must be long enough for the whole header. If that fails, the
/// header may be wrapped, so this tries again with the line ends removed. If the segment terminator
/// is itself a line end, the retry removes the terminator too. An EDIFACT header then fails to
/// parse. In X12, the retry may mistake ISA16 for the terminator, so `x12::read` checks for that
/// case and rejects it.
pub(crate) fn read_header(window: &[u8], parse: ParseFn) -> Result<Header, HeaderFault> {
    decode_and_parse(window, parse).or_else(|fault| read_unwrapped(window, parse).ok_or(fault))
}

/// Decodes and parses a header, as UTF-8 if its bytes are valid UTF-8 and otherwise as Latin-1. The
/// bytes after the header do not affect the choice.
pub(crate) fn decode_and_parse(window: &[u8], parse: ParseFn) -> Result<Header, HeaderFault> {
    let utf8_text = utf8_prefix(window);
    let as_utf8 = parse(utf8_text, Encoding::Utf8);
    if as_utf8.is_ok() || utf8_text.len() == window.len() {
        return as_utf8;
    }
    let text = decode_latin1(window);
    match parse(&text, Encoding::Latin1) {
        Ok(header) if header.end > utf8_text.len() => Ok(header),
        Ok(_) | Err(_) => as_utf8,
    }
}

/// Reads a header from `window` after removing the line ends, and maps the header's offsets back to
/// `window`. Returns `None` if there are no line ends or the header is still unreadable.
fn read_unwrapped(window: &[u8], parse: ParseFn) -> Option<Header> {
    memchr2(b'\r', b'\n', window)?;
    let header = decode_and_parse(&without_line_ends(window), parse).ok()?;
    let offset_in_window = |end| wrapped_len(window, end);
    Some(Header {
        fixed_segment: 0..offset_in_window(header.fixed_segment.end),
        segments_start: offset_in_window(header.segments_start),
        end: offset_in_window(header.end),
        ..header
    })
}

/// Converts `len`, a length in the unwrapped text, to the corresponding length in `window`, which
/// still contains its line ends.
fn wrapped_len(window: &[u8], len: usize) -> usize {
    let mut kept = (1..).zip(window).filter(|(_, byte)| !is_cr_or_lf(**byte));
    len.checked_sub(1)
        .and_then(|last| kept.nth(last))
        .map_or(0, |(end, _)| end)
}
