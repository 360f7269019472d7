//! Every call of SQS goes through [`Queue`]. Public for our other crates, and not stable.

mod attributes;
mod client;
#[cfg(feature = "poll")]
pub(crate) mod hidden;
mod queue;
pub(crate) mod redelivery;

pub(crate) use attributes::Rules;
pub use attributes::{Attributes, RETENTION_DEFAULT};
pub(crate) use client::NO_WAY;
pub use client::{SERVICE, text};
pub use queue::Queue;
pub(crate) use queue::Queues;
