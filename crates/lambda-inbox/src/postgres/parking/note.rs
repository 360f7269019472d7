//! The note of a failure or of a start, and what the table answers to it.

use crate::error::Outage;
use crate::record::Record;
use crate::settings::Settings;
use crate::source::item::Item;
use crate::{metrics, process};
use lambda_inbox_store::{FailedRecord, ParkedRow};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use uuid::Uuid;

/// A record that is older than this gets no patience. Each wait holds up its shard, and the records behind it may expire after 24 hours.
/// A producer's time says nothing about that.
const AGE_MAX: Duration = Duration::from_secs(6 * 60 * 60);

/// How long a record may go on failing before it is parked.
pub(super) fn patience(record: &Record, item: &Item, settings: &Settings) -> Duration {
    let now = settings.timing.clock.now();
    let age = record
        .raw
        .sent_at
        .and_then(|it| now.duration_since(it).ok());
    match item.is_given_up_soon() || item.system.has_a_true_time() && age > Some(AGE_MAX) {
        true => Duration::ZERO,
        false => settings.park_after,
    }
}

pub(super) fn note<'a>(
    id: Uuid,
    record: &'a Record,
    item: &'a Item,
    reason: &'a str,
    patience: Option<Duration>,
) -> FailedRecord<'a> {
    FailedRecord {
        id,
        source: &item.source,
        message_id: item.id.as_deref(),
        key: record.entry.as_ref().map(|it| it.key.id()),
        group: record.group.as_deref(),
        reason,
        record: item.to_json().into_bytes(),
        patience,
    }
}

pub(super) fn noted(
    records: &[&Record],
    rows: Result<Vec<ParkedRow>, Outage>,
    settings: &Settings,
) {
    let consumer = settings.consumer.as_str();
    let rows = rows.unwrap_or_else(|Outage(reason)| {
        tracing::warn!(
            consumer,
            reason,
            "a failure could not be noted, so its record is not parked yet"
        );
        Vec::new()
    });
    for (record, row) in records.iter().zip(rows) {
        record.row.is_noted.store(true, Relaxed);
        record.row.is_parked.store(row.is_parked, Relaxed);
        if row.is_parked {
            metrics::increment(metrics::PARKED, consumer);
            let message_id = record.id().unwrap_or_default();
            match process::runs_a_file() {
                true => println!("{message_id}: parked: see `inboxctl parked`"),
                false => {
                    tracing::error!(consumer, message_id, "record parked: see `inboxctl parked`");
                }
            }
        }
    }
}
