//! This crate's error types.
//!
//! A rejected body ends up in the dead-letter queue, where a person reads the reason. Every error
//! therefore says what was found and how to fix it, and shows only the first bytes of the payload.

use std::fmt;

use crate::Standard;

/// The reason why no identity can be read from a body. Every error is permanent, so the same bytes
/// will fail again.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EdiError {
    /// The body is empty or blank.
    #[error(
        "the body is empty or blank, so it contains no interchange; check what the producer sends"
    )]
    Empty,
    /// The body does not start with an interchange header.
    #[error("not an X12 or EDIFACT interchange, starts with \"{start}\"; {fix}")]
    NotAnInterchange {
        /// The first bytes after leading whitespace.
        start: Excerpt,
        /// Advice on how to fix the problem.
        fix: &'static str,
    },
    /// ISA, UNA or UNB was found, but the header cannot be read.
    #[error("malformed {standard} header at byte {at}, \"{start}\": {fault}")]
    Header {
        /// The standard that the tag belongs to.
        standard: Standard,
        /// The byte offset of the header in the body.
        at: usize,
        /// The reason why the header cannot be read.
        fault: HeaderFault,
        /// The first bytes of the header.
        start: Excerpt,
    },
    /// A second interchange starts in the same body.
    #[error(
        "a second interchange starts at byte {at}; one key cannot identify both, so send each \
         interchange as a separate message"
    )]
    SeveralInterchanges {
        /// The byte offset of the second header.
        at: usize,
    },
    /// Something other than an interchange follows a trailer.
    #[error(
        "unexpected content follows the trailer at byte {at}, \"{start}\"; send nothing after IEA \
         or UNZ"
    )]
    TrailingContent {
        /// The byte offset of the content.
        at: usize,
        /// The first bytes of the content.
        start: Excerpt,
    },
}

/// Implements `Debug` with the `Display` message, because `main` and `unwrap` print errors with
/// `Debug`.
macro_rules! debug_as_display {
    ($($error:ty),+) => {$(
        impl fmt::Debug for $error {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )+};
}

debug_as_display!(EdiError, HeaderFault, InvalidValue);

/// The reason why a header cannot be read.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HeaderFault {
    /// The body ends inside the header, or the header does not end within 2 KiB.
    #[error("the header does not end; the body is truncated or its segment terminator is missing")]
    Unterminated,
    /// An element separator is missing from its fixed position in ISA.
    #[error(
        "no element separator at character {offset}; ISA has a fixed length, so pad every element \
         and do not change its spaces or line ends"
    )]
    Layout {
        /// The separator's expected offset, in characters from the `I` of ISA.
        offset: usize,
    },
    /// The delimiters ("signs") are invalid, for example because one is a letter, digit or space,
    /// or because two are the same character.
    #[error("invalid separators; they must be distinct, and cannot be letters, digits or spaces")]
    Signs,
    /// UNA is not followed by UNB.
    #[error("UNA is not followed by UNB; send the whole interchange")]
    NoUnb,
    /// ISA or UNB contains a line end that cannot be ignored as line wrapping.
    #[error(
        "the header contains a line end; undo the line wrapping, or end the segment with its \
         terminator"
    )]
    LineEnd,
    /// A value that identifies the interchange is unusable.
    #[error(transparent)]
    Value(#[from] InvalidValue),
}

/// The reason why a value cannot be part of an identity.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidValue {
    /// A mandatory value is empty or blank. Accepting it would give unrelated interchanges the same
    /// key.
    #[error("{name} is empty, but is required to identify the interchange")]
    Empty {
        /// The element's name in the standard.
        name: &'static str,
    },
    /// An X12 control number does not consist of one to nine digits.
    #[error("\"{written}\" is no X12 control number; ISA13 must have one to nine digits")]
    ControlNumber {
        /// The first bytes of the value.
        written: Excerpt,
    },
}

/// Up to 16 bytes from a body, escaped so that a log message remains one line of ASCII.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt(String);

impl Excerpt {
    /// The maximum number of bytes that an excerpt shows, before escaping.
    pub const BYTES_MAX: usize = 16;

    pub(crate) fn of(bytes: &[u8]) -> Self {
        let shown = bytes.get(..Self::BYTES_MAX).unwrap_or(bytes);
        Self(shown.escape_ascii().to_string())
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
