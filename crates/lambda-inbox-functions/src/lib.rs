//! The Lambda functions that support your consumers:
//! - `lambda-inbox-migrate` creates and upgrades the tables.
//! - `lambda-inbox-prune` deletes old keys.
//! - `lambda-inbox-operate` sends outbox messages, and runs the queries of `inboxctl`.
//!
//! Consumers neither migrate nor prune, because concurrent cold starts would compete to run the
//! DDL, and pruning would fall behind under load.
//!
//! To build them in your own project, call [`run_migrate`], [`run_prune`] or `run_operate`. Use
//! [`migrate_with`] if a single idempotent SQL script is not enough to migrate your own tables. All
//! functions read their settings from the environment, as [`FunctionSettings`] describes.
//!
//! Types that consumers also use, such as [`Consumer`](lambda_inbox::Consumer) and
//! [`Schema`](lambda_inbox::tables::Schema), are exported by [`lambda_inbox`].
//!
//! Each command is a struct, which the functions parse from JSON and `inboxctl` parses from its
//! command line. The fields' doc comments become `inboxctl`'s help text. A deployed function may be
//! older than `inboxctl`, and it rejects unknown fields. A newly added field must therefore be
//! omitted from the JSON unless it is set.

// On docs.rs, label each item with the features that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "sqs")]
pub mod calls;
mod connect;
mod custom_resource;
#[cfg(feature = "sqs")]
mod dead_letters;
#[doc(hidden)]
pub mod duration;
mod entry_points;
mod error;
#[cfg(feature = "sqs")]
pub mod examine;
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub mod explain;
mod https;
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
#[cfg(feature = "sqs")]
pub mod parked;
mod prune;
mod prune_input;
mod queues;
#[doc(hidden)]
pub mod reasons;
#[cfg(feature = "sqs")]
#[doc(hidden)]
pub mod redrive;
#[cfg(feature = "sqs")]
mod reopen;
mod retention_check;
#[cfg(feature = "sqs")]
mod route;
#[cfg(feature = "sqs")]
mod schedule;
#[cfg(feature = "sqs")]
mod session;
mod settings;
#[cfg(feature = "sqs")]
mod sqs;
#[doc(hidden)]
pub mod streams;
mod time_left;
mod user_script;

pub use connect::NoConnection;
pub use custom_resource::{AnswerError, CustomResource};
#[cfg(feature = "sqs")]
pub use entry_points::run_operate;
pub use entry_points::{run_migrate, run_prune};
pub use error::FunctionError;
#[cfg(feature = "sqs")]
pub use lambda_inbox_store::outbox::Unsent;
pub use lambda_inbox_store::{
    BatchRowsError, ConsumerPruned, GrantError, ParkedBacklog, PartitionPruned, PartitionsError,
    PruneError, PruneReport, ReopenError, Retention, RoleError, Stopped, TablePruned,
    TimeOrderedPruned,
};
pub use lambda_runtime::Error;
pub use migrate::{MigrateAnswer, OwnTables, migrate, migrate_with};
#[cfg(feature = "sqs")]
pub use operate::{OperateAnswer, operate};
#[cfg(feature = "sqs")]
pub use outbox::{OutboxAnswer, OutboxCommand, Relay, RelayAnswer, Resend};
pub use prune::{PruneAnswer, prune};
pub use queues::{DeadLetters, QueueError};
#[cfg(feature = "sqs")]
pub use reopen::{Reopen, Reopened};
pub use retention_check::{Lifetime, RetentionTooShort, check_retention};
pub use settings::{FunctionSettings, FunctionSettingsError};
pub use streams::{RecordsOutliveKeys, StreamUnknown};
// These exports exist for `inboxctl`, and are not stable.
#[doc(hidden)]
pub use {migrate::Migrate, prune_input::Overrides};
