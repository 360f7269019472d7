//! The Postgres side of lambda-inbox. This crate is internal to lambda-inbox, so any name in it may
//! change in any release.
//!
//! SQS delivers a message at least once. The inbox table makes a redelivery harmless: the message's
//! key is inserted in the same transaction as its effect, so either both are stored or neither is.
//! A message passes through this crate in four steps:
//!
//! 1. [`Slot::connection`] returns a [`Connection`], which the process owns and reuses.
//! 2. [`Connection::claim`] opens a transaction with explicit settings, and inserts the key. Either
//!    the INSERT succeeds and the claim has [won](RowClaim::Won) the key, or the key [already
//!    exists](RowClaim::Existing) and the handler does not run.
//! 3. The handler runs its statements on [`Claim::connection`].
//! 4. [`Claim::settle`] verifies that the open transaction is still the claim's, and commits it.
//!
//! The comment at the top of `claim/mod.rs` explains what happens if a handler sends its own COMMIT
//! or ROLLBACK.
//!
//! The SQL for the inbox's tables is in this crate, which does not call the Lambda runtime or the
//! AWS SDK. It requires PostgreSQL 14 or later, for `client_connection_check_interval`.

// A module may only use those listed after it: inspect, parked, prune, outbox, calls, post_commit,
// claim, connection, tables, error, sql, schema, key.

mod calls;
mod claim;
mod connection;
mod error;
pub mod inspect;
mod key;
pub mod outbox;
mod parked;
mod post_commit;
mod prune;
mod schema;
mod sql;
mod tables;

pub use calls::{
    CallAnswer, CallAttempt, CallRecordError, CallResult, CallState, Caller, ResultKind,
};
pub use claim::{
    BoundaryViolation, CarriedOver, Claim, ClaimOrConnection, ClaimResult, Failure, FreshRow,
    Hints, Limits, Next, RowClaim, Settled, Statement, StatementError, is_idle, nested,
    nested_noting_type_lookups, run_in_new_transaction,
};
pub use connection::{Connection, Isolation, IsolationLevel, Slot, Store};
pub use error::{ErrorKind, Stage, StoreError};
pub use inspect::by_id::find_processed;
pub use key::{
    Consumer, Entry, Fingerprint, Ignored, Key, KeyError, LegacyKey, PART_BYTES_MAX, Status,
    StoredFingerprint, stored_id, without_bom,
};
pub use parked::{
    Cause, FailedRecord, Neighbours, ParkedRow, Parking, ParkingError, ParkingPolicy,
};
pub use post_commit::failure_log::{FailedMessage, FailureLogError};
pub use post_commit::readers::Reader;
pub use prune::{
    BatchRowsError, ConsumerPruned, GRACE, ParkedBacklog, PartitionPruned, PruneError, PruneReport,
    Pruner, PrunerBuilder, Retention, Stopped, TablePruned, TimeOrderedPruned,
};
pub use schema::{Layout, OutdatedSchema, Profile, SCHEMA_VERSION_MIN, Schema, SchemaError, Table};
pub use tables::partitions::{ReopenError, reopen_day};
pub use tables::{
    DAYS_AHEAD, DAYS_BACK, Difference, Duty, GrantError, LATEST_VERSION, LayoutError, MigrateError,
    Migrated, PartitionsError, Role, RoleError, TimeOrdered, citus_gaps, citus_script,
    create_time_ordered, grant, migrate, migration_script,
};
