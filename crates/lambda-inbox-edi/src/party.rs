//! Ids repeat across qualifiers: `123456789` may name one party in one code list and another party in the next.

use crate::text::PADDING;

/// Sender or receiver of an interchange.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Party {
    qualifier: String,
    id: String,
    internal: Option<String>,
    internal_sub: Option<String>,
}

impl Party {
    /// A party by its qualifier (empty for none) and id. Trailing blanks and non-breaking spaces of both are padding and
    /// are removed; leading ones stay.
    pub fn new(qualifier: &str, id: &str) -> Self {
        Self::padded(qualifier, id, "", "").without(&PADDING)
    }

    /// Adds EDIFACT's internal routing ids, 0008 and 0042 of a sender, 0014 and 0046 of a receiver. An empty id
    /// counts as absent.
    pub fn with_internal(self, id: &str, sub: &str) -> Self {
        Self::padded(&self.qualifier, &self.id, id, sub).without(&PADDING)
    }

    /// A party that keeps its non-breaking spaces: see [`padded_header`](crate::padded_header).
    pub(crate) fn padded(qualifier: &str, id: &str, internal: &str, sub: &str) -> Self {
        let written = Self {
            qualifier: qualifier.to_owned(),
            id: id.to_owned(),
            internal: Some(internal.to_owned()),
            internal_sub: Some(sub.to_owned()),
        };
        written.without(&[' '])
    }

    pub(crate) fn without(self, padding: &[char]) -> Self {
        let trim = |mut text: String| {
            text.truncate(text.trim_end_matches(padding).len());
            text
        };
        Self {
            qualifier: trim(self.qualifier),
            id: trim(self.id),
            internal: self.internal.map(trim).filter(|id| !id.is_empty()),
            internal_sub: self.internal_sub.map(trim).filter(|id| !id.is_empty()),
        }
    }

    /// ISA05 or ISA07; EDIFACT 0007. Empty if EDIFACT has none.
    pub fn qualifier(&self) -> &str {
        &self.qualifier
    }

    /// ISA06 or ISA08; EDIFACT 0004 or 0010. Never empty in an [`Interchange`](crate::Interchange).
    pub fn id(&self) -> &str {
        &self.id
    }

    /// EDIFACT 0008 or 0014.
    pub fn internal(&self) -> Option<&str> {
        self.internal.as_deref()
    }

    /// EDIFACT 0042 or 0046 (syntax version 4).
    pub fn internal_sub(&self) -> Option<&str> {
        self.internal_sub.as_deref()
    }
}
