//! A header and its place in the body, for both standards.

use crate::Interchange;
use crate::signs::Signs;

/// A header and where it lies. All offsets are bytes of the body.
#[derive(Clone, Debug)]
pub(crate) struct Header {
    /// It may still have padding: see [`Header::identity`].
    pub(crate) interchange: Interchange,
    /// Whether the control reference is the last value of a segment that ends with its line.
    pub(crate) control_ends_line: bool,
    pub(crate) signs: Signs,
    /// The part read by position, without its terminator: ISA, or UNA. Empty if there is no UNA.
    pub(crate) fixed: std::ops::Range<usize>,
    /// The position from which segments can be followed: after ISA, after UNA, or at UNB.
    pub(crate) segments: usize,
    /// After the header segment and its terminator.
    pub(crate) end: usize,
    /// Whether this can hardly be anything but a header, even in the middle of a segment. That is so if the
    /// values that the standard restricts to digits or letters comply with that.
    pub(crate) unmistakable: bool,
}

impl Header {
    pub(crate) fn identity(self) -> Interchange {
        self.interchange.unpadded(self.control_ends_line)
    }

    pub(crate) fn moved_by(self, by: usize) -> Self {
        Self {
            fixed: self.fixed.start + by..self.fixed.end + by,
            segments: self.segments + by,
            end: self.end + by,
            ..self
        }
    }
}
