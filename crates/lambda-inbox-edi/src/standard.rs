//! X12 or EDIFACT.

use std::fmt;

/// The standard an interchange is written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Standard {
    /// ASC X12: ISA to IEA.
    X12,
    /// UN/EDIFACT (ISO 9735), any syntax version: UNB to UNZ, optionally led by UNA.
    Edifact,
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::X12 => "X12",
            Self::Edifact => "EDIFACT",
        })
    }
}
