//! Claims a *set* (the messages that share one transaction) with a single statement. The keys are
//! inserted in sorted order, so that two overlapping sets wait for each other instead of
//! deadlocking.

use crate::claim::begin::Limits;
use crate::claim::rows::{SetResult, claim_many_arguments, sorted_indexes};
use crate::claim::{Claim, ClaimOrConnection, ClaimResult, Failure, RowClaim};
use crate::connection::Connection;
use crate::error::{Stage, StoreError};
use crate::key::Entry;
use crate::sql::sets::Insert;
use crate::sql::statements::Statements;
use crate::sql::template::PreparedStatement;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout_at;

/// The time allowed for inserting each key. It is about 100 times the usual duration, to allow for
/// a slow server.
const INSERT_TIME_PER_KEY: Duration = Duration::from_millis(1);

impl Connection {
    /// Opens a transaction and claims all `entries`. If the keys are probably new (`are_new`), this
    /// may try a plain INSERT first, which is faster. If a key exists after all, it rolls back and
    /// retries with ON CONFLICT.
    pub(in crate::claim) async fn claim_many(
        mut self,
        entries: &[Arc<Entry>],
        are_new: bool,
        limits: &Limits,
    ) -> Result<ClaimResult, Box<Failure>> {
        let order = sorted_indexes(entries.iter(), self.table().layout);
        let arguments = claim_many_arguments(entries, &order, limits.claim_wait);
        let count = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        let expected_wait = limits.claim_wait + INSERT_TIME_PER_KEY.saturating_mul(count);
        let mut insert = self.shared.insert_strategy.choose(are_new, entries.len());
        let (mut transaction, result) = loop {
            let select_statement: fn(&Statements) -> &PreparedStatement = match insert {
                Insert::Plain => |statements| &statements.claim_many_plain,
                Insert::OnConflict => |statements| &statements.claim_many,
            };
            let begun = self.begin_with(limits, select_statement, &arguments, expected_wait);
            let (transaction, rows) = begun.await.map_err(Failure::without_connection)?;
            match rows.and_then(|rows| SetResult::read(&rows)) {
                Ok(result) => break (transaction, result),
                Err(error) if insert == Insert::Plain && error.is_unique_violation() => {
                    let Some(connection) = transaction.connection.roll_back(limits.until).await
                    else {
                        let error = StoreError::no_response(Stage::Claim);
                        return Err(Failure::without_connection(error));
                    };
                    self = connection;
                    insert = Insert::OnConflict;
                }
                Err(error) => return Err(transaction.into_failure(error, limits).await),
            }
        };
        let resolving = transaction.connection.resolve_claims(&result, entries);
        let rows = match timeout_at(limits.until, resolving).await {
            Ok(Ok(rows)) => rows,
            Ok(Err(error)) => return Err(transaction.into_failure(error, limits).await),
            Err(_) => {
                let error = StoreError::no_response(Stage::Claim);
                return Err(transaction.into_failure(error, limits).await);
            }
        };
        let all_inserted = rows.iter().all(|row| *row == RowClaim::Won);
        transaction
            .connection
            .shared
            .insert_strategy
            .record_result(are_new, all_inserted);
        let claim_or_connection = match result.transaction_id {
            Some(id) => ClaimOrConnection::Claim(Claim::new(transaction.connection, id)),
            // No key was inserted, but some of the existing keys may not be durable yet. Flush the
            // WAL before their messages are acknowledged as duplicates.
            None if rows.iter().any(RowClaim::needs_flush) => {
                let (_, connection) = transaction
                    .send_read_and_commit("", &[], true, limits)
                    .await?;
                ClaimOrConnection::Connection(Some(connection))
            }
            None => {
                ClaimOrConnection::Connection(transaction.connection.roll_back(limits.until).await)
            }
        };
        Ok(ClaimResult {
            rows,
            claim_or_connection,
        })
    }

    /// Returns the result for each entry. If another delivery committed a key while the claim was
    /// waiting, that key is missing from `result`, and reading it takes one more round trip.
    pub(in crate::claim) async fn resolve_claims(
        &mut self,
        result: &SetResult,
        entries: &[Arc<Entry>],
    ) -> Result<Vec<RowClaim>, StoreError> {
        let rows = result.row_claims(entries);
        let unlisted = entries.iter().zip(&rows).filter(|(_, row)| row.is_none());
        let unlisted: Vec<_> = unlisted.map(|(entry, _)| Arc::clone(entry)).collect();
        let late_rows = if unlisted.is_empty() {
            Ok(Vec::new())
        } else {
            self.read_stored_rows(&unlisted).await
        };
        let mut late_rows = late_rows
            .map_err(|error| StoreError::new(Stage::Claim, error))?
            .into_iter();
        Ok(rows
            .into_iter()
            .filter_map(|row| row.or_else(|| late_rows.next()))
            .collect())
    }
}
