//! The examples' real binaries, deployed to an emulator and driven by its event source mappings. The effect
//! is read from Postgres and compared with what was sent.
//!
//! Nothing here counts deliveries: an emulator may hand a message out as often as it likes.

#![allow(clippy::unwrap_used)] // In helpers too, which Clippy does not take for tests.

mod bulk;
mod doctor;
mod duplicates;
mod edi;
mod faults;
mod fifo;
mod languages;
mod later;
mod migrate;
mod outbox;
mod partial;
mod poll;
mod poll_duties;
mod prune;
mod redrive;
mod release;
mod saga;
mod stack;
mod throttled;
