//! Claims a message by inserting its key into the inbox table. The handler then makes its changes
//! (the *effect*) in the same transaction.
//!
//! If another delivery has committed the key, the message is a duplicate. If another delivery has
//! inserted the key but not committed yet, the INSERT waits, and succeeds if that delivery rolls
//! back. A claim whose INSERT succeeds has *won* the key.
//!
//! # If a handler ends the transaction
//!
//! A handler can send any SQL on the claim's connection. Three safeguards keep it from separating
//! the key from the effect:
//!
//! 1. **The deferred trigger.** A handler's COMMIT would store the key with only part of the
//!    effect, and a redelivery would skip the rest as a duplicate. So inserting the key queues the
//!    constraint trigger `inbox_commit` (`inbox_by_time_commit` in the time-ordered layout), which
//!    runs at COMMIT. It raises an error unless the committing query contains the token that
//!    [`Claim::settle`] sends, and Postgres then rolls back both key and effect.
//!    The trigger recognizes a claim by the comment `/*inbox claim*/` in its SQL.
//!    `migrations/01_claims.sql` has the trigger and its function, `refuse_other_commits()`.
//! 2. **The read-only session.** After a handler's ROLLBACK or failed COMMIT, its next writes would
//!    commit without the key, and be repeated on redelivery. They fail instead, because the inbox
//!    has made the session read-only. [`crate::connection`] describes the limits of this safeguard.
//! 3. **The proof.** A handler may end the transaction and still return `Ok`. The inbox's COMMIT
//!    would then succeed without storing the key, and SQS would delete a message that had no
//!    effect. So [`settle`] first checks the transaction's id, and fails the message if it has
//!    changed.

mod begin;
mod bulk;
mod early_unlock;
mod failure;
mod legacy;
mod nested;
mod roll_back;
mod rows;
mod settle;
mod stored;

pub use begin::Limits;
pub use bulk::{FreshRow, Statement, StatementError};
pub use failure::{BoundaryViolation, Failure};
pub use nested::{is_idle, nested, nested_noting_type_lookups, run_in_new_transaction};
pub use settle::{CarriedOver, Next, Settled};

use crate::connection::{Connection, has_column};
use crate::error::{Stage, StoreError};
use crate::key::{Entry, StoredFingerprint, TransactionId, epoch_milliseconds};
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use begin::Transaction;
use lambda_inbox_connect::Pooler;
use sqlx::postgres::PgRow;
use sqlx::{PgConnection, Row};
use std::fmt;
use std::sync::Arc;

/// The result of claiming one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowClaim {
    /// This claim inserted the row, which is not committed yet.
    Won,
    /// A committed row with this key exists: a duplicate, or a mismatch if the body differs.
    Existing {
        /// The stored fingerprint, if it differs from this message's. The same key was then used
        /// for a different body.
        other_body: Option<StoredFingerprint>,
        /// True if the row might not have reached the disk or a synchronous standby yet. If the
        /// claim won other keys, this row is known to be durable only after the claim commits.
        needs_flush: bool,
    },
    /// The key was neither won nor found, because another delivery's row disappeared between the
    /// INSERT and the read. The message is treated as if the wait for the key had timed out.
    /// [`Connection::confirm`] also returns this for a key that does not exist.
    Busy,
}

impl RowClaim {
    /// Returns whether this row must be flushed to disk before its message can be acknowledged as a
    /// duplicate.
    pub fn needs_flush(&self) -> bool {
        matches!(self, Self::Existing { needs_flush, .. } if *needs_flush)
    }
}

/// Information from the caller that can make a claim faster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Hints<'a> {
    /// Whether all entries are on their first delivery, so that their keys are probably new.
    pub are_new: bool,
    /// The messages that will be claimed next. If a claim of one key finds a duplicate, the query
    /// that reads the existing row also looks up these messages.
    pub upcoming: &'a [Arc<Entry>],
}

/// The result of [`Connection::claim`].
#[derive(Debug)]
pub struct ClaimResult {
    /// One result per entry, in the same order. If [`Hints::upcoming`] was looked up too, its
    /// results follow.
    pub rows: Vec<RowClaim>,
    /// The open claim if a row was won, and otherwise the connection.
    pub claim_or_connection: ClaimOrConnection,
}

/// What the caller owns after a claim.
#[derive(Debug)]
pub enum ClaimOrConnection {
    /// At least one row was won.
    Claim(Claim),
    /// No row was won. The transaction has ended, and the rows that it found are on disk. The value
    /// is `None` if the connection had to be closed.
    Connection(Option<Connection>),
}

/// An open transaction that has inserted the key of one message, or the keys of several messages.
///
/// End it with [`Claim::settle`] or [`Claim::roll_back`]. Dropping it closes the socket, and the
/// server rolls back.
#[must_use = "dropping a claim rolls it back"]
pub struct Claim {
    pub(crate) connection: Connection,
    /// The id of the transaction that inserted the keys, which [`Claim::settle`] verifies before it
    /// commits.
    transaction_id: TransactionId,
    has_earlier_calls: bool,
}

impl Connection {
    /// Opens a transaction and inserts the keys of `entries`, which must be distinct and belong to
    /// one consumer. The transaction is durable, and has the store's isolation level.
    /// On a direct connection, it has its own timeouts and inherits no settings from an earlier
    /// handler.
    ///
    /// This normally takes one round trip. The following cases add more:
    ///
    /// - One for BEGIN, if the connection is new or must prepare the statement. BEGIN is also sent
    ///   separately if the connection has been idle for more than five seconds and the claim may
    ///   take more than a second.
    /// - One to read an existing row, and sometimes another to flush the WAL. A claim of one key
    ///   needs this read whenever the key exists. A claim of several keys needs it if another
    ///   delivery commits one of those keys while the claim waits.
    /// - One to end the transaction, if several keys are claimed and none is new.
    /// - Two to roll back and retry, if a plain INSERT of several keys finds that one exists.
    /// - Two to look up legacy keys, if any entry has one.
    ///
    /// Cancel safe: dropping the future closes the connection.
    ///
    /// # Errors
    /// [`Failure`] at [`Stage::Begin`] or [`Stage::Claim`]. The error's kind is
    /// [`ErrorKind::Busy`](crate::ErrorKind::Busy) if another delivery still holds one of the keys
    /// after `limits.claim_wait`.
    pub async fn claim(
        self,
        entries: &[Arc<Entry>],
        hints: Hints<'_>,
        limits: &Limits,
    ) -> Result<ClaimResult, Box<Failure>> {
        if entries.iter().all(|entry| entry.legacy.is_none()) {
            return self.claim_keys(entries, hints, limits).await;
        }
        let (connection, entries) = Box::pin(self.choose_keys(entries, limits)).await?;
        connection.claim_keys(&entries, hints, limits).await
    }

    /// Claims the keys of `entries` as they are, without looking for legacy keys.
    async fn claim_keys(
        self,
        entries: &[Arc<Entry>],
        hints: Hints<'_>,
        limits: &Limits,
    ) -> Result<ClaimResult, Box<Failure>> {
        let [entry] = entries else {
            return self.claim_many(entries, hints.are_new, limits).await;
        };
        // This sends BEGIN and `INSERT ... ON CONFLICT DO NOTHING`, which returns the transaction's
        // id if it inserted the row.
        let arguments = claim_arguments(entry, limits);
        let begun = self.begin_with(
            limits,
            |statements| &statements.claim,
            &arguments,
            limits.claim_wait,
        );
        let (transaction, rows) = begun.await.map_err(Failure::without_connection)?;
        transaction
            .read_claim(entry, hints.upcoming, rows, limits)
            .await
    }
}

impl Transaction {
    /// Interprets the rows that the claim's INSERT returned. If it inserted nothing, one more round
    /// trip reads the existing row and ends the transaction.
    async fn read_claim(
        self,
        entry: &Arc<Entry>,
        upcoming: &[Arc<Entry>],
        rows: Result<Vec<PgRow>, StoreError>,
        limits: &Limits,
    ) -> Result<ClaimResult, Box<Failure>> {
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => return Err(self.into_failure(error, limits).await),
        };
        let Some(row) = rows.first() else {
            let entries = [std::slice::from_ref(entry), upcoming].concat();
            let (rows, connection) = self.read_and_end(&entries, limits).await?;
            let claim_or_connection = ClaimOrConnection::Connection(Some(connection));
            return Ok(ClaimResult {
                rows,
                claim_or_connection,
            });
        };
        match read_transaction_id(row).and_then(|id| Ok((id, row.try_get("has_earlier_calls")?))) {
            Ok((id, has_earlier_calls)) => Ok(ClaimResult {
                rows: vec![RowClaim::Won],
                claim_or_connection: ClaimOrConnection::Claim(Claim {
                    has_earlier_calls,
                    ..Claim::new(self.connection, id)
                }),
            }),
            Err(error) => {
                let error = StoreError::new(Stage::Claim, error);
                Err(self.into_failure(error, limits).await)
            }
        }
    }
}

impl Claim {
    fn new(mut connection: Connection, transaction_id: TransactionId) -> Self {
        let session = &mut connection.session;
        session.handler_count = session.handler_count.saturating_add(1);
        Self {
            connection,
            transaction_id,
            has_earlier_calls: false,
        }
    }

    /// Returns the transaction's id, which identifies this run of the handler to its calls.
    pub fn transaction_id(&self) -> u64 {
        self.transaction_id.0
    }

    /// Returns whether an earlier attempt has made calls that this one must reach. It is false for a
    /// claim of several keys.
    pub fn has_earlier_calls(&self) -> bool {
        self.has_earlier_calls
    }

    /// Returns the connection for the handler's statements. If the handler calls sqlx's `begin()`
    /// on it, that creates a savepoint in the claim's transaction.
    pub fn connection(&mut self) -> &mut PgConnection {
        &mut self.connection.session.pg
    }

    /// Returns whether an earlier handler used this session. That handler may have left state that
    /// a rollback does not remove, such as a prepared statement.
    pub fn has_reused_session(&self) -> bool {
        self.connection.session.handler_count > 1
    }

    /// Checks, in one round trip, that each query still receives its own response. If a handler
    /// drops an unfinished COPY and continues, sqlx returns the previous query's response to each
    /// later query.
    ///
    /// # Errors
    /// The error of the test query, or of an earlier query whose response arrived instead.
    pub async fn is_in_sync(&mut self) -> sqlx::Result<bool> {
        const COLUMN: &str = "lambda_inbox_in_sync";
        let rows = self
            .connection
            .simple_query(format!("SELECT 1 AS {COLUMN}"))
            .await?;
        Ok(rows.first().is_some_and(|row| has_column(row, COLUMN)))
    }

    /// Returns the kind of pooler between this connection and the server.
    pub fn pooler(&self) -> Pooler {
        self.connection.session.pooler
    }
}

impl fmt::Debug for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claim")
            .field("transaction_id", &self.transaction_id)
            .finish_non_exhaustive()
    }
}

/// Returns the SQL arguments that identify an entry's row.
fn key_arguments(entry: &Entry) -> Arguments {
    Arguments::default()
        .text(Some(entry.consumer.as_str()))
        .text(Some(entry.key.source()))
        .text(Some(entry.key.id()))
        .number(entry.sent_at.and_then(epoch_milliseconds))
}

/// Returns the arguments of the statement that claims one key.
fn claim_arguments(entry: &Entry, limits: &Limits) -> Arguments {
    key_arguments(entry)
        .text(Some(entry.status.as_str()))
        .bytes(entry.fingerprint.as_bytes())
        .text(entry.transport_id())
        .text(Some(&milliseconds(limits.claim_wait).to_string()))
        .text(Some(&milliseconds(limits.statement).to_string()))
        .text(Some(&milliseconds(limits.idle).to_string()))
}

/// Reads the transaction's id from the row that the claim's INSERT returned.
fn read_transaction_id(row: &PgRow) -> Result<TransactionId, sqlx::Error> {
    // The id is null if the INSERT wrote nothing on this server, because the inbox table is a
    // foreign or a distributed table. Key and effect would then not commit together, so decode the
    // id as a `String`, which makes the claim fail on null.
    let id: String = row.try_get("transaction_id")?;
    rows::parse_transaction_id(&id)
}
