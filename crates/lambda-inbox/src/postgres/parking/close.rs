//! What the table must learn when a batch has ended.

use super::crashes;
use super::note::{cause, is_expiring, noted, notes};
use super::table::ask;
use crate::deadline::Deadline;
use crate::error::Outage;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::database::Database;
use crate::record::Record;
use crate::settings::Settings;
use lambda_inbox_store::{Cause, Parking};
use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

/// A large batch is stored in parts, so that the next delivery can go on if the time ends.
const STORED_AT_ONCE: usize = 500;

/// Deletes the rows of records that have committed after all, and notes the records that did not run.
pub(crate) async fn close(database: &Database, records: &[Record], deadline: &Deadline) {
    let (settings, until) = (&*database.settings, deadline.park_until());
    if !records.iter().any(|it| it.row.is_due) {
        note_all(database, expiring(records, settings), records, until).await;
        for chunk in behind(records).chunks(STORED_AT_ONCE) {
            note_all(database, chunk.to_vec(), records, until).await;
            if chunk.iter().any(|it| it.0.needs_redelivery()) {
                break;
            }
        }
        note_all(database, nameless(records), records, until).await;
        let count = records.iter().filter(|it| it.row.is_stored()).count();
        if count > 0 {
            let consumer = settings.consumer.as_str();
            tracing::warn!(
                consumer,
                count,
                "records are stored, and run again by themselves: see `inboxctl parked`"
            );
        }
    }
    release(database, records, until).await;
    if let Some(note) = crashes::of_the_rest(records, settings) {
        crashes::warn(
            ask(database, &Parking::Start(&note, 0), until).await,
            settings,
        );
    }
}

async fn note_all(
    database: &Database,
    picked: Vec<(&Record, Cause)>,
    batch: &[Record],
    until: Instant,
) {
    if !picked.is_empty() {
        let (records, notes) = notes(picked, batch, &database.settings);
        let rows = ask(database, &Parking::Note(&notes), until).await;
        noted(&records, rows, &database.settings);
    }
}

/// A source that would soon discard a record does not ask whether it has run. Only the first open record of a group counts, so that
/// no later one is stored before it.
fn expiring<'a>(records: &'a [Record], settings: &Settings) -> Vec<(&'a Record, Cause)> {
    let mut groups = HashSet::new();
    records
        .iter()
        .filter(|it| it.holds_its_group() && it.group.as_deref().is_none_or(|it| groups.insert(it)))
        .filter(|it| it.row.id.is_some() && !it.row.is_behind && !it.row.is_noted.load(Relaxed))
        .filter(|it| is_expiring(it, settings))
        .map(|it| (it, Cause::NotRun))
        .collect()
}

/// The open records that must wait in the table.
fn behind(records: &[Record]) -> Vec<(&Record, Cause)> {
    let waiting = records
        .iter()
        .filter(|it| it.row.is_behind || it.row.is_stored());
    let groups: HashSet<&str> = waiting.filter_map(|it| it.group.as_deref()).collect();
    records
        .iter()
        .filter(|it| it.needs_redelivery())
        .filter(|it| it.row.is_behind || it.group.as_deref().is_some_and(|it| groups.contains(it)))
        .map(|it| (it, Cause::Behind))
        .collect()
}

/// A record without a row's id gets a new row each time. So it is noted only if the batch then does not come again.
fn nameless(records: &[Record]) -> Vec<(&Record, Cause)> {
    let open = records.iter().filter(|it| it.needs_redelivery());
    let failed = open.map(|it| Some((it, cause(it).filter(|_| it.row.id.is_none())?)));
    failed.collect::<Option<_>>().unwrap_or_default()
}

async fn release(database: &Database, records: &[Record], until: Instant) {
    let is_skipped = |it: &Verdict| it.outcome == Outcome::Mismatch && !it.needs_redelivery();
    let (mut committed, mut not_run) = (Vec::new(), Vec::new());
    for record in records.iter().filter(|it| it.row.was_there) {
        if record.is_committed() || record.verdict.get().is_some_and(is_skipped) {
            committed.extend(record.row.id);
        } else if record.row.is_due && !record.row.is_noted.load(Relaxed) {
            not_run.extend(record.row.id);
        }
    }
    let ended = crashes::ended(records);
    let release = Parking::Release {
        committed: &committed,
        not_run: &not_run,
        ended: &ended,
    };
    if !(committed.is_empty() && not_run.is_empty() && ended.is_empty())
        && let Err(Outage(reason)) = ask(database, &release, until).await
    {
        let consumer = database.settings.consumer.as_str();
        tracing::warn!(
            consumer,
            reason,
            "`inboxctl parked` may list records that have committed"
        );
    }
}
