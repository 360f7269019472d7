//! How a batch runs: each message by itself, or all of them together.
//!
//! A single message is a set of one. So there is one way to claim, run and settle, one way to retry, and a short file
//! for each kind of handler.

mod failed;
mod flush;
pub(crate) mod in_sets;
pub(crate) mod jsonb;
mod no_partition;
pub(crate) mod one_by_one;
pub(crate) mod parking;
pub(crate) mod retry;
pub(crate) mod rust_handler;
mod set;
mod statement;
mod stop;
#[cfg(feature = "poll")]
pub(crate) mod sweep;
mod verdicts;
mod worker;
