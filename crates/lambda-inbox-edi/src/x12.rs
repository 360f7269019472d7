//! Reads an X12 header, the ISA segment.
//!
//! ISA is the only X12 segment of fixed length, because it declares the separators of all others.
//! An id in it may contain the separator character, so its elements are read by offset. If that
//! fails, the padding may have been changed, so the segment is split at its separators instead.
//!
//! The offsets are from the [ASC X12 protocol manager guide] (Oracle/Sun), and count characters
//! from the `I`. The element separators are at [`SEPARATOR_OFFSETS`], the component separator
//! (ISA16) is at 104, and the terminator is at 105.
//!
//! [ASC X12 protocol manager guide]: https://docs.oracle.com/cd/E19398-01/820-1278/agebg

use memchr::memchr2;

use crate::delimiters::{
    Delimiter, Delimiters, Terminator, is_line_end, is_valid_separator, is_valid_terminator,
};
use crate::header::{Header, decode_and_parse, read_header};
use crate::text::{Encoding, PADDING, skip_whitespace};
use crate::{HeaderFault, Interchange, Party, Usage};

/// The offsets of the element separators. The last separator may be missing, along with ISA16.
const SEPARATOR_OFFSETS: [usize; 16] = [
    3, 6, 17, 20, 31, 34, 50, 53, 69, 76, 81, 83, 89, 99, 101, 103,
];
/// The elements whose padding may have been shortened: ISA02, ISA04, ISA06, ISA08 and ISA13.
const PADDED_ELEMENTS: [usize; 5] = [2, 4, 6, 8, 13];
/// The number of characters in a complete header, including its terminator.
const HEADER_CHARS: usize = 106;
/// The size of a complete header if every character takes four bytes.
const HEADER_BYTES_MAX: usize = HEADER_CHARS * 4;
/// The maximum size of a header's line if it is padded with spaces.
const LINE_BYTES_MAX: usize = 2048;

/// Reads the header at the start of `bytes`, which begin with `ISA`.
pub(crate) fn read(bytes: &[u8]) -> Result<Header, HeaderFault> {
    let window = bytes.get(..HEADER_BYTES_MAX).unwrap_or(bytes);
    let line = bytes.get(..LINE_BYTES_MAX).unwrap_or(bytes);
    // The fallback, `parse_by_separators`, deliberately does not unwrap lines. A header that is
    // both wrapped and too short must be rejected, because an id may have lost a space at the end
    // of a line.
    let header = read_header(window, parse_by_offsets)
        .or_else(|fault| decode_and_parse(line, parse_by_separators).map_err(|_| fault))?;
    if has_ambiguous_terminator(window, &header) {
        return Err(HeaderFault::LineEnd);
    }
    Ok(header)
}

/// Returns whether it is unclear which character is the segment terminator. That happens if a
/// wrapped ISA seems to lack ISA16 and is followed by a line end. The character that we took for
/// the terminator could then be ISA16, and the line end could be the real terminator.
fn has_ambiguous_terminator(window: &[u8], header: &Header) -> bool {
    let isa = window.get(header.fixed_segment.clone()).unwrap_or_default();
    memchr2(b'\r', b'\n', isa).is_some()
        && isa.ends_with(header.delimiters.element.as_bytes())
        && matches!(window.get(header.end), Some(b'\r' | b'\n'))
}

/// Pads each element of an ISA segment to its full width. Returns `None` if the segment already has
/// its full length, or is too short to have a separator.
pub(crate) fn pad_to_full_width(isa: &str) -> Option<String> {
    if isa.chars().count() > SEPARATOR_OFFSETS[15] + 1 {
        return None;
    }
    let separator = isa.chars().nth(SEPARATOR_OFFSETS[0])?;
    let elements = isa.split(separator).enumerate();
    let elements = elements.map(|(number, value)| match number {
        13 => format!("{:0>1$}", value.trim(), element_width(number)),
        1..=15 => format!("{value:<0$}", element_width(number)),
        _ => value.to_owned(),
    });
    Some(elements.collect::<Vec<_>>().join(&separator.to_string()))
}

/// Returns the standard width in characters of one of the elements ISA01 to ISA15.
fn element_width(number: usize) -> usize {
    SEPARATOR_OFFSETS[number] - SEPARATOR_OFFSETS[number - 1] - 1
}

/// Parses a header whose separators are at their standard offsets.
fn parse_by_offsets(text: &str, encoding: Encoding) -> Result<Header, HeaderFault> {
    parse(&Isa::new(text), encoding)
}

/// Parses a header whose padding was shortened, or whose line was padded with spaces. Elements that
/// are never padded must have their exact width, so that a separator character inside an id cannot
/// shift the elements unnoticed.
fn parse_by_separators(text: &str, encoding: Encoding) -> Result<Header, HeaderFault> {
    let mut isa = Isa::new(text);
    let separator = isa.char_at(SEPARATOR_OFFSETS[0]);
    for number in 1..SEPARATOR_OFFSETS.len() {
        let start = isa.separators[number - 1] + 1;
        let offset = start + element_width(number);
        let from = if PADDED_ELEMENTS.contains(&number) {
            start
        } else {
            offset
        };
        let found = (from..=offset).find(|&at| isa.char_at(at) == separator);
        isa.separators[number] = found.ok_or(HeaderFault::Layout { offset })?;
    }
    // The system that shortened the padding may also have collapsed the spaces inside an id, so an
    // id that contains a space cannot be trusted.
    let has_inner_space = |number| isa.element(number).trim_end().contains(PADDING);
    if isa.separators != SEPARATOR_OFFSETS && (has_inner_space(6) || has_inner_space(8)) {
        return Err(HeaderFault::Signs);
    }
    isa.skip_line_padding();
    parse(&isa, encoding)
}

fn parse(isa: &Isa<'_>, encoding: Encoding) -> Result<Header, HeaderFault> {
    let separator = isa
        .char_at(SEPARATOR_OFFSETS[0])
        .ok_or(HeaderFault::Unterminated)?;
    if !is_valid_separator(separator) {
        return Err(HeaderFault::Signs);
    }
    // `terminator_offset` checks the last separator.
    for &offset in &isa.separators[1..15] {
        match isa.char_at(offset) {
            Some(found) if found == separator => {}
            Some(_) => return Err(HeaderFault::Layout { offset }),
            None => return Err(HeaderFault::Unterminated),
        }
    }
    if isa
        .between(SEPARATOR_OFFSETS[0], isa.separators[15])
        .contains(is_line_end)
    {
        return Err(HeaderFault::LineEnd);
    }
    let terminator_at = terminator_offset(isa, separator)?;
    let end_of_isa = isa.byte_offset(terminator_at);
    let after_terminator = isa.byte_offset(terminator_at + 1);
    let terminator_char = isa
        .char_at(terminator_at)
        .ok_or(HeaderFault::Unterminated)?;
    if is_line_end(terminator_char) {
        // If there is a next line, it must start a new segment. Otherwise, this line end is a line
        // wrap rather than the terminator, and the ISA's last delimiters come after it.
        let text = isa.text.as_bytes();
        let next = text.get(skip_whitespace(text, after_terminator));
        if next.is_some_and(|byte| !byte.is_ascii_alphanumeric()) {
            return Err(HeaderFault::LineEnd);
        }
    }
    Ok(Header {
        interchange: build_interchange(isa)?,
        control_reference_ends_line: false,
        delimiters: Delimiters {
            element: Delimiter::new(separator, encoding),
            terminator: Terminator::new(terminator_char, encoding),
            release: None,
        },
        fixed_segment: 0..encoding.body_offset(isa.text, end_of_isa),
        segments_start: encoding.body_offset(isa.text, after_terminator),
        end: encoding.body_offset(isa.text, after_terminator),
        is_definitely_header: true,
    })
}

fn build_interchange(isa: &Isa<'_>) -> Result<Interchange, HeaderFault> {
    let sender = Party::with_spaces_trimmed(isa.element(5), isa.element(6), "", "");
    let receiver = Party::with_spaces_trimmed(isa.element(7), isa.element(8), "", "");
    let usage = Usage::from_isa15(
        isa.char_at(isa.separators[14] + 1)
            .ok_or(HeaderFault::Unterminated)?,
    );
    let interchange = Interchange::x12(sender, receiver, usage, isa.element(13))?;
    Ok(interchange.with_date_time(isa.element(9), isa.element(10)))
}

/// Returns the character offset of the segment terminator.
///
/// ISA16 may be missing, with or without the separator before it, and the terminator then comes
/// earlier. A character counts as such an early terminator if it is a line end, or if it is
/// followed by an uppercase letter, which starts the next tag.
fn terminator_offset(isa: &Isa<'_>, separator: char) -> Result<usize, HeaderFault> {
    let last_separator_at = isa.separators[15];
    let isa16_at = last_separator_at + 1;
    let char_at = |offset| isa.char_at(offset).ok_or(HeaderFault::Unterminated);
    let at = if char_at(last_separator_at)? != separator {
        if !is_line_end(char_at(last_separator_at)?)
            && !char_at(last_separator_at + 1)?.is_ascii_uppercase()
        {
            return Err(HeaderFault::Layout {
                offset: last_separator_at,
            });
        }
        last_separator_at
    } else if is_line_end(char_at(isa16_at)?) || char_at(isa16_at + 1)?.is_ascii_uppercase() {
        isa16_at
    } else if is_valid_separator(char_at(isa16_at)?) && char_at(isa16_at)? != separator {
        isa16_at + 1
    } else {
        return Err(HeaderFault::Signs);
    };
    let terminator = char_at(at)?;
    let conflicts_with_separator =
        terminator == separator || (at > isa16_at && terminator == char_at(isa16_at)?);
    if is_valid_terminator(terminator) && !conflicts_with_separator {
        Ok(at)
    } else {
        Err(HeaderFault::Signs)
    }
}

/// The start of a decoded header, indexed by character offset.
struct Isa<'a> {
    text: &'a str,
    /// The byte offset of each character in `text`. One extra entry marks the end of the last
    /// character.
    byte_offsets: [usize; HEADER_CHARS + 1],
    char_count: usize,
    /// The character offsets of the element separators.
    separators: [usize; 16],
}

impl<'a> Isa<'a> {
    fn new(text: &'a str) -> Self {
        let mut byte_offsets = [0; HEADER_CHARS + 1];
        let mut char_count = 0;
        for (at, c) in text.char_indices().take(HEADER_CHARS) {
            byte_offsets[char_count] = at;
            char_count += 1;
            byte_offsets[char_count] = at + c.len_utf8();
        }
        Self {
            text,
            byte_offsets,
            char_count,
            separators: SEPARATOR_OFFSETS,
        }
    }

    fn char_at(&self, offset: usize) -> Option<char> {
        if offset >= self.char_count {
            return None;
        }
        self.text.get(self.byte_offset(offset)..)?.chars().next()
    }

    /// Converts a character offset to a byte offset in `text`.
    fn byte_offset(&self, offset: usize) -> usize {
        self.byte_offsets[offset.min(self.char_count)]
    }

    /// Skips the padding after ISA16 if it extends to the end of the line, so that the line end
    /// becomes the next character.
    fn skip_line_padding(&mut self) {
        let terminator_at = self.separators[15] + 2;
        let rest = self
            .text
            .get(self.byte_offset(terminator_at)..)
            .unwrap_or_default();
        let rest = rest.trim_start_matches(PADDING);
        if rest.starts_with(is_line_end) {
            self.byte_offsets[terminator_at] = self.text.len() - rest.len();
            self.byte_offsets[terminator_at + 1] = self.byte_offsets[terminator_at] + 1;
            self.char_count = terminator_at + 1;
        }
    }

    /// Returns one of the elements ISA01 to ISA15.
    fn element(&self, number: usize) -> &'a str {
        self.between(self.separators[number - 1], self.separators[number])
    }

    /// Returns the text between the separators at two character offsets.
    fn between(&self, before: usize, after: usize) -> &'a str {
        self.text
            .get(self.byte_offset(before + 1)..self.byte_offset(after))
            .unwrap_or_default()
    }
}
