//! The claim of a single message, which is the usual case.

use super::begin::{Limits, SLOW_CLAIM, Transaction};
use super::rows::{existing, fingerprint, parse};
use super::{Claim, Claimed, Failure, Held, RowClaim};
use crate::connection::Connection;
use crate::error::{ErrorKind, Stage, StoreError};
use crate::key::{Entry, TransactionId, epoch_milliseconds};
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use sqlx::Row;
use sqlx::postgres::PgRow;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};

impl Connection {
    pub(super) async fn claim_one(
        self,
        entry: &Arc<Entry>,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        let arguments = arguments(entry, limits);
        let begun = self.begin_with(limits, |all| &all.claim, &arguments, limits.claim_wait);
        let (transaction, rows) = begun.await.map_err(Failure::without_connection)?;
        transaction.read_claim(entry, rows, limits).await
    }

    pub(super) async fn stored_fingerprint(
        &mut self,
        entry: &Entry,
    ) -> Result<Option<Vec<u8>>, sqlx::Error> {
        let rows = self.rows(self.fingerprint_sql(entry)).await?;
        fingerprint(rows.first().ok_or(sqlx::Error::RowNotFound)?)
    }

    /// The same, and then ends the transaction. One round trip.
    async fn stored_fingerprint_and_roll_back(
        &mut self,
        entry: &Entry,
    ) -> Result<Option<Vec<u8>>, sqlx::Error> {
        let (look, roll_back) = (self.fingerprint_sql(entry), self.roll_back_sql());
        let rows = self.rows(format!("{look}; {roll_back}")).await?;
        fingerprint(rows.first().ok_or(sqlx::Error::RowNotFound)?)
    }

    fn fingerprint_sql(&self, entry: &Entry) -> String {
        self.shared.statements.fingerprint.with(&key(entry))
    }
}

/// The arguments that find an entry's row.
pub(super) fn key(entry: &Entry) -> Arguments {
    Arguments::default()
        .text(Some(entry.consumer.as_str()))
        .text(Some(entry.key.source()))
        .text(Some(entry.key.id()))
        .number(entry.sent_at.and_then(epoch_milliseconds))
}

/// The arguments of the claim's statement.
pub(super) fn arguments(entry: &Entry, limits: &Limits) -> Arguments {
    key(entry)
        .text(Some(entry.status.as_str()))
        .bytes(entry.fingerprint.as_bytes())
        .text(entry.transport())
        .text(Some(&milliseconds(limits.claim_wait).to_string()))
        .text(Some(&milliseconds(limits.statement).to_string()))
        .text(Some(&milliseconds(limits.idle).to_string()))
}

impl Transaction {
    /// Turns the answer of the claim's statement into a result. One more round trip if no row was won.
    pub(super) async fn read_claim(
        self,
        entry: &Arc<Entry>,
        rows: Result<Vec<PgRow>, StoreError>,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => return Err(self.failed(error, limits).await),
        };
        let Some(row) = rows.first() else {
            return self.read_existing(entry, limits).await;
        };
        match transaction_id(row) {
            Ok(id) => Ok(Claimed {
                rows: vec![RowClaim::Won],
                held: Held::Claim(Claim::new(self.connection, id)),
            }),
            Err(error) => {
                let error = StoreError::new(Stage::Claim, error);
                Err(self.failed(error, limits).await)
            }
        }
    }

    /// Another delivery has committed the row. Compares its fingerprint, and ends the transaction.
    async fn read_existing(
        mut self,
        entry: &Entry,
        limits: &Limits,
    ) -> Result<Claimed, Box<Failure>> {
        let until = limits.until.min(Instant::now() + SLOW_CLAIM);
        let look = self.connection.stored_fingerprint_and_roll_back(entry);
        let error = match timeout_at(until, look).await {
            Ok(Ok(Some(stored))) => {
                return Ok(Claimed {
                    rows: vec![existing(entry, stored)],
                    held: Held::Nothing(Some(self.connection)),
                });
            }
            // The row has disappeared since our claim met it.
            Ok(Ok(None)) => {
                return Err(Box::new(Failure {
                    error: StoreError::busy(Stage::Claim),
                    connection: Some(self.connection),
                }));
            }
            Ok(Err(error)) => StoreError::new(Stage::Claim, error),
            Err(_) => StoreError::no_answer(Stage::Claim),
        };
        Err(self.failed(error, limits).await)
    }

    /// Ends the transaction of a claim that failed, if its connection is still good.
    pub(super) async fn failed(self, error: StoreError, limits: &Limits) -> Box<Failure> {
        let connection = match error.kind() {
            ErrorKind::Connection => None,
            ErrorKind::Busy | ErrorKind::Conflict | ErrorKind::Setup | ErrorKind::Refused => {
                self.connection.roll_back(limits.until).await
            }
        };
        Box::new(Failure { error, connection })
    }
}

fn transaction_id(row: &PgRow) -> Result<TransactionId, sqlx::Error> {
    // If it is null, the row went to another server.
    let id: String = row.try_get("transaction_id")?;
    parse(&id)
}
