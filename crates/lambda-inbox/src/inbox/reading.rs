//! Reads an event as a consumer does, without a database. The cases in `tests/conformance` run through this.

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

/// What the inbox makes of one record. Made for tests, and not stable.
#[doc(hidden)]
#[derive(Debug)]
pub struct Reading {
    /// Its row for the inbox; `None` if it is poison.
    pub entry: Option<Arc<Entry>>,
    /// Why it is poison.
    pub reason: Option<String>,
    /// What the handler gets; `None` if the record is poison or ignored.
    pub message: Option<Message<()>>,
    /// Records that share it run in order.
    pub group: Option<Arc<str>>,
    /// The id of its row among the parked records.
    pub row_id: Option<Uuid>,
    /// The JSON that this row would hold.
    pub parked: Option<String>,
}

impl Inbox {
    /// Reads each record of an event, and never connects. Made for tests, and not stable.
    ///
    /// # Errors
    /// If the event is refused as a whole.
    #[doc(hidden)]
    pub async fn read(&self, event: InboxEvent) -> Result<Vec<Reading>, EventError> {
        let settings = &self.settings;
        let deadline = Deadline::new(0, settings.timing.clone());
        let mut records = read_event(event, settings.partition_order)?.into_records();
        assign_keys(&mut records, settings, &deadline).await;
        let message = |record: &Record| {
            record.entry.as_ref()?;
            record.message(|_, _| Ok(()), settings, &deadline).ok()?
        };
        let reading = |record: &Record| Reading {
            entry: record.entry.clone(),
            reason: record
                .rejection
                .as_ref()
                .and_then(|it| it.reason.as_deref())
                .map(str::to_owned),
            message: message(record),
            group: record.group.clone(),
            row_id: row_id(record, settings),
            parked: record.raw.stream().map(stored_record::to_json),
        };
        Ok(records.iter().map(reading).collect())
    }
}
