//! Reads an EDIFACT header: the optional UNA segment, and UNB.
//!
//! UNB is an ordinary segment of variable length, so splitting its values must respect the release
//! character, which is EDIFACT's escape character. For example, a sender called `ACME+CO` is
//! written `ACME?+CO`.
//!
//! The layout and code lists are from the Joint Syntax Working Group's [ISO 9735 service segments],
//! and UNA is from [GS1 EANCOM]. The composite elements are the sender S002 (0004:0007:0008:0042),
//! the receiver S003 (0010:0007:0014:0046), and the date and time S004 (0017:0019).
//!
//! [ISO 9735 service segments]: https://www.gefeg.com/jswg/v4/se/sed.htm
//! [GS1 EANCOM]: https://www.gs1.org/standards/eancom

use memchr::memchr2;

use crate::delimiters::{Delimiter, is_line_end};
use crate::header::{Header, read_header};
use crate::service_characters::ServiceCharacters;
use crate::text::{Encoding, skip_whitespace};
use crate::values::UnbValues;
use crate::{HeaderFault, Interchange, Party, x12};

/// The maximum size of a header, including UNA and blank lines. It is more than twice the length
/// that the longest legal UNB would have if every character were escaped.
const HEADER_BYTES_MAX: usize = 2048;

/// The positions of the elements in UNB, counting the tag as 0.
const S001: usize = 1;
const S002: usize = 2;
const S003: usize = 3;
const S004: usize = 4;
const REFERENCE_0020: usize = 5;
const TEST_INDICATOR_0035: usize = 11;

/// Reads the header at the start of `bytes`, which begin with `UNA` or `UNB`.
pub(crate) fn read(bytes: &[u8]) -> Result<Header, HeaderFault> {
    let window = bytes.get(..HEADER_BYTES_MAX).unwrap_or(bytes);
    let header = read_header(window, parse)?;
    if contains_another_segment(window, &header) {
        return Err(HeaderFault::LineEnd);
    }
    Ok(header)
}

/// Returns whether the UNB spans several lines, one of which starts another segment. Such a UNB
/// looks as if it was wrapped at a fixed line width, but it was actually truncated or has lost its
/// terminator. Accepting it would mix the values of two segments.
fn contains_another_segment(window: &[u8], header: &Header) -> bool {
    let unb_start = skip_whitespace(window, header.segments_start);
    let mut rest = window.get(unb_start..header.end).unwrap_or_default();
    while let Some(line_end) = memchr2(b'\r', b'\n', rest) {
        let next = skip_whitespace(rest, line_end);
        rest = rest.get(next..).unwrap_or_default();
        let in_window = window.get(header.end - rest.len()..).unwrap_or_default();
        if !rest.is_empty() && can_follow_unb(in_window, &header.delimiters.element) {
            return true;
        }
    }
    false
}

/// Returns whether `text` begins with a segment that can follow UNB, or with the next interchange.
fn can_follow_unb(text: &[u8], element_separator: &Delimiter) -> bool {
    match text.get(..3) {
        Some(b"UNB" | b"UNG" | b"UNH" | b"UNO" | b"UNZ") => element_separator.is_at(text, 3),
        Some(b"UNA") => {
            let declared = text.iter().skip(3).take(6).copied().map(char::from);
            ServiceCharacters::from_una(&String::from_iter(declared)).is_ok()
        }
        Some(b"ISA") => x12::read(text).is_ok(),
        Some(_) | None => false,
    }
}

fn parse(text: &str, encoding: Encoding) -> Result<Header, HeaderFault> {
    let una = text
        .strip_prefix("UNA")
        .map(ServiceCharacters::from_una)
        .transpose()?;
    let after_una = una.as_ref().map_or(0, |(_, len)| 3 + len);
    let unb_start = skip_whitespace(text.as_bytes(), after_una);
    let segment = text.get(unb_start..).unwrap_or_default();
    let Some(after_tag) = segment.strip_prefix("UNB") else {
        let is_truncated = "UNB".starts_with(segment);
        return Err(if is_truncated {
            HeaderFault::Unterminated
        } else {
            HeaderFault::NoUnb
        });
    };
    let separator = after_tag.chars().next().ok_or(HeaderFault::Unterminated)?;
    let characters = match una {
        Some((characters, _)) => characters,
        None => ServiceCharacters::default_for(separator)?,
    };
    if separator != characters.element {
        return Err(HeaderFault::Signs);
    }
    let (unb_values, len) = UnbValues::split(after_tag, &characters)?;
    if is_line_end(characters.terminator) {
        // If there is a next line, it must start a new segment. Otherwise, this line end is a line
        // wrap rather than the terminator, and the UNB continues after it.
        let next = skip_whitespace(text.as_bytes(), unb_start + "UNB".len() + len);
        let rest = text.as_bytes().get(next..).unwrap_or_default();
        if !rest.is_empty()
            && !can_follow_unb(rest, &Delimiter::new(characters.element, Encoding::Utf8))
        {
            return Err(HeaderFault::LineEnd);
        }
    }
    let una_end = if after_una == 0 {
        0
    } else {
        after_una - characters.terminator.len_utf8()
    };
    Ok(Header {
        interchange: build_interchange(&unb_values)?,
        control_reference_ends_line: is_line_end(characters.terminator)
            && unb_values.last_position == (REFERENCE_0020, 0),
        delimiters: characters.delimiters(encoding),
        fixed_segment: 0..encoding.body_offset(text, una_end),
        segments_start: encoding.body_offset(text, unb_start),
        end: encoding.body_offset(text, unb_start + "UNB".len() + len),
        is_definitely_header: is_definitely_header(&unb_values),
    })
}

fn build_interchange(unb: &UnbValues<'_>) -> Result<Interchange, HeaderFault> {
    let party = |element| {
        let value = |component| unb.value(element, component);
        Party::with_spaces_trimmed(&value(1), &value(0), &value(2), &value(3))
    };
    let reference = unb.value(REFERENCE_0020, 0);
    let test_indicator = unb.value(TEST_INDICATOR_0035, 0);
    let sender = party(S002);
    let receiver = party(S003);
    let interchange = Interchange::edifact(
        sender,
        receiver,
        test_indicator.trim_matches(' '),
        &reference,
    )?;
    Ok(interchange.with_date_time(&unb.value(S004, 0), &unb.value(S004, 1)))
}

/// Returns whether the values can only be those of a real UNB. The syntax identifier (S001) must
/// have the format `a4:n1` (four letters and a version number), as in `UNOC:3`, and the date must
/// consist of digits. No sequence of ordinary elements looks like that.
fn is_definitely_header(unb: &UnbValues<'_>) -> bool {
    let is_numeric = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let syntax = unb.value(S001, 0);
    syntax.len() == 4
        && syntax.bytes().all(|b| b.is_ascii_uppercase())
        && is_numeric(&unb.value(S001, 1))
        && is_numeric(&unb.value(S004, 0))
}
