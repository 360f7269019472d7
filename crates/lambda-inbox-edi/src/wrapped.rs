//! Mainframes and mail gateways break a body into lines of a fixed width, also in the middle of a header.
//! Neither standard has line ends in its character sets, so these are not data, and the header is read
//! without them.
//!
//! A header is read this way only if it cannot be read as it is. A line end that is the segment terminator
//! is therefore never taken for wrapping: without it the header does not end.

use memchr::{memchr2, memchr2_iter};

use crate::HeaderFault;
use crate::header::Header;
use crate::text::{Encoding, ToBody, latin1, valid_prefix};

/// Reads a header from `window`, the bytes it may occupy. If that fails, it is read once more without line
/// ends.
pub(crate) fn read_header(
    window: &[u8],
    parse: impl Fn(&str, Encoding, ToBody<'_>) -> Result<Header, HeaderFault>,
) -> Result<Header, HeaderFault> {
    decode(window, &parse)
        .or_else(|fault| read_unwrapped(window, |text| decode(text, &parse)).ok_or(fault))
}

/// Reads a header as UTF-8 if its bytes are valid, else as Latin-1. Bytes after the header do not matter.
pub(crate) fn decode(
    window: &[u8],
    parse: impl Fn(&str, Encoding, ToBody<'_>) -> Result<Header, HeaderFault>,
) -> Result<Header, HeaderFault> {
    let valid = valid_prefix(window);
    let read = parse(valid, Encoding::Utf8, &|end| {
        Encoding::Utf8.body_len(valid, end)
    });
    if read.is_ok() || valid.len() == window.len() {
        return read;
    }
    let text = latin1(window);
    match parse(&text, Encoding::Latin1, &|end| {
        Encoding::Latin1.body_len(&text, end)
    }) {
        Ok(header) if header.end > valid.len() => Ok(header),
        Ok(_) | Err(_) => read,
    }
}

/// Reads a header with `read`, from `window` without its line ends. `None` if that does not help.
fn read_unwrapped(
    window: &[u8],
    read: impl FnOnce(&[u8]) -> Result<Header, HeaderFault>,
) -> Option<Header> {
    memchr2(b'\r', b'\n', window)?;
    let header = read(&unwrapped(window)).ok()?;
    let in_window = |end| wrapped_len(window, end);
    Some(Header {
        fixed: 0..in_window(header.fixed.end),
        segments: in_window(header.segments),
        end: in_window(header.end),
        ..header
    })
}

/// The bytes without CR and LF.
pub(crate) fn unwrapped(bytes: &[u8]) -> Vec<u8> {
    let mut kept = Vec::with_capacity(bytes.len());
    let mut from = 0;
    for end in memchr2_iter(b'\r', b'\n', bytes).chain([bytes.len()]) {
        kept.extend_from_slice(bytes.get(from..end).unwrap_or_default());
        from = end + 1;
    }
    kept
}

/// How many bytes of `window` it takes to hold `len` bytes that are no line ends.
fn wrapped_len(window: &[u8], len: usize) -> usize {
    let mut kept = (1..).zip(window).filter(|(_, byte)| !is_line_end(**byte));
    len.checked_sub(1)
        .and_then(|last| kept.nth(last))
        .map_or(0, |(end, _)| end)
}

/// The first byte at or after `from` that is no line end.
pub(crate) fn skip_line_ends(body: &[u8], from: usize) -> usize {
    let rest = body.get(from..).unwrap_or_default();
    from + rest.iter().take_while(|byte| is_line_end(**byte)).count()
}

fn is_line_end(byte: u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}
