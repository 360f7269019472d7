//! Detects two functions that use the same consumer name. Each key's item records which function
//! wrote it and which queue the message came from, so a duplicate can reveal such a conflict.

use super::item::{FUNCTION_NAME, Item, PROCESSED_AT, QUEUE, function_and_queue, text};
use crate::metrics;
use crate::record::Record;
use std::time::Duration;

/// How long SNS and EventBridge may take to deliver an event to all of their queues. If a message
/// was sent more than this long after its key was stored, it is assumed to come from a redrive or a
/// replay, and does not indicate a shared name.
const FAN_OUT_WINDOW: Duration = Duration::from_secs(60);

/// Returns whether the consumer name appears to be shared, because `item` shows that another
/// function has processed this message from another queue. A writer outside of Lambda has no
/// function name, and counts as another function.
pub(super) fn is_shared(record: &Record, item: &Item) -> bool {
    let (our_name, our_queue) = function_and_queue(record);
    let name = text(item, FUNCTION_NAME);
    let queue = text(item, QUEUE);
    let processed_at = humantime::parse_rfc3339(text(item, PROCESSED_AT));
    let is_sent_later =
        processed_at.is_ok_and(|time| record.raw.sent_at > Some(time + FAN_OUT_WINDOW));
    !queue.is_empty()
        && queue != our_queue
        && (name.is_empty() || name != our_name)
        && !is_sent_later
}

/// Logs which function and queue wrote `item`, and counts the warning in the metrics.
pub(super) fn warn(consumer: &str, item: &Item) {
    let name = Some(text(item, FUNCTION_NAME)).filter(|name| !name.is_empty());
    tracing::warn!(
        consumer,
        "several functions share the consumer name {consumer}: {} has processed a message from {}. This function skips its own copy, \
         and ITS WORK NEVER HAPPENS. Follow docs/guide/operating.md#two-functions-under-one-name",
        name.unwrap_or("a consumer").escape_debug(),
        text(item, QUEUE).escape_debug()
    );
    metrics::increment(metrics::SHARED_NAMES, consumer);
}
