//! Reads an X12 or EDIFACT header at a given offset in a body, or returns an error that explains
//! why there is no readable header.

use crate::header::Header;
use crate::text::skip_filler;
use crate::{EdiError, Excerpt, Standard, edifact, x12};

/// Reads the header that starts exactly at the byte offset `at`.
pub(crate) fn header_at(body: &[u8], at: usize) -> Result<Header, EdiError> {
    let rest = body.get(at..).unwrap_or_default();
    let (standard, header) = match rest.get(..3) {
        Some(b"ISA") => (Standard::X12, x12::read(rest)),
        Some(b"UNA" | b"UNB") => (Standard::Edifact, edifact::read(rest)),
        None if rest.is_empty() => return Err(EdiError::Empty),
        Some(_) | None => {
            let start = Excerpt::of(rest);
            let fix = suggest_fix(rest);
            return Err(EdiError::NotAnInterchange { start, fix });
        }
    };
    match header {
        Ok(header) => Ok(header.shifted_by(at)),
        Err(fault) => Err(EdiError::Header {
            standard,
            at,
            fault,
            start: Excerpt::of(rest),
        }),
    }
}

/// Reads the first header of a body, after skipping whitespace, byte order marks and stray
/// apostrophes.
pub(crate) fn first_header(body: &[u8]) -> Result<Header, EdiError> {
    header_at(body, skip_filler(body, 0))
}

/// Suggests how to fix a body that is not an interchange. The advice is meant for whoever finds the
/// message in the dead-letter queue. A body that reaches an EDI queue by mistake is nearly always
/// in one of a few formats, which are recognised by their first bytes.
fn suggest_fix(bytes: &[u8]) -> &'static str {
    const FIXES: [(&[&[u8]], &str); 7] = [
        (
            &[b"{", b"[", b"\""],
            "it looks like JSON: extract the interchange first",
        ),
        (&[b"<"], "it looks like XML: send the raw interchange"),
        (
            &[b"GS"],
            "a functional group without its ISA: send the interchange from ISA to IEA",
        ),
        (
            &[b"UNH", b"UNG"],
            "a message or group without its UNB: send the interchange from UNA or UNB to UNZ",
        ),
        (
            &[b"SVNB", b"VU5B", b"VU5C"],
            "it looks like base64: decode it first",
        ),
        (
            &[b"STX="],
            "it looks like TRADACOMS, which has no X12 or EDIFACT identity",
        ),
        (
            &[b"\xFF\xFE", b"\xFE\xFF", b"I\0", b"U\0", b"\0I", b"\0U"],
            "it looks like UTF-16: send UTF-8 or Latin-1",
        ),
    ];
    let is_prefix = |prefix: &&[u8]| bytes.starts_with(prefix);
    if let Some((_, fix)) = FIXES
        .iter()
        .find(|(prefixes, _)| prefixes.iter().any(is_prefix))
    {
        return fix;
    }
    let tag = bytes.get(..3).unwrap_or_default().to_ascii_uppercase();
    match tag.as_slice() {
        b"ISA" | b"UNA" | b"UNB" => "segment tags must be upper case: correct them at the sender",
        _ => "send only interchanges that start with ISA, UNA or UNB, or use another key strategy",
    }
}
