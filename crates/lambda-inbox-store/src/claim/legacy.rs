//! Recognizes messages that were committed under a legacy key.
//!
//! For a few kinds of message, an earlier release derived a different key, which is now called the
//! *legacy key*. SQS may redeliver such a message after an upgrade. If its legacy key is already
//! committed, the claim uses that key instead of the current one, and so detects the duplicate.

use super::begin::Limits;
use super::rows::{claim_many_arguments, sorted_indexes};
use super::{Failure, key_arguments};
use crate::connection::{Connection, IsolationLevel};
use crate::error::{Stage, StoreError};
use crate::key::{Entry, Key};
use sqlx::Row;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::timeout_at;

/// Maps each committed key to the SQS MessageId of the delivery that wrote it.
type CommittedKeys = HashMap<Key, String>;

impl Connection {
    /// Decides for each entry whether to claim its current key or its legacy key, and returns the
    /// updated entries in the same order. This normally takes two round trips.
    pub(super) async fn choose_keys(
        self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Self, Vec<Arc<Entry>>), Box<Failure>> {
        let mut connection = match self.look_up_legacy_keys(entries, limits).await {
            Ok(chosen) => return Ok(chosen),
            Err(failure) => ignore_encoding_error(failure)?,
        };
        // One of the legacy keys has a character that the database's encoding lacks. The error does
        // not say which key, so look up each one separately.
        let mut chosen = entries.to_vec();
        for entry in chosen
            .chunks_mut(1)
            .filter(|single| single[0].legacy.is_some())
        {
            connection = match connection.look_up_legacy_keys(entry, limits).await {
                Ok((connection, found)) => {
                    entry.clone_from_slice(&found);
                    connection
                }
                Err(failure) => ignore_encoding_error(failure)?,
            };
        }
        Ok((connection, chosen))
    }

    /// Looks up all legacy keys in one query, and chooses the key for each entry.
    async fn look_up_legacy_keys(
        self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Self, Vec<Arc<Entry>>), Box<Failure>> {
        let legacy_entries: Vec<_> = entries
            .iter()
            .filter_map(|entry| with_legacy_key(entry))
            .collect();
        let begun = self.begin(Some(IsolationLevel::ReadCommitted), limits, None);
        let mut transaction = begun.await.map_err(Failure::without_connection)?;
        let lookup = transaction
            .connection
            .find_committed(&legacy_entries, limits);
        let error = match timeout_at(limits.until, lookup).await {
            Ok(Ok(committed)) => {
                let entries = entries.iter().map(|entry| choose_key(entry, &committed));
                return Ok((transaction.connection, entries.collect()));
            }
            Ok(Err(error)) => StoreError::new(Stage::Claim, error),
            Err(_) => StoreError::no_response(Stage::Claim),
        };
        Err(transaction.into_failure(error, limits).await)
    }

    /// Returns the keys of `entries` that have committed, and ends the open transaction.
    ///
    /// The earlier release may still be processing one of the messages. A SELECT would not wait for
    /// that transaction, but an INSERT does, so this claims the keys before reading them. It rolls
    /// the claim back in the same round trip, so that messages with the same legacy key do not
    /// block each other.
    async fn find_committed(
        &mut self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<CommittedKeys, sqlx::Error> {
        let statements = &self.session.statements;
        let order = sorted_indexes(entries.iter(), self.table().layout);
        let arguments = claim_many_arguments(entries, &order, limits.claim_wait);
        let claim = statements.claim_many.unprepared_sql(&arguments);
        let mut sql = format!("{claim}; {}", self.roll_back_sql());
        for entry in entries {
            sql.push_str("; ");
            sql.push_str(&statements.select_transport_id.render(&key_arguments(entry)));
        }
        let rows = self.simple_query(sql).await?;
        // The claim's own rows come first, followed by one row for each entry.
        let claim_row_count = rows
            .len()
            .checked_sub(entries.len())
            .ok_or(sqlx::Error::RowNotFound)?;
        let mut committed = CommittedKeys::new();
        for (entry, row) in entries.iter().zip(rows.iter().skip(claim_row_count)) {
            if let Some(transport_id) = row.try_get("delivery")? {
                committed.insert(entry.key.clone(), transport_id);
            }
        }
        Ok(committed)
    }
}

/// Returns the connection if the lookup failed only because the database's encoding lacks a
/// character of a legacy key. Such a key cannot have been stored.
fn ignore_encoding_error(mut failure: Box<Failure>) -> Result<Connection, Box<Failure>> {
    if failure.error.is_encoding_error()
        && let Some(connection) = failure.connection.take()
    {
        return Ok(connection);
    }
    Err(failure)
}

/// Returns a copy of `entry` that uses its legacy key, if it has one.
fn with_legacy_key(entry: &Entry) -> Option<Arc<Entry>> {
    Some(Arc::new(Entry {
        key: entry.legacy.as_ref()?.key.clone(),
        ..entry.clone()
    }))
}

/// Returns `entry` with its legacy key if this message committed that key, and otherwise unchanged.
/// If different messages could share the legacy key, the stored row must also match this message's
/// current MessageId, or the MessageId that it had before a redrive.
fn choose_key(entry: &Arc<Entry>, committed: &CommittedKeys) -> Arc<Entry> {
    let legacy = entry.legacy.as_ref().filter(|legacy| {
        let Some(transport_id) = committed.get(&legacy.key) else {
            return false;
        };
        let own_transport_ids = legacy.deliveries.as_ref();
        own_transport_ids.is_none_or(|ids| ids.contains(transport_id))
    });
    legacy
        .and_then(|_| with_legacy_key(entry))
        .unwrap_or_else(|| Arc::clone(entry))
}
