//! What the inbox promises, each as a test against a real Postgres.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bulk;
mod conformance;
mod connections;
mod core_path;
mod durability;
#[cfg(all(feature = "dynamodb", feature = "redis"))]
mod engines;
mod features;
mod handlers;
mod keys;
#[path = "../../../../tests/manual/marked.rs"]
mod marked;
mod observability;
mod once;
mod outbox;
mod records;
mod scheduling;
mod sql_functions;
mod streams;
mod support;
mod tables;
