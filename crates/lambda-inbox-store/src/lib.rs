//! Everything that lambda-inbox does in Postgres. Made for lambda-inbox itself: any name here may change with any release.
//!
//! SQS delivers a message at least once. The inbox table makes a second delivery harmless: we write the message's row
//! in the same transaction as its effect, so both exist or neither does. A message goes through this crate in four
//! steps:
//!
//! 1. [`Slot::connection`] hands out a [`Connection`] that the process owns and keeps.
//! 2. [`Connection::claim`] opens a transaction whose properties do not depend on the role, and writes
//!    the key in it. It is either [won](RowClaim::Won) or was [there before](RowClaim::Existing).
//! 3. The handler works on [`Claim::connection`].
//! 4. [`Claim::settle`] proves that the transaction is still the claim's, and commits.
//!
//! No other crate of the workspace holds SQL, and this one knows nothing of Lambda or the AWS SDK.
//!
//! PostgreSQL 14 or later is needed, for `client_connection_check_interval`.

mod claim;
mod connection;
mod error;
pub mod inspect;
mod key;
mod notes;
pub mod outbox;
mod prune;
mod schema;
mod sql;
mod tables;

pub use claim::{
    BoundaryViolation, CarriedOver, Claim, ClaimOrConnection, Claimed, Failure, FreshRow, Hints,
    Limits, Next, RowClaim, Settled, Statement, StatementError, nested, nested_noting_type_lookups,
};
pub use connection::{Connection, Slot, Store};
pub use error::{ErrorKind, Stage, StoreError};
pub use inspect::by_id::booked;
pub use key::{
    Consumer, Entry, Fingerprint, Ignored, Key, KeyError, LegacyKey, PART_BYTES_MAX, Status,
    StoredFingerprint, stored_id, without_bom,
};
pub use notes::failure_log::{FailedMessage, FailureLogError};
pub use notes::parked::{
    Cause, FailedRecord, Neighbours, ParkedRow, Parking, ParkingError, Patience,
};
pub use notes::readers::Reader;
pub use prune::{
    BatchRowsError, ConsumerPruned, GRACE, ParkedBacklog, PartitionPruned, PruneError, PruneReport,
    Pruner, PrunerBuilder, Retention, Stopped, TablePruned, TimeOrderedPruned,
};
pub use schema::{Layout, Profile, Schema, SchemaError, Table};
pub use tables::partitions::{ReopenError, reopen_day};
pub use tables::{
    CITUS_WARNING, DAYS_AHEAD, DAYS_BACK, Difference, Duty, GrantError, LATEST_VERSION,
    LayoutError, MigrateError, Migrated, PartitionsError, Role, RoleError, TimeOrdered, citus_gaps,
    citus_script, create_time_ordered, grant, migrate, migration_script,
};
