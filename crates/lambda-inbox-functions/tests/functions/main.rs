//! The functions as whole processes, on a local Lambda runtime and a real Postgres.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod custom_resource;
#[cfg(feature = "sqs")]
mod guard;
#[cfg(feature = "sqs")]
mod inspect;
mod migrate;
mod prune;
#[cfg(feature = "sqs")]
mod schedule;
mod server;
mod session_pooler;
mod support;
