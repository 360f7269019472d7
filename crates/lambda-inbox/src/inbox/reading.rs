//! Reads an event in the same way as a consumer, but without a database. The cases in
//! `tests/conformance` use this.

use super::Inbox;
use crate::deadline::Deadline;
use crate::error::EventError;
use crate::handler::message::Message;
use crate::record::{Record, assign_keys};
use crate::router::read_event;
use crate::source::event::InboxEvent;
use crate::streams::parking::{row_id, stored_record};
use lambda_inbox_store::Entry;
use std::sync::Arc;
use uuid::Uuid;

/// The result of reading one record. This type exists for tests and is not stable.
#[doc(hidden)]
#[derive(Debug)]
pub struct Reading {
    /// The record's row for the inbox table, or `None` if the record is rejected, for example
    /// because it has no key.
    pub entry: Option<Arc<Entry>>,
    /// Whether the key stays the same if the producer sends the message again.
    pub detects_resends: bool,
    /// The reason why the record is rejected.
    pub reason: Option<String>,
    /// The message that the handler would receive, or `None` if the record is rejected or ignored.
    pub message: Option<Message<()>>,
    /// The message group. The records of a group run in order.
    pub group: Option<Arc<str>>,
    /// The id that the record would have in the `inbox_parked` table, where stream and broker
    /// records that keep failing are parked (set aside).
    pub row_id: Option<Uuid>,
    /// The JSON that would be stored in `inbox_parked` if the record were parked.
    pub parked: Option<String>,
}

impl Inbox {
    /// Reads each record of an event without connecting to the database. This method exists for
    /// tests and is not stable.
    ///
    /// # Errors
    /// If a consumer would reject the whole event.
    #[doc(hidden)]
    pub async fn read(&self, event: InboxEvent) -> Result<Vec<Reading>, EventError> {
        let settings = &self.settings;
        let deadline = Deadline::new(0, settings.timing.clone());
        let mut records = read_event(event, settings.partition_order)?.into_records();
        assign_keys(&mut records, settings, &deadline).await;
        let message = |record: &Record| {
            record.entry.as_ref()?;
            record
                .decode_message(|_, _| Ok(()), settings, &deadline)
                .ok()?
        };
        let reading = |record: &Record| Reading {
            entry: record.entry.clone(),
            detects_resends: record.detects_resends,
            reason: record
                .rejection
                .as_ref()
                .and_then(|verdict| verdict.reason.as_deref())
                .map(str::to_owned),
            message: message(record),
            group: record.group.clone(),
            row_id: row_id(record, settings),
            parked: record.raw.stream().map(stored_record::to_json),
        };
        Ok(records.iter().map(reading).collect())
    }
}
