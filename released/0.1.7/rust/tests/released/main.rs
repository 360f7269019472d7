//! What release 0.1.7 added, used as its users do. If a test fails, fix the product: see `released/README.md`.

// This code is never edited, so it cannot follow deprecations and new lints.
#![allow(warnings, clippy::all)]

mod command_line;
mod functions;
#[path = "../../../../0.1/rust/tests/released/json.rs"]
mod json;
mod queues;
#[path = "../../../../0.1/rust/tests/released/shop.rs"]
mod shop;
mod templates;

const TEMPLATE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../template.yaml");
