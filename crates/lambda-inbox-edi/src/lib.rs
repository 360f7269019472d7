//! Reads the identity of an X12 or EDIFACT interchange from its header, for use as an inbox key.
//!
//! When a partner resends a document, it arrives as a new message with a new id, and only the
//! interchange header shows that it is a duplicate. This crate does no I/O, never panics, and does
//! not translate documents. After the header, it only looks for the interchange boundaries.
//!
//! An *interchange* is the outermost envelope of an EDI transmission. It consists of *segments*,
//! each with a tag and a list of *elements*. In X12, the header is the ISA segment and the trailer
//! is IEA. In EDIFACT, they are UNB and UNZ, and an optional UNA segment before UNB declares the
//! delimiters. X12 names an element by its position, such as ISA13, and EDIFACT by a code, such as
//! 0020 or S002.
//!
//! ```
//! use lambda_inbox_edi::{KeyOptions, identity};
//!
//! let body = b"UNB+UNOA:1+ACMESUPPLY:ZZ+4012345000009:14+260105:0930+417'UNZ+0+417'";
//! let interchange = identity(body)?;
//! let options = KeyOptions::default();
//! assert_eq!(interchange.source(&options), "edifact:P:ZZ:ACMESUPPLY:14:4012345000009");
//! assert_eq!(interchange.message_id(&options), "417");
//! # Ok::<(), lambda_inbox_edi::EdiError>(())
//! ```
//!
//! # The identity of an interchange
//!
//! - **X12**: the sender (ISA05, ISA06), the receiver (ISA07, ISA08) and the control number
//!   (ISA13), according to [X12 RFI 723]. They are read at their fixed offsets in the 105-character
//!   header, so a separator inside an id is harmless. Trailing spaces and non-breaking spaces in
//!   ids are padding, and are removed. ISA13 is normalized to nine digits.
//! - **EDIFACT**: all components of the sender (S002) and the receiver (S003), and the control
//!   reference (0020), according to note 2 on UNB in the [JSWG] specification. 0020 is
//!   alphanumeric, so `00000417` differs from `417`. Trailing spaces in ids are removed, because
//!   ISO 9735 calls them non-significant in variable-length elements. 0020 is kept as written,
//!   except for spaces that pad its line.
//! - Both standards: whether the interchange is **production or test** data (ISA15, 0035), because
//!   many partners use the same range of control numbers for both. If
//!   [`KeyOptions::with_date_time`] is set, the date and time are included too, so that a control
//!   number that is reused years later gets a different key.
//!
//! Group and message numbers (GS06, ST02, UNH) are not used, because they repeat across
//! interchanges. The trailer is not used either, because it may be missing and its control number
//! may lack leading zeros.
//!
//! # Bodies with several interchanges
//!
//! A body with two interchanges must not be keyed by only one of them, because the other could then
//! be lost. The three functions differ in how they treat a second interchange:
//!
//! | function | reads | on a second interchange |
//! |---|---|---|
//! | [`first_header`] | the header only, at most 2 KiB after leading whitespace | ignores it; use this for display and routing |
//! | [`identity`] | the whole body once, using vectorised search | returns an error; use this for keys |
//! | [`identities`] | the whole body once | returns all of them, in order |
//!
//! [`scan`] describes how the end of an interchange and the start of the next are recognised.
//!
//! # Tolerated deviations from the standards
//!
//! - Before a header and after a trailer: a byte order mark, whitespace (space, tab, CR, LF, form
//!   feed) and stray apostrophes. After a trailer, stray segment terminators, non-breaking spaces
//!   and Ctrl-Z are accepted too. Nothing else is accepted, and tags must be upper case.
//! - Between UNA and UNB, and between segments: a byte order mark and whitespace.
//! - A missing trailer, a missing last terminator, and a missing ISA16 (with or without the
//!   separator before it).
//! - Lines that are padded with spaces, if each line contains only whole segments. A padded UNA
//!   line is rejected if line ends are the segment terminators, or if the spaces are non-breaking.
//! - An ISA whose padding was shortened, unless it is also wrapped or has a space inside an id.
//! - Any syntax identifier in S001. EDIFACT without UNA uses the standard separators, or those of
//!   character set level B (IS1, IS3, IS4) if UNB is followed by IS3.
//! - Line ends **inside** a header, for example because it was wrapped at 80 columns. They are not
//!   data, so the identity is read from the unwrapped text. Spaces are data even at the end of a
//!   line, so a gateway that trims wrapped lines corrupts the header. A trimmed ISA is rejected,
//!   because it no longer has its fixed length, but in a UNB, `ACME FOODS` may silently become
//!   `ACMEFOODS`.
//!
//! A wrapped header is still rejected in two cases:
//!
//! - The next line begins with another segment, which means that the UNB has lost its terminator or
//!   was truncated.
//! - Line ends are the segment terminators, so a terminator cannot be distinguished from a line
//!   wrap.
//!
//! # Character encoding
//!
//! A header is read as UTF-8 if its bytes are valid UTF-8, and otherwise as Latin-1 (ISO 8859-1),
//! so the same id has the same identity in either encoding. The rule has one ambiguity: Latin-1
//! bytes that happen to be valid UTF-8 (`Ã¼` as C3 BC) are read as UTF-8 (`ü`). Any other code page
//! is read as Latin-1 too. Two copies in that code page still have the same identity, but it may
//! differ from the identity of a UTF-8 copy. The offsets in an X12 header count characters, not
//! bytes.
//!
//! [X12 RFI 723]: https://rfi.x12.org/Request/Details/723
//! [JSWG]: https://www.gefeg.com/jswg/v4/se/sed.htm

mod delimiters;
mod edifact;
mod embedded;
mod error;
mod header;
mod interchange;
mod key;
mod line_ends;
mod padding;
mod party;
mod read;
pub mod scan;
mod segments;
mod service_characters;
mod standard;
mod text;
mod values;
mod x12;

pub use error::{EdiError, Excerpt, HeaderFault, InvalidValue};
pub use interchange::{Interchange, Usage, x12_control_number};
pub use key::KeyOptions;
pub use line_ends::line_end_blind;
pub use padding::{padded_header, without_padding};
pub use party::Party;
pub use scan::{first_header, identities, identity};
pub use standard::Standard;
