//! Reads JSON without building a tree of values, and without quoting it in errors.

pub(crate) mod misfit;
pub(crate) mod object;
pub(crate) mod pointer;
