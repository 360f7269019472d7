//! Reads keys that have committed. A row that is marked for one flush may be visible without being on disk, and any row without
//! being on a synchronous standby. A verdict may rest on such a row only after a flush. Read and flush are in one transaction: a
//! crash or a failover between the two then cannot go unnoticed, also behind a pooler.

use super::begin::{Limits, SLOW_CLAIM, Transaction};
use super::rows::{Columns, existing, stored_row};
use super::{Failure, RowClaim};
use crate::connection::{Connection, has_mark};
use crate::error::{Stage, StoreError};
use crate::key::Entry;
use crate::sql::literal::Arguments;
use crate::sql::statements::flush;
use sqlx::postgres::PgRow;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};

impl Connection {
    /// Finds out which of `entries` have committed, and waits until these are on disk. Those that have not are
    /// [`RowClaim::Busy`]. One round trip; two more if an entry has a former key.
    ///
    /// # Errors
    /// [`Failure`]. Nothing is known about the entries then.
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

    async fn read_and_flush(
        mut self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Self), Box<Failure>> {
        self.session.runs_statements = false;
        let begin = self.begin_sql(limits);
        let transaction = Transaction { connection: self };
        transaction.end(&begin, entries, true, limits).await
    }

    /// Reads the rows of `entries`, without a flush. One round trip.
    pub(super) async fn read(&mut self, entries: &[Arc<Entry>]) -> sqlx::Result<Vec<RowClaim>> {
        results(entries, &self.rows(self.read_sql(entries)).await?)
    }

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
        self.session.statements.fingerprints.with(&arguments)
    }
}

impl Transaction {
    /// Reads the rows of `entries` and ends the transaction, which must have won no row. The rows are on disk then.
    ///
    /// One round trip. It takes another if a row needs a flush although our own rows need none: while the setting changes,
    /// or if the server has synchronous standbys.
    pub(super) async fn read_and_end(
        self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Connection), Box<Failure>> {
        let flushes = entries.iter().any(|it| it.fingerprint.needs_flush());
        let (rows, connection) = self.end("", entries, flushes, limits).await?;
        match !flushes && rows.iter().any(RowClaim::needs_flush) {
            true => Box::pin(connection.read_and_flush(entries, limits)).await,
            false => Ok((rows, connection)),
        }
    }

    /// Runs the SQL `before`, reads the rows of `entries`, and ends the transaction. One round trip.
    pub(super) async fn end(
        mut self,
        before: &str,
        entries: &[Arc<Entry>],
        flushes: bool,
        limits: &Limits,
    ) -> Result<(Vec<RowClaim>, Connection), Box<Failure>> {
        let connection = &mut self.connection;
        let (read, commit) = (connection.read_sql(entries), connection.commit_sql());
        let flush = match flushes {
            true => flush(&connection.table().schema),
            false => String::new(),
        };
        // A flush may wait for a standby. A read alone that takes long means that the connection is dead.
        let until = match flushes {
            true => connection.first_answer(limits.until, SLOW_CLAIM),
            false => limits.until.min(Instant::now() + SLOW_CLAIM),
        };
        let sent = connection.rows(format!("{before}; {read}; {flush}; {commit}"));
        let error = match timeout_at(until, async { results(entries, &sent.await?) }).await {
            Ok(Ok(rows)) => {
                self.connection.has_answered();
                return Ok((rows, self.connection));
            }
            Ok(Err(error)) => StoreError::new(Stage::Claim, error),
            Err(_) => StoreError::no_answer(Stage::Claim),
        };
        Err(self.failed(error, limits).await)
    }
}

fn results(entries: &[Arc<Entry>], rows: &[PgRow]) -> sqlx::Result<Vec<RowClaim>> {
    let mut rows = rows.iter().filter(|row| has_mark(row, "fingerprint"));
    let result = |entry: &Arc<Entry>| {
        let stored = stored_row(rows.next().ok_or(sqlx::Error::RowNotFound)?)?;
        Ok(stored.map_or(RowClaim::Busy, |stored| existing(entry, stored)))
    };
    entries.iter().map(result).collect()
}
