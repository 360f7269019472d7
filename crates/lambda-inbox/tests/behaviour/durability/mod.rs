//! When a commit is durable: on disk, on synchronous standbys, and on other servers.

mod one_flush;
mod remote_tables;
pub(crate) mod synchronous_standby;
