//! Reads JSON without building a tree of values, and reports errors without quoting the input.

mod invalid_field;
pub(crate) mod object;
pub(crate) mod pointer;
pub(crate) mod redacted_error;
