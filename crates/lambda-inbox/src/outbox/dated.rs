//! The ids of [`OutboxIds::Dated`](crate::OutboxIds::Dated). They must stay what the earlier releases made.
//!
//! A handler can run again after it has committed: if its database was restored, or the message's key was forgotten. The next
//! service must then recognise what it already has. So the id comes from the message that is handled and from the number of the
//! publication. The rule for lasting ids is the SQL function `outbox_id`.

use crate::handler::message::idempotency_key;
use crate::key::lasting_id_time;
use crate::source::raw::RawRecord;
use lambda_inbox_store::Entry;
use std::time::SystemTime;
use uuid::{Builder, Uuid};

// Times are milliseconds since 1970.
const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
const FIRST_MONDAY: u64 = 4 * DAY;

/// How old the time in a new id may be. A time-ordered inbox takes it for the time of sending, and has partitions for 15 days. So a
/// message has five days to arrive, and a queue keeps it for four by default.
const AGE_MAX: u64 = 10 * DAY;

/// The message that a handler works on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cause {
    name: Uuid,
    time: u64,
}

impl Cause {
    pub(super) fn new(entry: &Entry, record: &RawRecord) -> Self {
        let queue = record.event_source_arn.as_deref().unwrap_or_default();
        Self::at(milliseconds(SystemTime::now()), entry, queue)
    }

    /// The queue counts, because two deployments may have the same consumer and the same keys, and both publish.
    fn at(now: u64, entry: &Entry, queue: &str) -> Self {
        Self {
            name: Uuid::new_v5(&idempotency_key(entry), queue.as_bytes()),
            time: time(now, entry, queue.ends_with(".fifo")),
        }
    }

    /// The same cause, if a handler for many messages names it. It has numbers of its own, so that they do not depend on whether
    /// the message is alone in its batch.
    pub(super) fn named(mut self) -> Self {
        self.name = Uuid::new_v5(&self.name, b"named");
        self
    }

    /// The id of the message's publication to this destination with this number.
    pub(super) fn id(&self, destination: &str, number: u32) -> Uuid {
        let name = format!("{number} {destination}");
        let [bytes @ .., _, _, _, _, _, _] = Uuid::new_v5(&self.name, name.as_bytes()).into_bytes();
        Builder::from_unix_timestamp_millis(self.time, &bytes).into_uuid()
    }
}

/// The time in the ids, which must be the same in each run.
fn time(now: u64, entry: &Entry, is_fifo: bool) -> u64 {
    // Each copy of a message has another send time, and the same id.
    let first = lasting_id_time(&entry.key).or(entry.sent_at);
    let first = first.map_or(now, milliseconds);
    let time = match entry.key.source() {
        "outbox" => first,
        // Records that a test makes one after the other have the same hour.
        "sqs" if !is_fifo => first - first % HOUR,
        // The message gets a new time if its producer sends it again, or in a FIFO dead-letter queue. Most often the week stays.
        _ => first - first.saturating_sub(FIRST_MONDAY) % (7 * DAY),
    };
    time + now.saturating_sub(time) / AGE_MAX * AGE_MAX
}

fn milliseconds(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    u64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_store::{Consumer, Fingerprint, Key, Status};
    use std::time::Duration;

    /// 2026-01-05.
    const MONDAY: u64 = 20_458 * DAY;

    /// `first` is the time that the key has, and `last` that of the run.
    fn cause(source: &str, id: &str, queue: &str, first: u64, last: u64) -> Cause {
        let entry = Entry {
            consumer: Consumer::new("payments").unwrap(),
            key: Key::new(source.to_owned(), id).unwrap(),
            sent_at: Some(SystemTime::UNIX_EPOCH + Duration::from_millis(first)),
            status: Status::Processed,
            fingerprint: Fingerprint::of_body(""),
            legacy: None,
            transport_message_id: id.into(),
        };
        Cause::at(last, &entry, queue)
    }

    #[test]
    fn each_message_queue_destination_and_number_has_its_own_ids() {
        let order = |id, queue| cause("shop", id, queue, MONDAY, MONDAY);
        let id = order("7", "orders").id("invoices", 1);
        // A message may run again under a later release.
        assert_eq!(id.to_string(), "019b8b74-1800-78ca-bfbc-c63a55d0a1a2");
        for other in [
            order("8", "orders").id("invoices", 1),
            order("7", "returns").id("invoices", 1),
            order("7", "orders").named().id("invoices", 1),
            order("7", "orders").id("parcels", 1),
            order("7", "orders").id("invoices", 2),
        ] {
            assert_ne!(id, other);
        }
    }

    #[test]
    fn the_time_is_the_same_in_each_run_and_never_ten_days_old() {
        for (source, queue, first, last, expected) in [
            ("sqs", "q", DAY + 5, DAY + 5, DAY),
            ("sqs", "q", DAY + 5, 10 * DAY, DAY),
            ("sqs", "q.fifo", DAY, DAY, 0),
            ("shop", "q", 7 * DAY - 1, 7 * DAY - 1, 0),
            ("shop", "q", 7 * DAY, 7 * DAY, 7 * DAY),
            ("outbox", "q", 5, 10 * DAY, 5),
            ("outbox", "q", 5, 25 * DAY, 20 * DAY + 5),
        ] {
            let cause = cause(source, "7", queue, MONDAY + first, MONDAY + last);
            assert_eq!(
                cause.time,
                MONDAY + expected,
                "{source} {queue} {first} {last}"
            );
        }
    }
}
