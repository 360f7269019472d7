//! The service characters (delimiters) of an EDIFACT interchange, which are either declared by UNA
//! or are the standard's defaults.

use crate::HeaderFault;
use crate::delimiters::{
    Delimiter, Delimiters, Terminator, is_line_end, is_valid_separator, is_valid_terminator,
};
use crate::text::Encoding;

/// The service characters that an interchange uses.
pub(crate) struct ServiceCharacters {
    pub(crate) component: char,
    pub(crate) element: char,
    /// The release (escape) character, if there is one. In UNA, a space means that there is none.
    pub(crate) release: Option<char>,
    pub(crate) terminator: char,
}

impl ServiceCharacters {
    /// Reads the six service characters after the tag `UNA`. Also returns their length in bytes.
    pub(crate) fn from_una(text: &str) -> Result<(Self, usize), HeaderFault> {
        let mut chars = text.char_indices().map(|(at, c)| (at + c.len_utf8(), c));
        let mut next = || chars.next().ok_or(HeaderFault::Unterminated);
        let (_, component) = next()?;
        let (_, element) = next()?;
        let (_, decimal) = next()?;
        let (_, release) = next()?;
        let (_, reserved) = next()?;
        let (len, terminator) = next()?;
        let release = Some(release).filter(|&c| c != ' ');
        let characters = Self {
            component,
            element,
            release,
            terminator,
        };
        // A line end in place of the decimal mark or the reserved character means that UNA is
        // incomplete, which happens if a gateway trims trailing spaces from its line.
        let is_truncated = is_line_end(decimal) || is_line_end(reserved);
        if characters.is_usable() && !is_truncated {
            Ok((characters, len))
        } else {
            Err(HeaderFault::Signs)
        }
    }

    /// Returns the defaults for an interchange without UNA, given the separator that follows the
    /// tag UNB. They depend on the character set level (ISO 9735 clause 5). Level B uses the
    /// control characters IS1, IS3 and IS4, and needs no release character.
    pub(crate) fn default_for(separator: char) -> Result<Self, HeaderFault> {
        match separator {
            '+' => Ok(Self {
                component: ':',
                element: '+',
                release: Some('?'),
                terminator: '\'',
            }),
            '\u{1d}' => Ok(Self {
                component: '\u{1f}',
                element: '\u{1d}',
                release: None,
                terminator: '\u{1c}',
            }),
            _ => Err(HeaderFault::Signs),
        }
    }

    fn is_usable(&self) -> bool {
        let delimiters = [self.component, self.element, self.terminator];
        let [component, element, terminator] = delimiters;
        let distinct = component != element && element != terminator && terminator != component;
        let is_valid_release = |c| is_valid_separator(c) && !delimiters.contains(&c);
        distinct
            && self.release.is_none_or(is_valid_release)
            && is_valid_separator(component)
            && is_valid_separator(element)
            && is_valid_terminator(terminator)
    }

    pub(crate) fn ends_segment(&self, c: char) -> bool {
        c == self.terminator || (is_line_end(c) && is_line_end(self.terminator))
    }

    pub(crate) fn has_terminator(&self, text: &str) -> bool {
        match self.terminator {
            '\r' | '\n' => text.contains(['\r', '\n']),
            c => text.contains(c),
        }
    }

    pub(crate) fn delimiters(&self, encoding: Encoding) -> Delimiters {
        Delimiters {
            element: Delimiter::new(self.element, encoding),
            terminator: Terminator::new(self.terminator, encoding),
            release: self.release.map(|c| Delimiter::new(c, encoding)),
        }
    }
}
