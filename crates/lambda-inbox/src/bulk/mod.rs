//! Handlers that process many messages in one transaction: a Rust function, or an SQL statement.
//!
//! They use the same claim, commit and retries as a handler of single messages. This module adds
//! the loop that forms sets of messages, and splits a set that fails.

mod handler;
mod in_sets;
pub(crate) mod jsonb;
mod split;
mod statement;

pub use self::handler::{BulkHandler, bulk_handler_fn};

pub(crate) use self::handler::rust_bulk_handler;
pub(crate) use self::in_sets::process_in_sets;
