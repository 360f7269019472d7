//! Parses an SQS event into raw records.
//!
//! The records of streams are converted into the same form, so that handlers and key strategies
//! work with every source. [`stream_record`] and [`system`] describe what only those records have.

pub(crate) mod decode;
pub(crate) mod event;
mod nil;
pub(crate) mod raw;
pub(crate) mod stream_record;
pub(crate) mod system;

pub(crate) use self::nil::is_nil;
