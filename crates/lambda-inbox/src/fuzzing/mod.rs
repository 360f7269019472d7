//! An event's way to its response without a database. Only `tests/fuzz/` and the tests compile this.

use crate::batch::partial_batch_response;
use crate::bulk::jsonb;
use crate::deadline::Deadline;
use crate::handler::body;
use crate::outcome::Verdict;
use crate::record::{Record, assign_keys};
use crate::router::read_event;
use crate::{BoxError, Inbox, InboxEvent};
use lambda_inbox_store::Entry;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// What the inbox makes of one record.
#[derive(Debug)]
pub struct Reading {
    /// The id by which it can be reported.
    pub id: Option<String>,
    /// Its row for the inbox, unless it is refused.
    pub entry: Option<Arc<Entry>>,
    /// The innermost body.
    pub body: Option<String>,
    /// Why it has no key, or why a handler or a statement cannot take it.
    pub reasons: Vec<String>,
}

/// Reads the records for a handler of `T`. Also returns the ids of the response, if each record with a key commits.
///
/// # Errors
/// If the event is refused as a whole.
pub async fn read<T: DeserializeOwned>(
    inbox: &Inbox,
    event: &str,
) -> Result<(Vec<Reading>, Vec<String>), BoxError> {
    let settings = &inbox.settings;
    let deadline = Deadline::new(0, settings.timing.clone());
    let mut records = read_event(InboxEvent::from_json(event)?, true)?.into_records();
    assign_keys(&mut records, settings, &deadline).await;
    let reading = |record: &Record| {
        let rejection = record.rejection.clone().or_else(|| {
            record.verdict.get_or_init(Verdict::processed);
            record.message(body::json::<T>, settings, &deadline).err()
        });
        let of_handler = rejection.and_then(|it| it.reason).map(String::from);
        let of_statement = jsonb::for_jsonb(&record.raw, &record.content).err();
        let of_statement = of_statement.map(|error| error.to_string());
        Reading {
            id: record.id().map(str::to_owned),
            entry: record.entry.clone(),
            body: record.body().map(str::to_owned),
            reasons: of_handler.into_iter().chain(of_statement).collect(),
        }
    };
    let readings = records.iter().map(reading).collect();
    let reported = partial_batch_response(&records)
        .batch_item_failures
        .into_iter();
    Ok((readings, reported.map(|it| it.item_identifier).collect()))
}

#[cfg(test)]
mod properties;
