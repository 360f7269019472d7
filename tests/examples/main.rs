//! The real binaries of the examples and fixtures as processes of their own, with a real Postgres.
//!
//! Cargo does not build these binaries with this program. `make test-all` does, so use it after a change.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod billing;
mod bulk;
mod edi;
mod fifo;
mod first_consumer;
mod payments;
mod saga;
