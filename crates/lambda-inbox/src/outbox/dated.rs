//! Derives the ids of [`OutboxIds::Dated`](crate::OutboxIds::Dated). The results must stay the same
//! as in earlier releases.
//!
//! A handler can run again after it has committed, if its database was restored or the message's
//! key was deleted. The receiving service must then recognize the messages that it already has, so
//! each id is derived from the incoming message and the outgoing message's sequence number.
//! [Lasting ids](crate::OutboxIds::Lasting) are derived by the SQL function `outbox_id` instead.

use crate::handler::message::idempotency_key;
use crate::key::lasting_id_time;
use crate::source::raw::RawRecord;
use lambda_inbox_store::Entry;
use std::time::SystemTime;
use uuid::{Builder, Uuid};

// All times in this file are in milliseconds, and timestamps count from the Unix epoch.
const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
/// The first Monday after the Unix epoch, which was a Thursday.
const FIRST_MONDAY: u64 = 4 * DAY;

/// The maximum age of the timestamp in a new id. A receiving inbox with the time-ordered layout
/// uses that timestamp as the send time, and has partitions for the past 15 days. That leaves five
/// days for delivery, which is more than SQS's default retention period of four days.
const AGE_MAX: u64 = 10 * DAY;

/// The incoming message that caused a handler to publish. It holds only the two values that the
/// outgoing ids are derived from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cause {
    /// The UUID namespace of the outgoing ids: a hash of the consumer, the message's key and its
    /// queue.
    namespace: Uuid,
    /// The timestamp that the outgoing ids contain.
    time: u64,
}

impl Cause {
    pub(super) fn new(entry: &Entry, record: &RawRecord) -> Self {
        let queue = record.event_source_arn.as_deref().unwrap_or_default();
        Self::at(epoch_milliseconds(SystemTime::now()), entry, queue)
    }

    /// Creates the cause for a handler that runs at `now`. The hash includes the queue, so that two
    /// deployments with the same consumer name and the same keys do not publish the same ids.
    fn at(now: u64, entry: &Entry, queue: &str) -> Self {
        Self {
            namespace: Uuid::new_v5(&idempotency_key(entry), queue.as_bytes()),
            time: id_timestamp(now, entry, queue.ends_with(".fifo")),
        }
    }

    /// Switches to a separate namespace for messages published with `caused_by`, which are numbered
    /// separately. A message without `caused_by` gets a sequence number only if its transaction
    /// handles a single incoming message. With a shared counter, the ids would therefore depend on
    /// how the incoming messages were batched.
    pub(super) fn explicit(mut self) -> Self {
        self.namespace = Uuid::new_v5(&self.namespace, b"named");
        self
    }

    /// Returns the id of the outgoing message with this destination and sequence number.
    pub(super) fn id(&self, destination: &str, number: u32) -> Uuid {
        let name = format!("{number} {destination}");
        let [bytes @ .., _, _, _, _, _, _] =
            Uuid::new_v5(&self.namespace, name.as_bytes()).into_bytes();
        Builder::from_unix_timestamp_millis(self.time, &bytes).into_uuid()
    }
}

/// Returns the timestamp for the outgoing ids, which is chosen to stay the same if the handler runs
/// again for this message. However, a timestamp that has reached the age `AGE_MAX` is moved
/// forward.
fn id_timestamp(now: u64, entry: &Entry, is_fifo: bool) -> u64 {
    // If the incoming message has a lasting outbox id, use the timestamp in that id, because the
    // send time changes whenever the sender's outbox resends the message.
    let first_sent = lasting_id_time(&entry.key).or(entry.sent_at);
    let first_sent = first_sent.map_or(now, epoch_milliseconds);
    let time = match entry.key.source() {
        "outbox" => first_sent,
        // Round down to the hour, so that records that a test creates moments apart get the same
        // timestamp.
        "sqs" if !is_fifo => first_sent - first_sent % HOUR,
        // The send time changes if the producer resends the message, or if it moves to a FIFO
        // dead-letter queue. The new time is usually in the same week, so round down to that week's
        // Monday.
        _ => first_sent - first_sent.saturating_sub(FIRST_MONDAY) % (7 * DAY),
    };
    // Advance an old timestamp in steps of `AGE_MAX`, so that it is never older than that.
    time + now.saturating_sub(time) / AGE_MAX * AGE_MAX
}

fn epoch_milliseconds(time: SystemTime) -> u64 {
    let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH);
    u64::try_from(since_epoch.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_store::{Consumer, Fingerprint, Key, Status};
    use std::time::Duration;

    /// 2026-01-05.
    const MONDAY: u64 = 20_458 * DAY;

    /// `first` is the message's send time, and `last` is the time at which the handler runs.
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
            order("7", "orders").explicit().id("invoices", 1),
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
