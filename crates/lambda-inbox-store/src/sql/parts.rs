//! SQL fragments that the single-message claim and the bulk claim share.

use crate::schema::{Layout, Table};

/// The handler's `lock_timeout` on a direct connection, if the database role does not set one. A
/// message that waits for a locked row then fails early with a lock timeout error, instead of using
/// up the other messages' time.
pub(super) const HANDLER_LOCK_TIMEOUT: &str = "5s";

/// An SQL condition that is true if the server has synchronous standbys. In that case a visible row
/// may not have reached any standby yet: see `migrations/01_claims.sql`.
pub(crate) const HAS_STANDBYS_SQL: &str = "current_setting('synchronous_standby_names') <> ''";

/// Returns the columns of the primary key. ON CONFLICT lists them explicitly, so that the claim
/// fails if the table has lost its primary key.
pub(super) fn primary_key_columns(layout: Layout) -> &'static str {
    match layout {
        Layout::Keyed => "message_id, source, consumer",
        Layout::TimeOrdered => "sent_at, consumer, source, message_id",
    }
}

/// Returns SQL that converts milliseconds since the epoch to a `timestamptz`. A float's 53 bits
/// hold the milliseconds exactly until beyond the year 9999. Both operands are cast, so that a new
/// session does not have to search for the operator.
pub(super) fn timestamp_sql(milliseconds: &str) -> String {
    format!("to_timestamp({milliseconds}::float8 / 1000::float8)")
}

/// Returns an SQL condition that finds a key in the inbox table. It expects the table alias `i`,
/// and the consumer name in `?1`.
///
/// The subquery hides the consumer's name from the planner. Otherwise, for a name that is missing
/// from the statistics, the planner would expect no rows, choose the index on
/// `(consumer, processed_at)`, and read all of that consumer's keys.
pub(super) fn key_condition(
    table: &Table,
    source: &str,
    message_id: &str,
    sent_at: &str,
) -> String {
    let key =
        format!("i.consumer = (SELECT ?1) AND i.source = {source} AND i.message_id = {message_id}");
    match table.layout {
        Layout::Keyed => key,
        Layout::TimeOrdered => format!("i.sent_at = {} AND {key}", timestamp_sql(sent_at)),
    }
}
