//! An earlier release gave a few kinds of message another key. SQS may deliver such a message again after an upgrade. If it
//! was committed under its former key, we claim that key, and so find that it is a duplicate.

use super::begin::Limits;
use super::rows::{arguments, sorted};
use super::{Failure, key};
use crate::connection::Connection;
use crate::error::{Stage, StoreError};
use crate::key::{Entry, Key};
use sqlx::Row;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::timeout_at;

/// For each committed key, the SQS MessageId of the delivery that wrote it.
type Committed = HashMap<Key, String>;

impl Connection {
    /// The entries in the same order, each with the key to claim. Two round trips.
    pub(super) async fn choose_keys(
        self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Self, Vec<Arc<Entry>>), Box<Failure>> {
        let mut connection = match self.look_up_former_keys(entries, limits).await {
            Ok(chosen) => return Ok(chosen),
            Err(failure) => if_a_character_is_lacking(failure)?,
        };
        // The error does not say whose former key it was, so we ask for each by itself.
        let mut chosen = entries.to_vec();
        for entry in chosen.chunks_mut(1).filter(|it| it[0].legacy.is_some()) {
            connection = match connection.look_up_former_keys(entry, limits).await {
                Ok((connection, found)) => {
                    entry.clone_from_slice(&found);
                    connection
                }
                Err(failure) => if_a_character_is_lacking(failure)?,
            };
        }
        Ok((connection, chosen))
    }

    async fn look_up_former_keys(
        self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<(Self, Vec<Arc<Entry>>), Box<Failure>> {
        let legacy: Vec<_> = entries
            .iter()
            .filter_map(|entry| under_former_key(entry))
            .collect();
        let begun = self.begin(limits, None).await;
        let mut transaction = begun.map_err(Failure::without_connection)?;
        let look = transaction.connection.look_and_roll_back(&legacy, limits);
        let error = match timeout_at(limits.until, look).await {
            Ok(Ok(committed)) => {
                let entries = entries.iter().map(|entry| chosen(entry, &committed));
                return Ok((transaction.connection, entries.collect()));
            }
            Ok(Err(error)) => StoreError::new(Stage::Claim, error),
            Err(_) => StoreError::no_answer(Stage::Claim),
        };
        Err(transaction.failed(error, limits).await)
    }

    /// The earlier release may still be at work on a message, and only a claim waits for that. We roll ours back in the
    /// same round trip, so that messages with the same former key do not hold each other up.
    async fn look_and_roll_back(
        &mut self,
        entries: &[Arc<Entry>],
        limits: &Limits,
    ) -> Result<Committed, sqlx::Error> {
        let statements = &self.session.statements;
        let order = sorted(entries.iter(), self.table().layout);
        let arguments = arguments(entries, &order, limits.claim_wait);
        let claim = statements.claim_many.unprepared(&arguments);
        let mut sql = format!("{claim}; {}", self.roll_back_sql());
        for entry in entries {
            sql.push_str("; ");
            sql.push_str(&statements.delivery.with(&key(entry)));
        }
        let rows = self.rows(sql).await?;
        // The claim's rows come first.
        let first = rows.len().checked_sub(entries.len());
        let first = first.ok_or(sqlx::Error::RowNotFound)?;
        let mut committed = Committed::new();
        for (entry, row) in entries.iter().zip(rows.iter().skip(first)) {
            if let Some(delivery) = row.try_get("delivery")? {
                committed.insert(entry.key.clone(), delivery);
            }
        }
        Ok(committed)
    }
}

/// If the database's encoding lacks a character of a former key, nobody has stored that key, and we go on.
fn if_a_character_is_lacking(mut failure: Box<Failure>) -> Result<Connection, Box<Failure>> {
    let is_lacking = failure.error.lacks_a_character();
    failure.connection.take_if(|_| is_lacking).ok_or(failure)
}

fn under_former_key(entry: &Entry) -> Option<Arc<Entry>> {
    Some(Arc::new(Entry {
        key: entry.legacy.as_ref()?.key.clone(),
        ..entry.clone()
    }))
}

fn chosen(entry: &Arc<Entry>, committed: &Committed) -> Arc<Entry> {
    let legacy = entry.legacy.as_ref().filter(|legacy| {
        let ours = legacy.deliveries.as_ref();
        let delivery = committed.get(&legacy.key);
        delivery.is_some_and(|delivery| ours.is_none_or(|ours| ours.contains(delivery)))
    });
    legacy
        .and_then(|_| under_former_key(entry))
        .unwrap_or_else(|| Arc::clone(entry))
}
