//! Recognises the test message of `inboxctl verify`. It commits a key, and no handler runs for it.

use super::Keyed;
use crate::source::raw::RawRecord;
use std::time::{Duration, SystemTime};

/// The attribute that repeats the probe's id, and the source of its key.
const NAME: &str = "inbox-probe";

/// A probe's key. Its whole body is fixed by its attribute, so a message with any content of its own is no probe.
pub(crate) fn of_probe(record: &RawRecord) -> Option<Keyed> {
    let id = record
        .body
        .as_deref()?
        .strip_prefix("lambda-inbox probe ")?;
    let attribute = record.message_attributes.get(NAME)?;
    let (millis, random) = id.split_once('-')?;
    let is_probe = record.origin.is_none()
        && attribute.string_value.as_deref() == Some(id)
        && (millis.len(), random.len()) == (13, 32)
        && millis.bytes().all(|it| it.is_ascii_digit())
        && random.bytes().all(|it| it.is_ascii_hexdigit());
    is_probe.then_some(Keyed {
        // The time-ordered layout needs the same time for each copy.
        sent_at: SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis.parse().ok()?)),
        ..Keyed::new(NAME, id, || NAME.to_owned()).ok()?
    })
}
