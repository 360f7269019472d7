//! The key strategies, which decide whether two messages are the same.

#[cfg(feature = "edi")]
mod edi;
mod stored;
pub(crate) mod strategies;
mod weak_ids;
