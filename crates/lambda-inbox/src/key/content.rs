//! An id for records whose source may repeat an id, or give none.

use crate::source::raw::RawRecord;
use crate::source::stream_record::{EQUAL_PARTS, KAFKA_KEY, StreamRecord};
use crate::source::system::System;
use sha2::{Digest, Sha256};

/// RabbitMQ changes headers whose names begin like this between two deliveries.
const OF_THE_BROKER: [&str; 5] = [
    "x-delivery-count",
    "x-acquired-count",
    "x-death",
    "x-first-death-",
    "x-last-death-",
];

/// A hash of what is the same in each delivery. Databases hold it, and the packages make the same.
#[cold]
pub(super) fn id(record: &RawRecord, item: &StreamRecord) -> String {
    let id = item.id.as_deref().unwrap_or_default();
    let mut parts = vec![&*item.queue, item.data.as_deref().unwrap_or_default()];
    if item.system == System::Kinesis {
        // The number behind the slash depends on where the batch begins.
        let ids = [
            id.split('/').next(),
            item.group.as_deref(),
            record.system_attribute(EQUAL_PARTS),
        ];
        parts.extend(ids.map(Option::unwrap_or_default));
    } else {
        parts.push(id);
        parts.extend(record.system_attribute(KAFKA_KEY));
    }
    if id.is_empty() {
        let is_own = |name: &str| !OF_THE_BROKER.iter().any(|it| name.starts_with(it));
        let own = item.headers.iter().filter(|it| is_own(&it.0));
        let mut headers: Vec<[&str; 2]> = Vec::new();
        for (name, value) in own.rev() {
            if let Err(place) = headers.binary_search_by_key(&name.as_str(), |it| it[0]) {
                headers.insert(place, [name, value]);
            }
        }
        parts.extend(headers.as_flattened());
    }
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(format!("{}:", part.len()));
        hash.update(part);
    }
    hex::encode(hash.finalize())
}
