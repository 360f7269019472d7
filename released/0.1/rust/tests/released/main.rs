//! What release 0.1 offers, used as its users do. If a test fails, mend the product: see `released/README.md`.

// This code is never edited, so it cannot follow deprecations and new lints.
#![allow(warnings, clippy::all)]

mod command_line;
mod dead_letters;
mod edi;
mod emulator;
mod functions;
mod handlers;
mod json;
mod keys;
mod metrics;
mod options;
mod outbox;
mod questions;
mod shop;
mod templates;
mod test_kit;
mod test_kit_queue;
mod types;
mod variables;
