//! Pieces of SQL that the claims of one message and of a set share.

use crate::schema::{Layout, Table};

/// How long a handler waits for a lock if its role has no `lock_timeout`. A message that waits for a locked row then
/// fails soon, with an error that names the lock, and does not use up the time of the others.
pub(super) const HANDLER_LOCK_TIMEOUT: &str = "5s";

/// Whether the server has synchronous standbys. Any visible row may then be on none of them: see `migrations/0019_standbys.sql`.
pub(crate) const HAS_STANDBYS: &str = "current_setting('synchronous_standby_names') <> ''";

/// The columns of the primary key. We name them, so that the server refuses a table that has lost it.
pub(super) fn unique(layout: Layout) -> &'static str {
    match layout {
        Layout::Keyed => "message_id, source, consumer",
        Layout::TimeOrdered => "sent_at, consumer, source, message_id",
    }
}

/// Milliseconds fit a float's 53 bits beyond the year 9999. With both types given, a new session need not search for the operator.
pub(super) fn time(milliseconds: &str) -> String {
    format!("to_timestamp({milliseconds}::float8 / 1000::float8)")
}

/// The condition that finds a row `i` of the inbox. `?1` is the consumer. The sub-select hides the name from the planner. If
/// its statistics lack the name, it expects no rows, takes the prune's index, and reads all keys of that consumer.
pub(super) fn this_row(table: &Table, source: &str, message_id: &str, sent_at: &str) -> String {
    let key =
        format!("i.consumer = (SELECT ?1) AND i.source = {source} AND i.message_id = {message_id}");
    match table.layout {
        Layout::Keyed => key,
        Layout::TimeOrdered => format!("i.sent_at = {} AND {key}", time(sent_at)),
    }
}
