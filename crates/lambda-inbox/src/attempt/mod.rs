//! How a batch runs: each message by itself, or all of them together.
//!
//! A single message is a set of one. So there is one way to claim, run and settle, one way to retry, and a short file
//! for each kind of handler.

mod each;
mod no_partition;
mod retry;
mod rust_handler;
mod set;
mod statement;
mod supervise;
mod together;
mod verdicts;
mod worker;

pub(crate) use each::Each;
pub(crate) use rust_handler::{AllAtOnce, RustHandler};
pub(crate) use statement::OneStatement;
pub(crate) use together::Together;

use crate::batch::{Batch, NoConnection};
use futures_util::future::BoxFuture;

/// A handler and how it runs. Object-safe, so that the service's type does not name the handler.
pub(crate) trait Run: Send + Sync {
    /// Runs the batch's open records and stores their verdicts.
    ///
    /// # Errors
    /// Why there was no connection, or why it was lost. The records without a verdict were not touched.
    fn run<'a>(&'a self, batch: &'a Batch<'a>) -> BoxFuture<'a, Result<(), NoConnection>>;

    /// Whether it can keep the order within a message group.
    fn keeps_order(&self) -> bool;
}
