//! Splits a UNB segment into its values. A separator counts as data if it is escaped with the
//! *release character*, which is EDIFACT's escape character. A value is copied only if it contains
//! a release character.

use std::borrow::Cow;

use crate::HeaderFault;
use crate::delimiters::is_line_end;
use crate::service_characters::ServiceCharacters;

/// The number of UNB elements that are stored, from the tag up to the test indicator (0035).
const STORED_ELEMENTS: usize = 12;
/// If a UNB has more elements than this, it is assumed to have lost its terminator. Without this
/// limit, a long text with many header lookalikes would be rescanned once for each of them.
const ELEMENTS_MAX: usize = 2 * STORED_ELEMENTS;
/// The number of components that are stored for each element. The sender (S002) and the receiver
/// (S003) have four each.
const STORED_COMPONENTS: usize = 4;

/// The raw values of a UNB segment, indexed by element and component.
pub(crate) struct UnbValues<'a> {
    raw: [[&'a str; STORED_COMPONENTS]; STORED_ELEMENTS],
    release: Option<char>,
    /// The index of the last element, and the index of that element's last component.
    pub(crate) last_position: (usize, usize),
}

impl<'a> UnbValues<'a> {
    /// Splits the text between the tag and the segment terminator. Also returns the number of bytes
    /// read, including the terminator.
    pub(crate) fn split(
        text: &'a str,
        characters: &ServiceCharacters,
    ) -> Result<(Self, usize), HeaderFault> {
        // Fail fast if there is no terminator, as with a header lookalike inside a long segment.
        // This check is much cheaper than the loop below.
        if !characters.has_terminator(text) {
            return Err(HeaderFault::Unterminated);
        }
        let mut values = Self {
            raw: Default::default(),
            release: characters.release,
            last_position: (0, 0),
        };
        let mut element = 0;
        let mut component = 0;
        let mut start = 0;
        let mut chars = text.char_indices();
        while let Some((at, c)) = chars.next() {
            if Some(c) == characters.release {
                let (_, escaped) = chars.next().ok_or(HeaderFault::Unterminated)?;
                if is_line_end(escaped) {
                    return Err(HeaderFault::LineEnd);
                }
                continue;
            }
            let is_terminator = characters.ends_segment(c);
            if is_terminator || c == characters.element || c == characters.component {
                let value = text.get(start..at).unwrap_or_default();
                start = at + c.len_utf8();
                values.store(element, component, value);
            } else if is_line_end(c) {
                return Err(HeaderFault::LineEnd);
            }
            if is_terminator {
                values.last_position = (element, component);
                return Ok((values, start));
            } else if element == ELEMENTS_MAX {
                return Err(HeaderFault::Unterminated);
            } else if c == characters.element {
                element += 1;
                component = 0;
            } else if c == characters.component {
                component += 1;
            }
        }
        Err(HeaderFault::Unterminated)
    }

    /// Stores a value, unless it is in an element or component that we do not need.
    fn store(&mut self, element: usize, component: usize, value: &'a str) {
        if let Some(slot) = self
            .raw
            .get_mut(element)
            .and_then(|components| components.get_mut(component))
        {
            *slot = value;
        }
    }

    /// Returns a value without its release characters, or an empty string if it is absent. The
    /// character after a release character is data. The release character itself is dropped, even
    /// if it needlessly precedes an ordinary character.
    pub(crate) fn value(&self, element: usize, component: usize) -> Cow<'a, str> {
        let raw = self
            .raw
            .get(element)
            .and_then(|components| components.get(component))
            .copied()
            .unwrap_or_default();
        let Some(release) = self.release.filter(|&c| raw.contains(c)) else {
            return Cow::Borrowed(raw);
        };
        let mut chars = raw.chars();
        let next = || {
            chars
                .next()
                .and_then(|c| if c == release { chars.next() } else { Some(c) })
        };
        Cow::Owned(std::iter::from_fn(next).collect())
    }
}
