//! Lists the outbox's unsent messages, and the messages that a handler has published.

use super::by_id::ProcessedKey;
use super::explain::{OutboxMessageStatus, key_row_sql, outbox_columns};
use super::status::COUNT_MAX;
use super::{Inspector, format_utc_sql, query_one};
use crate::outbox::{Unsent, oldest_unsent_sql, unsent_with_limits};
use crate::schema::{Layout, Schema};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// The maximum number of messages that a result lists.
const LISTED_MAX: i64 = 100;

/// When counting the messages that are blocked behind a failed one, stop at this number.
const BLOCKED_COUNT_MAX: i64 = 1_000;

/// The unsent messages for one queue or topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Destination {
    /// The ARN of the queue or topic.
    pub destination: String,
    /// The number of messages that are waiting to be sent.
    pub waiting: i64,
    /// The number of parked messages, which wait for an operator to retry or skip them.
    pub parked: i64,
    /// When the oldest waiting or parked message was published.
    pub oldest_at: String,
}

/// The outbox's backlog, with the errors of the messages that have failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Waiting {
    /// The backlog of each destination, sorted by ARN. The counts cover the 10,001 messages that
    /// have been due the longest.
    pub destinations: Vec<Destination>,
    /// Up to 100 unsent messages that have failed. Their `behind` count is capped at 1,000.
    pub unsent: Vec<Unsent>,
    /// The oldest 100 waiting messages that have no error, usually because nothing has tried to
    /// send them.
    pub untried: Vec<OutboxMessageStatus>,
}

/// Returns the outbox's backlog. `timeout` applies to each statement.
pub async fn waiting(
    connection: &mut PgConnection,
    schema: &Schema,
    timeout: Duration,
) -> sqlx::Result<Waiting> {
    let outbox = schema.table("outbox");
    let sql = format!(
        "SELECT destination, count(*) FILTER (WHERE status = 'waiting') AS waiting, \
           count(*) FILTER (WHERE status = 'parked') AS parked, {} AS oldest_at \
         FROM (SELECT * FROM {outbox} WHERE done_at IS NULL ORDER BY due_at LIMIT {COUNT_MAX} + 1) AS rows GROUP BY 1",
        format_utc_sql("min(published_at)"),
    );
    let mut inspector = Inspector::new(connection, schema, timeout);
    let mut destinations: Vec<Destination> = inspector.fetch_all_rows(sql).await?;
    destinations.sort_by(|a, b| a.destination.cmp(&b.destination));
    let untried = oldest_unsent_sql(&outbox, "waiting", "false", LISTED_MAX);
    let untried = format!("SELECT {} FROM {untried}", outbox_columns());
    Ok(Waiting {
        destinations,
        untried: inspector.fetch_all_rows(untried).await?,
        unsent: unsent_with_limits(
            connection,
            schema,
            LISTED_MAX,
            BLOCKED_COUNT_MAX,
            Some(timeout),
        )
        .await?,
    })
}

/// The outbox messages that were published in the same transaction as a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Published {
    /// The published messages, up to 100.
    pub messages: Vec<OutboxMessageStatus>,
    /// Whether this key is known to be the only one that the transaction committed. If not,
    /// `messages` may include those that were published for other keys.
    pub is_alone: bool,
    /// Whether the search reached its row limit. If so, `messages` may omit messages that were sent
    /// long after the transaction.
    pub is_cut: bool,
}

/// Returns the outbox messages that were published in the same transaction as `key`.
///
/// An outbox row does not refer to the message that caused it, because such a column would make
/// every row larger. But the key and the outbox rows all store the transaction's start time in
/// microseconds, so the query joins them on that.
pub async fn published(
    connection: &mut PgConnection,
    schema: &Schema,
    key: &ProcessedKey,
    timeout: Duration,
) -> sqlx::Result<Published> {
    let inbox = schema.table("inbox");
    let outbox = schema.table("outbox");
    let (key_row, arguments) = key_row_sql(schema, key);
    let began_at_sql = "(SELECT processed_at FROM booked)";
    // Check whether the transaction committed any other key, which would have the same
    // `processed_at`. The time-ordered table has no index on that column, so there `is_alone` is
    // always false.
    let is_alone_sql = match key.layout == Layout::Keyed.name() {
        true => format!(
            "(SELECT count(*) = 1 FROM (SELECT FROM {inbox} WHERE consumer = (SELECT ?1) \
               AND processed_at BETWEEN {began_at_sql} AND {began_at_sql} ORDER BY processed_at LIMIT 2) AS rows)"
        ),
        false => "false".to_owned(),
    };
    // The queries use `BETWEEN x AND x`, because with `= x` the planner may drop the ORDER BY, and
    // then not use the index.
    let sql = format!(
        "WITH booked AS MATERIALIZED (SELECT processed_at FROM {key_row}), \
         done AS MATERIALIZED (SELECT id, published_at FROM {outbox} WHERE done_at >= {began_at_sql} ORDER BY done_at LIMIT {COUNT_MAX}), \
         found AS MATERIALIZED (SELECT id FROM done WHERE published_at = {began_at_sql} UNION ALL \
           SELECT o.id FROM unnest(ARRAY['waiting', 'parked']) AS wanted, unnest(ARRAY[true, false]) AS has_failed, LATERAL (\
             SELECT id FROM {outbox} WHERE done_at IS NULL AND status = wanted AND (error IS NOT NULL) = has_failed \
             AND published_at BETWEEN {began_at_sql} AND {began_at_sql} ORDER BY published_at LIMIT {LISTED_MAX}) AS o LIMIT {LISTED_MAX}) \
         SELECT (SELECT coalesce(json_agg(fate), '[]') FROM found, LATERAL (\
             SELECT {} FROM {outbox} AS o WHERE o.id = found.id LIMIT 1) AS fate) AS messages, \
           {is_alone_sql} AS is_alone, (SELECT count(*) = {COUNT_MAX} FROM done) AS is_cut",
        outbox_columns()
    );
    query_one(connection, timeout, sql, &arguments).await
}
