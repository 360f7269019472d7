//! Builds the arguments and parses the result of the statement that claims a *set*, which is
//! several messages in one transaction. The statement takes one array per column, all in the same
//! order. A key is *won* if the statement inserts it.

use super::RowClaim;
use crate::error::{Stage, StoreError};
use crate::key::{Entry, Key, Status, StoredFingerprint, TransactionId, epoch_milliseconds};
use crate::schema::Layout;
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use sqlx::Row;
use sqlx::postgres::PgRow;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Returns the indexes of the entries, sorted by send time (in the time-ordered layout) and key.
/// All batches insert in this order, so that they cannot deadlock.
pub(super) fn sorted_indexes<'a>(
    entries: impl Iterator<Item = &'a Arc<Entry>>,
    layout: Layout,
) -> Vec<usize> {
    let sort_time = |entry: &Entry| match layout {
        Layout::Keyed => None,
        Layout::TimeOrdered => entry.sent_at,
    };
    let mut sorted: Vec<(Option<SystemTime>, &Key, usize)> = entries
        .enumerate()
        .map(|(index, entry)| (sort_time(entry), &entry.key, index))
        .collect();
    sorted.sort_unstable();
    sorted.into_iter().map(|(.., index)| index).collect()
}

/// A committed inbox row.
#[derive(Clone)]
pub(super) struct StoredRow {
    fingerprint: StoredFingerprint,
    /// Whether the server has synchronous standbys, which may not have the row yet.
    has_standbys: bool,
}

/// Returns the result for an entry whose key is already stored in `row`.
pub(super) fn existing_row_claim(entry: &Entry, row: StoredRow) -> RowClaim {
    let stored = row.fingerprint;
    RowClaim::Existing {
        needs_flush: row.has_standbys || stored.has_one_flush_flag(),
        other_body: (!entry.fingerprint.agrees_with(&stored)).then_some(stored),
    }
}

/// The entries as arrays, one for each column.
pub(super) struct Columns<'a> {
    pub(super) sources: Vec<&'a str>,
    pub(super) message_ids: Vec<&'a str>,
    pub(super) sent_at: Vec<Option<i64>>,
    /// `None` if every status is [`Status::Processed`].
    pub(super) statuses: Option<Vec<&'a str>>,
    pub(super) fingerprints: Vec<&'a [u8]>,
    /// The SQS MessageIds, or `None` if there are none to store, for example because each entry's
    /// key is already its MessageId.
    pub(super) transport_ids: Option<Vec<Option<&'a str>>>,
}

impl<'a> Columns<'a> {
    pub(super) fn new(entries: impl Iterator<Item = &'a Arc<Entry>>) -> Self {
        let entries: Vec<&Entry> = entries.map(|entry| &**entry).collect();
        let needs_statuses = entries
            .iter()
            .any(|entry| entry.status != Status::Processed);
        let needs_transport_ids = entries.iter().any(|entry| entry.transport_id().is_some());
        let all = || entries.iter();
        Self {
            sources: all().map(|entry| entry.key.source()).collect(),
            message_ids: all().map(|entry| entry.key.id()).collect(),
            sent_at: all()
                .map(|entry| entry.sent_at.and_then(epoch_milliseconds))
                .collect(),
            statuses: needs_statuses.then(|| all().map(|entry| entry.status.as_str()).collect()),
            fingerprints: all().map(|entry| entry.fingerprint.as_bytes()).collect(),
            transport_ids: needs_transport_ids
                .then(|| all().map(|entry| entry.transport_id()).collect()),
        }
    }
}

/// Returns the arguments of the statement that claims a set, with the entries in the given `order`.
pub(super) fn claim_many_arguments(
    entries: &[Arc<Entry>],
    order: &[usize],
    claim_wait: Duration,
) -> Arguments {
    let columns = Columns::new(order.iter().filter_map(|index| entries.get(*index)));
    let consumer = entries.first().map(|entry| entry.consumer.as_str());
    let arguments = Arguments::default()
        .text(consumer)
        .text(Some(&milliseconds(claim_wait).to_string()))
        .number(i64::try_from(order.len()).ok())
        .bulk_texts(&columns.sources)
        .bulk_texts(&columns.message_ids)
        .numbers(columns.sent_at.into_iter());
    let arguments = match columns.statuses {
        Some(statuses) => arguments.texts(statuses.into_iter().map(Some)),
        None => arguments.text(None),
    };
    let arguments = arguments.byte_strings(columns.fingerprints.into_iter());
    match columns.transport_ids {
        Some(transport_ids) => arguments.texts(transport_ids.into_iter()),
        None => arguments.text(None),
    }
}

/// The parsed result of the statement that claims a set.
pub(super) struct SetResult {
    /// The transaction's id, if the claim inserted at least one key.
    pub(super) transaction_id: Option<TransactionId>,
    keys: KeyResults,
}

/// What the statement reported about the keys.
enum KeyResults {
    AllWon,
    /// Maps a source and a message id to the stored row, or to `None` if the key was won.
    ByKey(HashMap<(String, String), Option<StoredRow>>),
}

impl SetResult {
    pub(super) fn read(rows: &[PgRow]) -> Result<Self, StoreError> {
        Self::read_rows(rows).map_err(|error| StoreError::new(Stage::Claim, error))
    }

    fn read_rows(rows: &[PgRow]) -> Result<Self, sqlx::Error> {
        if rows.is_empty() {
            // A claim always returns a row, so this response belongs to another query.
            return Err(sqlx::Error::RowNotFound);
        }
        let mut transaction_id = None;
        let mut by_key = HashMap::with_capacity(rows.len());
        for row in rows {
            let id: Option<String> = row.try_get("transaction_id")?;
            if let Some(id) = id {
                transaction_id = Some(parse_transaction_id(&id)?);
            }
            match row.try_get::<Option<String>, _>("source")? {
                Some(source) => {
                    let key = (source, row.try_get("message_id")?);
                    by_key.insert(key, parse_stored_row(row)?);
                }
                None if transaction_id.is_some() => {
                    return Ok(Self {
                        transaction_id,
                        keys: KeyResults::AllWon,
                    });
                }
                // If the statement has no key to list, it returns one row of nulls.
                None => {}
            }
        }
        Ok(Self {
            transaction_id,
            keys: KeyResults::ByKey(by_key),
        })
    }

    /// Returns the result for each entry. A result is `None` if the statement did not list the key,
    /// because another delivery committed it while the claim waited.
    pub(super) fn row_claims(&self, entries: &[Arc<Entry>]) -> Vec<Option<RowClaim>> {
        let KeyResults::ByKey(by_key) = &self.keys else {
            return vec![Some(RowClaim::Won); entries.len()];
        };
        let row_claim = |entry: &Arc<Entry>| {
            let key = (entry.key.source().to_owned(), entry.key.id().to_owned());
            let found = by_key.get(&key)?;
            Some(match found {
                Some(stored) => existing_row_claim(entry, stored.clone()),
                None => RowClaim::Won,
            })
        };
        entries.iter().map(row_claim).collect()
    }
}

/// Reads a stored row from a query result. Returns `None` if the fingerprint is null.
pub(super) fn parse_stored_row(row: &PgRow) -> Result<Option<StoredRow>, sqlx::Error> {
    let Some(text) = row.try_get::<Option<&str>, _>("fingerprint")? else {
        return Ok(None);
    };
    let bytes = hex::decode(text).map_err(|error| sqlx::Error::Decode(Box::new(error)))?;
    Ok(Some(StoredRow {
        fingerprint: StoredFingerprint(bytes),
        has_standbys: row.try_get("has_standbys")?,
    }))
}

/// Parses a transaction id as a number, which makes it safe to interpolate into SQL.
pub(super) fn parse_transaction_id(text: &str) -> Result<TransactionId, sqlx::Error> {
    text.parse()
        .map(TransactionId)
        .map_err(|error| sqlx::Error::Decode(Box::new(error)))
}
