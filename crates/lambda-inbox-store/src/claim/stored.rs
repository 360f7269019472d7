//! Reads committed keys, and makes sure that they are durable.
//!
//! A row can be visible to other sessions before it is durable. With `LAMBDA_INBOX_ONE_FLUSH`, a
//! row may commit without waiting for the disk, and its fingerprint then has the *one-flush flag*.
//! Even a row without the flag may not have reached a synchronous standby yet. In both cases, the
//! WAL must be flushed before the row's message is acknowledged.
//!
//! The read and the flush share a transaction, so a crash or a failover between them cannot go
//! unnoticed, even behind a pooler.

use super::begin::{Limits, SLOW_SERVER_ALLOWANCE, Transaction};
use super::rows::{Columns, existing_row_claim, parse_stored_row};
use super::{Failure, RowClaim};
use crate::connection::{Connection, IsolationLevel, has_column};
use crate::error::{Stage, StoreError};
use crate::key::Entry;
use crate::sql::literal::Arguments;
use crate::sql::statements::flush_sql;
use sqlx::postgres::PgRow;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};

impl Connection {
    /// Finds out which of `entries` have committed, and waits until those are on disk. The others
    /// are reported as [`RowClaim::Busy`]. This takes one round trip, and two more if an entry has
    /// a legacy key (the key that an earlier release derived for its message).
    ///
    /// # Errors
    /// [`Failure`], in which case it is unknown whether the entries have committed.
    pub async fn confirm(
        mut self,
        mut entries: Vec<Arc<Entry>>,
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Self), Box<Failure>> {
        if entries.iter().any(|entry| entry.legacy.is_some()) {
            (self, entries) = Box::pin(self.choose_keys(&entries, limits)).await?;
        }
        self.read_and_flush(&entries, limits).await
    }

    /// Reads the rows of `entries` and flushes the WAL, in a new transaction.
    async fn read_and_flush(
        mut self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Self), Box<Failure>> {
        self.session.has_statement_settings = false;
        let begin = self.begin_sql(Some(IsolationLevel::ReadCommitted), limits);
        let transaction = Transaction { connection: self };
        transaction
            .send_read_and_commit(&begin, entries, true, limits)
            .await
    }

    /// Reads the rows of `entries` in one round trip, without a flush.
    pub(super) async fn read_stored_rows(
        &mut self,
        entries: &[Arc<Entry>],
    ) -> sqlx::Result<Vec<RowClaim>> {
        row_claims(entries, &self.simple_query(self.read_sql(entries)).await?)
    }

    /// Returns a SELECT with one row for each entry, or an empty string if there are no entries.
    fn read_sql(&self, entries: &[Arc<Entry>]) -> String {
        let Some(first) = entries.first() else {
            return String::new();
        };
        let columns = Columns::new(entries.iter());
        let arguments = Arguments::default()
            .text(Some(first.consumer.as_str()))
            .texts(columns.sources.into_iter().map(Some))
            .texts(columns.message_ids.into_iter().map(Some))
            .numbers(columns.sent_at.iter().copied())
            .number(columns.sent_at.iter().flatten().copied().min())
            .number(columns.sent_at.iter().flatten().copied().max());
        self.session
            .statements
            .select_fingerprints
            .render(&arguments)
    }
}

impl Transaction {
    /// Reads the rows of `entries` and ends the transaction, which must not have inserted any key.
    /// When this returns, the rows are on disk.
    ///
    /// If any entry has the one-flush flag, the read and the flush take one round trip. Otherwise
    /// the rows are read first, and a second round trip follows only if a row needs a flush. That
    /// is the case if the server has synchronous standbys, or if the row was stored with the flag,
    /// for example before `LAMBDA_INBOX_ONE_FLUSH` was disabled.
    pub(super) async fn read_and_end(
        self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Connection), Box<Failure>> {
        let with_flush = entries
            .iter()
            .any(|entry| entry.fingerprint.has_one_flush_flag());
        let (rows, connection) = self
            .send_read_and_commit("", entries, with_flush, limits)
            .await?;
        if !with_flush && rows.iter().any(RowClaim::needs_flush) {
            Box::pin(connection.read_and_flush(entries, limits)).await
        } else {
            Ok((rows, connection))
        }
    }

    /// Runs the SQL in `prefix_sql`, reads the rows of `entries`, flushes if requested, and
    /// commits, all in one round trip.
    pub(super) async fn send_read_and_commit(
        mut self,
        prefix_sql: &str,
        entries: &[Arc<Entry>],
        with_flush: bool,
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Connection), Box<Failure>> {
        let connection = &mut self.connection;
        let read = connection.read_sql(entries);
        let commit = connection.commit_sql();
        let flush = if with_flush {
            flush_sql(&connection.table().schema)
        } else {
            String::new()
        };
        // A flush gets more time, because it may have to wait for a standby. A read alone should be
        // quick, so if it is slow, the connection is treated as dead.
        let until = if with_flush {
            connection.first_response_deadline(limits.until, SLOW_SERVER_ALLOWANCE)
        } else {
            limits.until.min(Instant::now() + SLOW_SERVER_ALLOWANCE)
        };
        let query = connection.simple_query(format!("{prefix_sql}; {read}; {flush}; {commit}"));
        let error = match timeout_at(until, async { row_claims(entries, &query.await?) }).await {
            Ok(Ok(rows)) => {
                self.connection.record_response();
                return Ok((rows, self.connection));
            }
            Ok(Err(error)) => StoreError::new(Stage::Claim, error),
            Err(_) => StoreError::no_response(Stage::Claim),
        };
        Err(self.into_failure(error, limits).await)
    }
}

/// Converts the rows of [`Connection::read_sql`] to one result for each entry, and skips the rows
/// of other statements in the same query.
fn row_claims(entries: &[Arc<Entry>], rows: &[PgRow]) -> sqlx::Result<Vec<RowClaim>> {
    let mut rows = rows.iter().filter(|row| has_column(row, "fingerprint"));
    let row_claim = |entry: &Arc<Entry>| {
        let stored = parse_stored_row(rows.next().ok_or(sqlx::Error::RowNotFound)?)?;
        Ok(stored.map_or(RowClaim::Busy, |stored| existing_row_claim(entry, stored)))
    };
    entries.iter().map(row_claim).collect()
}
