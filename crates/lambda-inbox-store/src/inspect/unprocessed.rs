//! Finds the messages that have failed and are still unprocessed.
//!
//! The query reads all of the consumer's rows in the failure log, because no index finds a key's
//! first failure. A limit on rows would lose the FIFO groups that have been blocked the longest,
//! since only every tenth of their attempts is logged.

use super::failures::{LastFailure, is_log_used_sql};
use super::{format_utc_sql, query_rows_with_settings};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use serde::Deserialize;
use sqlx::PgConnection;
use std::collections::HashSet;
use std::time::Duration;

/// Compiling the query would take longer than it saves. Parallel workers would take processors from
/// the consumers during an incident, and would each need the memory.
const SETTINGS: &str = "SET LOCAL jit = off; SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL work_mem = '16MB'";

/// Selects messages by their last failure.
#[derive(Clone, Debug)]
pub struct UnprocessedFilter {
    /// If set, only this consumer's messages are selected.
    pub consumer: Option<String>,
    /// How long ago the last failure may have been.
    pub since: Duration,
    /// If set, only FIFO messages with at least this many receives are selected.
    pub min_fifo_receive_count: Option<i32>,
    /// The SQS MessageIds of messages to leave out.
    pub skip: HashSet<String>,
}

/// A message that has failed, and whose key is not in the keyed table.
#[derive(Clone, Debug, Deserialize)]
pub struct UnprocessedMessage {
    /// The last failure. Its `first_at` is the message's first failure with any error, and its
    /// `last_at` is the last failure of any message with the same pattern.
    pub failure: LastFailure,
    /// The consumer in which the message has failed.
    pub consumer: String,
    /// The message group, if the message is from a FIFO queue.
    pub group_id: Option<String>,
    /// A hash of the outcome and the error, apart from its words that have a digit.
    pub pattern: i64,
    /// The number of selected messages with this pattern, whether or not they are listed.
    pub pattern_count: u64,
}

/// The result of [`unprocessed`].
#[derive(Clone, Debug, Deserialize)]
pub struct Unprocessed {
    /// The messages, up to the limit. The patterns take turns, so that a common error doesn't hide a
    /// rare one, and each starts with the message that has been failing the longest.
    pub messages: Vec<UnprocessedMessage>,
    /// The number of messages, including those beyond the limit.
    pub count: u64,
    /// The number of messages that are left out because they have since been processed.
    pub processed: u64,
    /// Whether the failure log has any rows. If not, it is probably disabled.
    pub is_failure_log_used: bool,
}

/// Counts the unprocessed messages that `filter` selects, and lists up to `limit` of them.
pub async fn unprocessed(
    connection: &mut PgConnection,
    schema: &Schema,
    filter: &UnprocessedFilter,
    limit: u32,
    timeout: Duration,
) -> sqlx::Result<Unprocessed> {
    let sql = format!(
        "WITH message AS MATERIALIZED ({}) \
         SELECT ({}) AS messages, count(pattern) AS count, count(*) - count(pattern) AS processed, \
           {} AS is_failure_log_used FROM message",
        messages_sql(schema),
        list_sql(schema),
        is_log_used_sql(schema),
    );
    let arguments = Arguments::default()
        .text(filter.consumer.as_deref())
        .number(Some(filter.since.as_secs().try_into().unwrap_or(i64::MAX)))
        .number(filter.min_fifo_receive_count.map(i64::from))
        .texts(filter.skip.iter().map(|id| Some(id.as_str())))
        .number(Some(limit.into()));
    let mut rows = query_rows_with_settings(connection, timeout, SETTINGS, sql, &arguments).await?;
    rows.pop().ok_or(sqlx::Error::RowNotFound)
}

/// Returns a query with a row for each selected message, whose `pattern` is null if the message has
/// been processed. A mismatch counts as unprocessed, because another message stored its key.
///
/// Attempts are grouped by key, or by MessageId if there is no key. Two FIFO groups can be blocked
/// by the same key. `max` finds the address of the last attempt, because times in UTC sort correctly
/// as text, and DISTINCT ON would have to sort the whole log. OFFSET keeps the planner from reading
/// the log again to look up the addresses.
fn messages_sql(schema: &Schema) -> String {
    let (log, inbox) = (schema.table("inbox_failure"), schema.table("inbox"));
    format!(
        "SELECT address, first_at, f.failed_at, \
           CASE WHEN outcome = 'mismatch' OR (SELECT true FROM {inbox} AS i \
             WHERE i.message_id = f.message_id AND i.source = f.source AND i.consumer = f.consumer) IS NULL \
           THEN hashtextextended(outcome || ' ' || \
             regexp_replace(left(error, 500), '[[:alnum:]_.@-]*[0-9][[:alnum:]_.@-]*', '0', 'g'), 0) \
           END AS pattern \
         FROM (\
           SELECT min(failed_at) AS first_at, (max(ARRAY[failed_at::text, ctid::text] COLLATE \"C\"))[2]::tid AS address \
           FROM {log} WHERE (?1 IS NULL OR consumer = ?1) AND (?3 IS NULL OR group_id IS NOT NULL) \
           GROUP BY coalesce(message_id, transport_message_id, id::text), source, consumer, group_id \
           HAVING max(failed_at) >= now() - make_interval(secs => ?2::int8) \
             AND (?3 IS NULL OR max(receive_count) >= ?3::int4)) AS attempts \
         CROSS JOIN LATERAL (SELECT * FROM {log} WHERE ctid = address OFFSET 0) AS f \
         WHERE (?3 IS NULL OR receive_count >= ?3::int4) \
           AND (transport_message_id = ANY (?4::text[])) IS NOT TRUE"
    )
}

/// Returns a query for the JSON array of the listed messages.
fn list_sql(schema: &Schema) -> String {
    format!(
        "SELECT coalesce(json_agg(json_build_object('consumer', consumer, 'group_id', group_id, \
           'pattern', pattern, 'pattern_count', pattern_count, \
           'failure', json_build_object('transport_message_id', coalesce(transport_message_id, ''), 'source', source, \
             'message_id', message_id, 'outcome', outcome, 'error', left(error, 500), 'first_at', {}, 'last_at', {})) \
           ORDER BY turn, pattern_count DESC, first_at), '[]') \
         FROM (\
           SELECT address, first_at, pattern, row_number() OVER same AS turn, count(*) OVER same AS pattern_count, \
             max(failed_at) OVER same AS last_at \
           FROM message WHERE pattern IS NOT NULL \
           WINDOW same AS (PARTITION BY pattern ORDER BY first_at ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING) \
           ORDER BY turn, pattern_count DESC, first_at LIMIT ?5::int8) AS listed \
         CROSS JOIN LATERAL (SELECT * FROM {} WHERE ctid = address OFFSET 0) AS f",
        format_utc_sql("first_at"),
        format_utc_sql("last_at"),
        schema.table("inbox_failure"),
    )
}
