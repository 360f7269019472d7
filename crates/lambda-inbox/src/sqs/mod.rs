//! The SQS client. Every request to SQS goes through [`Queue`].
//!
//! This module is public only so that this project's other crates can use it. Its API is not
//! stable.

mod attributes;
mod client;
#[cfg(feature = "poll")]
pub(crate) mod heartbeat;
mod queue;
pub(crate) mod redelivery;

pub(crate) use attributes::QueueConfig;
pub use attributes::{Attributes, RETENTION_DEFAULT};
pub(crate) use client::SQS_UNREACHABLE;
pub use client::{SERVICE, text};
pub use queue::Queue;
pub(crate) use queue::QueueCache;
pub use redelivery::BACKOFF_RECEIVES_FIFO;
