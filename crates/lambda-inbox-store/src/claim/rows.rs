//! Turns a set's entries into sorted arrays for the statement, and its answer into a result for each entry.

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

/// The positions of the entries in an order that is the same for every batch.
pub(super) fn sorted<'a>(
    entries: impl Iterator<Item = &'a Arc<Entry>>,
    layout: Layout,
) -> Vec<usize> {
    let time = |entry: &Entry| match layout {
        Layout::Keyed => None,
        Layout::TimeOrdered => entry.sent_at,
    };
    let mut sorted: Vec<(Option<SystemTime>, &Key, usize)> = entries
        .enumerate()
        .map(|(index, entry)| (time(entry), &entry.key, index))
        .collect();
    sorted.sort_unstable();
    sorted.into_iter().map(|(.., index)| index).collect()
}

/// A row that was there before.
#[derive(Clone)]
pub(super) struct StoredRow {
    fingerprint: StoredFingerprint,
    has_standbys: bool,
}

pub(super) fn existing(entry: &Entry, row: StoredRow) -> RowClaim {
    let stored = row.fingerprint;
    RowClaim::Existing {
        needs_flush: row.has_standbys || stored.needs_flush(),
        other_body: (!entry.fingerprint.agrees_with(&stored)).then_some(stored),
    }
}

/// The entries as arrays, one for each column.
pub(super) struct Columns<'a> {
    pub(super) sources: Vec<&'a str>,
    pub(super) message_ids: Vec<&'a str>,
    pub(super) sent_at: Vec<Option<i64>>,
    /// `None` if all rows have the usual status.
    pub(super) statuses: Option<Vec<&'a str>>,
    pub(super) fingerprints: Vec<&'a [u8]>,
    /// `None` if each row's key already contains it.
    pub(super) transports: Option<Vec<Option<&'a str>>>,
}

impl<'a> Columns<'a> {
    pub(super) fn new(entries: impl Iterator<Item = &'a Arc<Entry>>) -> Self {
        let entries: Vec<&Entry> = entries.map(|entry| &**entry).collect();
        let statuses = entries
            .iter()
            .any(|entry| entry.status != Status::Processed);
        let transports = entries.iter().any(|entry| entry.transport().is_some());
        let all = || entries.iter();
        Self {
            sources: all().map(|entry| entry.key.source()).collect(),
            message_ids: all().map(|entry| entry.key.id()).collect(),
            sent_at: all()
                .map(|entry| entry.sent_at.and_then(epoch_milliseconds))
                .collect(),
            statuses: statuses.then(|| all().map(|entry| entry.status.as_str()).collect()),
            fingerprints: all().map(|entry| entry.fingerprint.as_bytes()).collect(),
            transports: transports.then(|| all().map(|entry| entry.transport()).collect()),
        }
    }
}

pub(super) fn arguments(entries: &[Arc<Entry>], open: &[usize], wait: Duration) -> Arguments {
    let columns = Columns::new(open.iter().filter_map(|index| entries.get(*index)));
    let consumer = entries.first().map(|entry| entry.consumer.as_str());
    let arguments = Arguments::default()
        .text(consumer)
        .text(Some(&milliseconds(wait).to_string()))
        .number(i64::try_from(open.len()).ok())
        .words(&columns.sources)
        .words(&columns.message_ids)
        .numbers(columns.sent_at.into_iter());
    let arguments = match columns.statuses {
        Some(statuses) => arguments.texts(statuses.into_iter().map(Some)),
        None => arguments.text(None),
    };
    let arguments = arguments.byte_strings(columns.fingerprints.into_iter());
    match columns.transports {
        Some(transports) => arguments.texts(transports.into_iter()),
        None => arguments.text(None),
    }
}

/// The answer of one claim's statement.
pub(super) struct Part {
    pub(super) transaction_id: Option<TransactionId>,
    found: Found,
}

enum Found {
    AllWon,
    /// `None` for a won row.
    ByKey(HashMap<(String, String), Option<StoredRow>>),
}

impl Part {
    pub(super) fn read(rows: &[PgRow]) -> Result<Self, StoreError> {
        Self::read_rows(rows).map_err(|error| StoreError::new(Stage::Claim, error))
    }

    fn read_rows(rows: &[PgRow]) -> Result<Self, sqlx::Error> {
        if rows.is_empty() {
            // A claim always answers with a row, so this is the answer to something else.
            return Err(sqlx::Error::RowNotFound);
        }
        let mut transaction_id = None;
        let mut by_key = HashMap::with_capacity(rows.len());
        for row in rows {
            let id: Option<String> = row.try_get("transaction_id")?;
            if let Some(id) = id {
                transaction_id = Some(parse(&id)?);
            }
            match row.try_get::<Option<String>, _>("source")? {
                Some(source) => {
                    let key = (source, row.try_get("message_id")?);
                    by_key.insert(key, stored_row(row)?);
                }
                None if transaction_id.is_some() => {
                    return Ok(Self {
                        transaction_id,
                        found: Found::AllWon,
                    });
                }
                // If the answer has nothing to list, it is one row with only nulls.
                None => {}
            }
        }
        Ok(Self {
            transaction_id,
            found: Found::ByKey(by_key),
        })
    }

    /// The result for each entry; `None` if the answer does not name it.
    pub(super) fn rows(&self, entries: &[Arc<Entry>]) -> Vec<Option<RowClaim>> {
        let Found::ByKey(by_key) = &self.found else {
            return vec![Some(RowClaim::Won); entries.len()];
        };
        let row = |entry: &Arc<Entry>| {
            let (source, id) = (entry.key.source(), entry.key.id());
            let found = by_key.get(&(source.to_owned(), id.to_owned()))?;
            Some(match found {
                Some(stored) => existing(entry, stored.clone()),
                None => RowClaim::Won,
            })
        };
        entries.iter().map(row).collect()
    }
}

pub(super) fn stored_row(row: &PgRow) -> Result<Option<StoredRow>, sqlx::Error> {
    let Some(text) = row.try_get::<Option<&str>, _>("fingerprint")? else {
        return Ok(None);
    };
    let bytes = hex::decode(text).map_err(|error| sqlx::Error::Decode(Box::new(error)))?;
    Ok(Some(StoredRow {
        fingerprint: StoredFingerprint(bytes),
        has_standbys: row.try_get("has_standbys")?,
    }))
}

/// Parses the id as a number, so that it is safe in the text of a statement.
pub(super) fn parse(text: &str) -> Result<TransactionId, sqlx::Error> {
    text.parse()
        .map(TransactionId)
        .map_err(|error| sqlx::Error::Decode(Box::new(error)))
}
