//! The real binary as a process of its own, before a real Postgres: what no in-process test can show.

mod cold_start;
mod deadline;
mod demo;
mod deployed;
mod event_file;
mod support;
// Where it is used most.
#[allow(dead_code, reason = "these tests need only a part of it")]
#[path = "../../../crates/lambda-inbox-connect/tests/connecting/emulator.rs"]
mod emulator;
mod kill;
mod log;
mod responses;
mod rotation;
mod shared_name;
mod size;
mod start_up;
