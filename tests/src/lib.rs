//! What the tests of the examples share. Each starts with a [`World`]. The test program `examples` runs the binaries on
//! the test kit's local runtime, and needs no queue. `brokers` feeds that runtime from Kafka, RabbitMQ and ActiveMQ.
//!
//! A consumer is more than its code: a binary in a zip, a queue, a mapping, a database. `localstack` and
//! `ministack` put the real ones together on an emulator of SQS and Lambda, and driven by its event source mapping.
//!
//! What AWS does is tested with the poller simulator of the test kit, which follows AWS's documentation. An
//! emulator shows that the real binary, the real wire format and the real deployment work. No test asserts
//! on what emulators do differently: batching windows, receive counts, what a redrive keeps, when a message
//! moves to the dead-letter queue.
//!
//! These two are started by `make test-localstack`, which sets:
//!
//! | variable | meaning |
//! |---|---|
//! | `AWS_ENDPOINT_URL` | the emulator, on 127.0.0.1 and nowhere else |
//! | `LAMBDA_INBOX_FUNCTIONS` | the folder of `scripts/package` with the zips and `inboxctl` |
//! | `LAMBDA_INBOX_TEMPLATE` | the template to deploy: SAM's build of it, or the one beside the zips |
//! | `DATABASE_URL` | the server for the test databases |
//! | `LOCALSTACK_STATE` | the emulator's folder, for `processes/<function>/<pid>` |
//!
//! Everything here panics where something fails, and says what: it is a test's.

#![allow(clippy::unwrap_used, clippy::expect_used)] // A test's, where there is nobody to return an error to.

pub mod bank;
mod emulator;
mod function;
mod inboxctl;
mod process;
mod program;
mod queue;
pub mod stack;
mod wait;
mod world;

pub use emulator::Emulator;
pub use function::{Function, FunctionBuilder};
pub use inboxctl::{inboxctl, inboxctl_command, run_inboxctl};
pub use process::{NEVER, NONE, assert_small, binary, failures, killed_at, local_function, logged};
pub use program::Program;
pub use queue::{Queue, QueueSettings};
pub use wait::eventually;
pub use world::{WAITING, World, database};
