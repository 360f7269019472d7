//! Builds the failure reason when the time-ordered table has no partition for a message's send
//! time. The remedy depends on the message's age.

use super::record_set::RecordSet;
use crate::batch::Batch;
use lambda_inbox_store::DAYS_BACK;
use std::time::{Duration, SystemTime};
use time::{Date, OffsetDateTime};

/// The age of the oldest messages that the prune and migrate functions create partitions for.
const AGE_MAX: Duration = Duration::from_secs(DAYS_BACK as u64 * 24 * 60 * 60);

/// Returns the verdict's reason, which includes the remedy if the set has a single record.
pub(super) fn reason(batch: &Batch, set: &RecordSet) -> String {
    let [position] = set.positions[..] else {
        return "there is no partition for the send time of one of the messages in this transaction"
            .to_owned();
    };
    let is_too_old = |sent_at: &SystemTime| sent_at.elapsed().is_ok_and(|age| age > AGE_MAX);
    let sent_at = batch.records[position].entry().sent_at;
    match sent_at.filter(is_too_old).and_then(utc_date) {
        Some(day) => format!(
            "there is no partition for the message's send time: the keys of {day} are no longer \
             kept, so the inbox cannot tell whether it was processed; if your own tables show that it \
             was not, run `inboxctl reopen {day}`, and then redrive it if it is in the DLQ"
        ),
        None => "there is no partition for the message's send time; run the prune or the migrate \
                 function to create the partitions for the coming days"
            .to_owned(),
    }
}

fn utc_date(time: SystemTime) -> Option<Date> {
    let seconds = time.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs();
    let time = OffsetDateTime::from_unix_timestamp(seconds.try_into().ok()?);
    Some(time.ok()?.date())
}
