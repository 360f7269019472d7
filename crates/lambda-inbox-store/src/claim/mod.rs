//! A claim inserts the message's row into the inbox, inside the open transaction. If another delivery has committed
//! that row, the message is a duplicate. If another delivery has not committed it yet, the claim waits, and takes over
//! if that delivery rolls back.

mod begin;
mod bulk;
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
pub use nested::{nested, nested_noting_type_lookups};
pub use settle::{CarriedOver, Next, Settled};

use crate::connection::{Connection, has_mark};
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

/// The result of a claim for one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowClaim {
    /// The row is ours, in the open transaction.
    Won,
    /// A committed row exists.
    Existing {
        /// That row's fingerprint, if it does not agree with this message's: the same key was used for another body.
        other_body: Option<StoredFingerprint>,
        /// Whether it may have committed without a flush, or without a synchronous standby. If the claim has won other rows,
        /// it is then known to be durable only once these are.
        needs_flush: bool,
    },
    /// Another delivery's row appeared and disappeared while we looked. The record is busy, as if we had waited in vain.
    Busy,
}

impl RowClaim {
    /// Whether a verdict on this row must wait for a flush.
    pub fn needs_flush(&self) -> bool {
        matches!(self, Self::Existing { needs_flush, .. } if *needs_flush)
    }
}

/// What the caller knows that can make a claim faster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Hints<'a> {
    /// Whether SQS delivers all entries for the first time.
    pub are_new: bool,
    /// Messages that are claimed next. If a single entry turns out to be a duplicate, their rows are read with its own.
    pub upcoming: &'a [Arc<Entry>],
}

/// The answer to a claim.
#[derive(Debug)]
pub struct Claimed {
    /// One result for each entry, in the same order; then one for each of [`Hints::upcoming`], if they were read.
    pub rows: Vec<RowClaim>,
    /// The claim, if a row was won.
    pub claim_or_connection: ClaimOrConnection,
}

/// What we hold after a claim.
#[derive(Debug)]
pub enum ClaimOrConnection {
    /// At least one row was won.
    Claim(Claim),
    /// No row was won. The transaction is over, and the rows that it found are on disk.
    /// `None` if the connection had to be closed.
    Connection(Option<Connection>),
}

/// The inbox rows won inside an open transaction: one, or a set's. If you drop it, the socket closes and the server
/// rolls back.
#[must_use = "dropping a claim rolls it back"]
pub struct Claim {
    pub(crate) connection: Connection,
    transaction_id: TransactionId,
}

impl Connection {
    /// Opens a transaction and writes the keys of `entries` in it. They must be all different and of one consumer. One
    /// round trip; two on a connection's first use or after it has idled, and one more if another
    /// delivery commits keys while this claim waits for them. Two more if an entry has a former key.
    ///
    /// The transaction is READ COMMITTED, read-write, durable, has its own timeouts, and does not have the settings of
    /// an earlier handler.
    ///
    /// Cancel safe: a dropped call closes the connection.
    ///
    /// # Errors
    /// [`Failure`] whose error has stage [`Stage::Begin`](crate::Stage::Begin) or
    /// [`Stage::Claim`](crate::Stage::Claim). Its kind is [`ErrorKind::Busy`](crate::ErrorKind::Busy) if another
    /// delivery still holds one of the keys after `limits.claim_wait`.
    pub async fn claim(
        self,
        entries: &[Arc<Entry>],
        hints: Hints<'_>,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        if entries.iter().all(|entry| entry.legacy.is_none()) {
            return self.claim_keys(entries, hints, limits).await;
        }
        let (connection, entries) = Box::pin(self.choose_keys(entries, limits)).await?;
        connection.claim_keys(&entries, hints, limits).await
    }

    async fn claim_keys(
        self,
        entries: &[Arc<Entry>],
        hints: Hints<'_>,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        let [entry] = entries else {
            return self.claim_many(entries, hints.are_new, limits).await;
        };
        // BEGIN, then INSERT ... ON CONFLICT DO NOTHING, which returns the transaction's id if the row is ours.
        let arguments = arguments(entry, limits);
        let begun = self.begin_with(limits, |all| &all.claim, &arguments, limits.claim_wait);
        let (transaction, rows) = begun.await.map_err(Failure::without_connection)?;
        transaction
            .read_claim(entry, hints.upcoming, rows, limits)
            .await
    }
}

impl Transaction {
    /// Turns the answer of the claim's statement into a result. One more round trip if no row was won.
    async fn read_claim(
        self,
        entry: &Arc<Entry>,
        upcoming: &[Arc<Entry>],
        rows: Result<Vec<PgRow>, StoreError>,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => return Err(self.failed(error, limits).await),
        };
        let Some(row) = rows.first() else {
            let entries = [std::slice::from_ref(entry), upcoming].concat();
            let (rows, connection) = self.read_and_end(&entries, limits).await?;
            let claim_or_connection = ClaimOrConnection::Connection(Some(connection));
            return Ok(Claimed {
                rows,
                claim_or_connection,
            });
        };
        match transaction_id(row) {
            Ok(id) => Ok(Claimed {
                rows: vec![RowClaim::Won],
                claim_or_connection: ClaimOrConnection::Claim(Claim::new(self.connection, id)),
            }),
            Err(error) => {
                let error = StoreError::new(Stage::Claim, error);
                Err(self.failed(error, limits).await)
            }
        }
    }
}

impl Claim {
    fn new(mut connection: Connection, transaction_id: TransactionId) -> Self {
        let handlers = &mut connection.session.handlers;
        *handlers = handlers.saturating_add(1);
        Self {
            connection,
            transaction_id,
        }
    }

    /// The connection for the handler's statements. If the handler begins a transaction on it, that is a savepoint in
    /// the claim's.
    pub fn connection(&mut self) -> &mut PgConnection {
        &mut self.connection.session.pg
    }

    /// Whether an earlier handler may have left something in the session that a roll-back does not remove, such as a
    /// prepared statement.
    pub fn has_reused_session(&self) -> bool {
        self.connection.session.handlers > 1
    }

    /// Whether each query still gets its own answer. If a handler drops an unfinished COPY and goes on, sqlx gives each
    /// later query the answer to the one before it. One round trip.
    ///
    /// # Errors
    /// The error of the probe query, or of an earlier query whose response arrived instead.
    pub async fn is_in_sync(&mut self) -> sqlx::Result<bool> {
        const MARK: &str = "lambda_inbox_in_sync";
        let rows = self.connection.rows(format!("SELECT 1 AS {MARK}")).await?;
        Ok(rows.first().is_some_and(|row| has_mark(row, MARK)))
    }

    /// The pooler between this connection and the server.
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

/// The arguments that find an entry's row.
fn key(entry: &Entry) -> Arguments {
    Arguments::default()
        .text(Some(entry.consumer.as_str()))
        .text(Some(entry.key.source()))
        .text(Some(entry.key.id()))
        .number(entry.sent_at.and_then(epoch_milliseconds))
}

/// The arguments of the claim's statement.
fn arguments(entry: &Entry, limits: &Limits) -> Arguments {
    key(entry)
        .text(Some(entry.status.as_str()))
        .bytes(entry.fingerprint.as_bytes())
        .text(entry.transport())
        .text(Some(&milliseconds(limits.claim_wait).to_string()))
        .text(Some(&milliseconds(limits.statement).to_string()))
        .text(Some(&milliseconds(limits.idle).to_string()))
}

fn transaction_id(row: &PgRow) -> Result<TransactionId, sqlx::Error> {
    // If it is null, the row went to another server.
    let id: String = row.try_get("transaction_id")?;
    rows::parse(&id)
}
