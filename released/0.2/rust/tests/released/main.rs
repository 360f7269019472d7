//! What release 0.2 has added, used as its users do. If a test fails, mend the product: see `released/README.md`.

// This code is never edited, so it cannot follow deprecations and new lints.
#![allow(warnings, clippy::all)]

mod command_line;
#[path = "../../../../0.1/rust/tests/released/json.rs"]
mod json;
mod options;
mod parking;
mod redis;
#[path = "../../../../0.1/rust/tests/released/shop.rs"]
mod shop;
mod sources;
mod templates;
mod test_kit;
