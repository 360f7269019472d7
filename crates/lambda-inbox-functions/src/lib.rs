//! The functions that run beside the consumers: `lambda-inbox-migrate` creates and upgrades the tables,
//! `lambda-inbox-prune` prunes old keys, and `lambda-inbox-operate` sends what is in the outbox, and dead letters back, and answers questions. A consumer does none of it.
//! If it ran DDL at a cold start, twenty environments would fight over it. If it pruned, it would be late when it is needed
//! most.
//!
//! A project of your own builds the first two with [`run_migrate`] and [`run_prune`]. If its tables need more than one
//! repeatable script, it uses [`migrate_with`].
//!
//! Each command is one struct. It is read from JSON here, and from the command line in `inboxctl`, whose help is made of the
//! comments on the fields. Deployed functions refuse fields that they do not know, so a new field must be left out of the JSON
//! unless it is set.
//!
//! All read their settings from the environment; see [`FunctionSettings`].

mod connect;
mod custom_resource;
#[cfg(feature = "sqs")]
mod dead_letters;
#[doc(hidden)]
pub mod duration;
mod error;
#[cfg(feature = "sqs")]
pub mod examine;
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub mod explain;
#[cfg(feature = "sqs")]
pub mod inspect;
pub mod metrics;
mod migrate;
#[cfg(feature = "sqs")]
mod operate;
#[cfg(feature = "sqs")]
mod outbox;
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub mod overview;
mod own_script;
#[cfg(feature = "sqs")]
pub mod parked;
mod programs;
mod prune;
mod prune_input;
mod queues;
#[cfg(feature = "sqs")]
mod redrive;
#[cfg(feature = "sqs")]
mod reopen;
mod retention_check;
#[cfg(feature = "sqs")]
mod schedule;
mod settings;
#[cfg(feature = "sqs")]
mod sqs;
#[doc(hidden)]
pub mod streams;
mod time_left;

pub use connect::NoConnection;
pub use custom_resource::{AnswerError, CustomResource};
pub use error::FunctionError;
pub use lambda_runtime::Error;
pub use migrate::{MigrateAnswer, MigrateReport, OwnTables, migrate, migrate_with};
#[cfg(feature = "sqs")]
pub use operate::{OperateAnswer, operate};
#[cfg(feature = "sqs")]
pub use outbox::{OutboxAnswer, OutboxCommand, Relay, RelayAnswer, Resend};
pub use programs::{run_migrate, run_prune};
pub use prune::{PruneAnswer, prune};
pub use queues::{DeadLetters, QueueError};
#[cfg(feature = "sqs")]
pub use redrive::{KeyKind, Redrive, Redriven};
#[cfg(feature = "sqs")]
pub use reopen::{Reopen, Reopened};
pub use retention_check::{Lifetime, TooShort, check};
pub use settings::{FunctionSettings, FunctionSettingsError};
pub use streams::{RecordsOutliveKeys, StreamUnknown};
// Made for `inboxctl`, and not stable.
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub use redrive::{IsDone, RedriveInput, redrive};
#[doc(hidden)]
pub use {migrate::Migrate, prune_input::Overrides};
