//! Creates and changes the tables: migrations, partitions and roles.
//!
//! # The SQL functions
//! `schema.sql` has their definitions, and `docs/reference/schema.md` explains `claim`,
//! `has_committed` and `publish`. Postgres does not keep the others internal: given `USAGE` on the
//! schema, `PUBLIC` can execute all of them except `prune`, `prune_log` and `place_published`.
//!
//! ## For operators
//! - `stored_id` returns an ID as it is stored: a UUID is trimmed and lowercased, and other IDs are
//!   unchanged.
//! - `unknown_calls` lists up to 1,000 calls that have no result, with the columns `consumer`,
//!   `name`, `id`, `attempt`, `started_at` and `running_until`, before which the call may still be
//!   running.
//! - `resolve_call` resolves such a call by its attempt: `resolve_call(attempt, true, result,
//!   kind)` if the service has acted, and `resolve_call(attempt, false)` if it has not. A result
//!   can have 256 KiB, and its `kind` is `'text'` or `'json'`.
//! - `replace_result(attempt, result, kind => 'json')` replaces the empty result of a call that is
//!   done, and returns the call, or no row if there is none. Pass `true` as the third argument to
//!   overwrite any result, and optionally a consumer name as the fourth. It scans `inbox_call`.
//! - `prune` deletes one batch of expired keys and results.
//! - `prune_log` deletes one batch of old rows from `inbox_failure` or `outbox`.
//!
//! ## Claims
//! - `claim_message` claims a message with a fingerprint, for Node and Python. Rust uses its own
//!   INSERT.
//! - `claim_set` claims several messages in one transaction, for a bulk handler.
//! - `members_of` converts a JSON list of messages to rows.
//! - `prove` verifies that the claim's transaction is still open, and allows its COMMIT.
//! - `look_up` returns `new`, `duplicate` or `mismatch` for a key and a fingerprint.
//! - `look_up_set` does the same for several messages, with one letter for each.
//! - `flush` makes the COMMIT wait until earlier commits are on disk and on synchronous standbys.
//! - `refuse_other_commits` implements the `inbox_commit` and `inbox_by_time_commit` triggers. It
//!   rejects a handler's COMMIT, a duplicate's COMMIT and a claim outside a transaction, and sets
//!   `synchronous_commit`.
//! - `watch_locks` makes those triggers reject a transaction whose handler took a late lock.
//! - `limit_statement_time` sets `statement_timeout` for Rust's handlers, unless the session has a
//!   shorter one.
//! - `is_first_row_of_a_claim` limits those triggers to the first row of a claim, so that they
//!   ignore a plain INSERT or a restore.
//! - `let_only_the_inbox_commit` creates and enables that trigger on a key table.
//! - `log_failure` inserts a row into `inbox_failure`.
//! - `readable` converts UTF-8 bytes to truncated text, and escapes them if the database's encoding
//!   can't store them.
//!
//! ## Calls
//! - `begin_call` returns a call's stored result, or decides whether it may be made and records the
//!   attempt.
//! - `end_call` stores a result, or deletes an attempt on which the service did not act.
//! - `find_attempt` returns a call's attempt. Only older functions use it.
//! - `lock_call` validates the caller and the call, rejects a message's own transaction, and makes
//!   the COMMIT durable.
//! - `delete_results` deletes one batch of expired results, starting at a cursor.
//! - `prune_calls` deletes results older than a given time, for an older prune.
//! - `prune_results` deletes results that are no newer than the last pruned key, for an older
//!   prune.
//!
//! ## Pruning
//! - `may_prune_now` validates a batch's arguments, and takes the advisory lock that serializes
//!   prunes.
//! - `prune_turns` lists the consumers that remain to be pruned, and where to resume.
//! - `seconds_of` converts an interval to seconds, and rejects negative values, months and years.
//! - `note_prune` records a consumer's retention and the prune's progress in `inbox_retention`.
//! - `may_delete_keys` returns whether the caller has `DELETE` on `inbox`, which the functions that
//!   prune, list or resolve with the owner's privileges require.
//! - `prune_figures` returns the ages of the oldest rows and an estimated key count, for metrics.
//!
//! ## The outbox
//! - `publish_again` queues a message again if its handler publishes it a second time, so that a
//!   publisher needs no `SELECT` privilege.
//! - `publish_for` calls `publish` on behalf of one of a bulk handler's messages.
//! - `why_unsendable` returns why SQS or SNS would reject a message, or null.
//! - `outbox_id` derives a repeatable ID for an outgoing message from the message being handled.
//! - `next_outbox_position` advances `outbox_position` without making RDS Proxy pin the session.
//! - `place_published` implements the `outbox_place` trigger, which numbers FIFO messages in commit
//!   order.
//! - `flush_published` implements the `outbox_flush` trigger, which makes a publishing transaction
//!   commit synchronously.
//! - `find_unsent` returns the IDs of up to 100 messages that are due for a destination.
//! - `lock_unsent` locks and returns messages to send, in order within each group.
//! - `note_sent` records each send's result, and parks a message after its fifth rejection.
//! - `outbox_backlog` returns the number of parked messages and the age of the oldest unsent one.
//!
//! ## Parking
//! - `failed_before` returns which of a batch's records have failed before, and whether any records
//!   are waiting.
//! - `note_record` saves a record that failed or must wait, and returns its status.
//! - `judge_record` counts a failure, and decides whether the record is redelivered, stored or
//!   parked.
//! - `lane_of` hashes a source and an ordering group to a number, called a *lane*.
//! - `source_of` returns the name of a record's source, including the queue for Amazon MQ.
//! - `is_group_waiting` returns whether a group has waiting records, which new records must not
//!   overtake.
//! - `waiting_in` lists the first waiting records in a range of lanes.
//! - `waiting_sources` lists the sources that have waiting records.
//! - `take_records` leases up to 100 waiting records to one invocation.
//! - `take_from` does the same for a single source.
//! - `release_records` deletes the records that were processed, and ends the lease of those that
//!   didn't run.
//! - `stop_retry` parks the later `due` records of a group if a retried record fails again.
//! - `parked_backlog` returns the number of parked records (up to 1,000 per consumer), and the age
//!   of the oldest record that is still being retried.
//!
//! ## Configuration checks
//! - `check_consumer` runs a consumer's periodic checks of its name, its prune and Citus, and
//!   returns warnings and metrics.
//! - `note_reader` updates `inbox_reader`, and returns a warning if the consumer name is shared.
//! - `shared_names` lists the consumer names that several Lambda functions appear to share by
//!   mistake.
//! - `former_name` returns a function's previous consumer name, if it changed in the last hour and
//!   the keys weren't copied.
//! - `check_prune` records that a prune function ran, and warns if it seems to have the wrong
//!   consumer name.
//! - `gauges_of_stopped_prune` returns the backlog metrics for the consumer to publish, if its
//!   prune hasn't run for 75 minutes.
//! - `last_commit` returns the time of a consumer's newest key.
//!
//! `roles/prune.sql` adds `open_transactions` and `session_waits`, which show the doctor what
//! sessions are doing, without their SQL.

mod citus;
pub(crate) mod ddl;
mod migrate;
pub(crate) mod owner;
pub(crate) mod partitions;
mod roles;
pub(crate) mod script;
pub(crate) mod shape;
pub(crate) mod time_ordered;
mod up_to_date;

pub use citus::{CITUS_WARNING, citus_gaps, citus_script};
pub use migrate::{MigrateError, Migrated, migrate};
pub use partitions::{DAYS_AHEAD, DAYS_BACK, PartitionsError};
pub use roles::{Duty, GrantError, Role, RoleError, grant};
pub use script::{LATEST_VERSION, migration_script};
pub use shape::Difference;
pub use time_ordered::{LayoutError, TimeOrdered, create_time_ordered};
