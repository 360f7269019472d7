//! The store's SQL on a real Postgres.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod call_retries;
mod calls;
mod connecting;
mod dumps;
mod expired_results;
mod inspect;
mod intact;
mod migrate;
mod outbox;
mod owners;
mod pinning;
mod readers;
mod retention;
mod versions;
