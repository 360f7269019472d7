//! Lists the messages that have failed recently, with their errors.

use super::{format_utc_sql, query_one, query_rows};
use crate::key::StoredFingerprint;
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// The maximum number of failure log rows that one query reads.
pub const FAILURE_ROWS_MAX: u32 = 10_000;

/// A summary of one message's failed attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedMessages {
    /// The consumer's name.
    pub consumer: String,
    /// The key's scope, or `None` if the message has no key.
    pub source: Option<String>,
    /// The key's id.
    pub message_id: Option<String>,
    /// The SQS MessageId of the last attempt.
    pub transport_message_id: Option<String>,
    /// The number of failed attempts.
    pub tries: i64,
    /// When the first attempt failed.
    pub first_at: String,
    /// When the last attempt failed.
    pub last_at: String,
    /// The outcome of the last attempt.
    pub outcome: String,
    /// The SQLSTATE of the last attempt, if a statement failed.
    pub sqlstate: Option<String>,
    /// The error message of the last attempt.
    pub error: String,
    /// The message group, if the message is from a FIFO queue.
    #[serde(default)]
    pub group_id: Option<String>,
    /// How often SQS had delivered the message at the last attempt.
    #[serde(default)]
    pub receive_count: i32,
    /// Whether the message has since been processed. Only the keyed table is checked.
    #[serde(default)]
    pub is_processed: bool,
}

/// The result of [`failures`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// The database's current time.
    pub now: String,
    /// The failed messages, starting with the most recent failure.
    pub messages: Vec<FailedMessages>,
    /// Whether `messages` was truncated at the limit.
    pub has_more: bool,
    /// Whether the failure log has any rows. If not, it is probably disabled, so an empty
    /// `messages` proves nothing.
    pub is_failure_log_used: bool,
}

/// Returns up to `limit` messages from the failure log, reading only the newest 10,000 rows (of
/// `consumer`, if set). `since` limits how far back to look, and `timeout` applies to each
/// statement.
pub async fn failures(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: Option<&str>,
    since: Option<Duration>,
    limit: u32,
    timeout: Duration,
) -> sqlx::Result<Failures> {
    let table = schema.table("inbox_failure");
    let inbox = schema.table("inbox");
    let sql = format!(
        "SELECT {} AS now, '[]'::json AS messages, false AS has_more, {} AS is_failure_log_used",
        format_utc_sql("now()"),
        is_log_used_sql(schema)
    );
    let mut failures: Failures = query_one(connection, timeout, sql, &Arguments::default()).await?;
    // With `=` instead of BETWEEN, the planner may choose the `failed_at` index, and read the
    // failures of all other consumers.
    let newest_first = match consumer {
        Some(_) => "WHERE consumer BETWEEN ?1 AND ?1 ORDER BY consumer DESC, failed_at DESC",
        None => "ORDER BY failed_at DESC",
    };
    // Attempts are grouped by key, or by MessageId if there is no key. A row with neither forms its
    // own group. The key of a mismatch belongs to another message.
    let sql = format!(
        "SELECT consumer, source, message_id, transport_message_id, tries, {} AS first_at, {} AS last_at, outcome, \
           sqlstate, error, group_id, receive_count, outcome <> 'mismatch' AND (SELECT true FROM {inbox} AS i \
             WHERE i.message_id = f.message_id AND i.source = f.source AND i.consumer = f.consumer) IS NOT NULL AS is_processed \
         FROM (SELECT * FROM (\
           SELECT DISTINCT ON (consumer, source, name) *, count(*) OVER same AS tries, \
             min(failed_at) OVER same AS first_at \
           FROM (SELECT *, coalesce(message_id, transport_message_id, id::text) AS name FROM {table} \
             {newest_first} LIMIT {FAILURE_ROWS_MAX}) AS newest \
           WHERE ?2 IS NULL OR failed_at >= now() - make_interval(secs => ?2::int8) \
           WINDOW same AS (PARTITION BY consumer, source, name) \
           ORDER BY consumer, source, name, failed_at DESC) AS message \
         ORDER BY failed_at DESC LIMIT ?3::int8) AS f ORDER BY failed_at DESC",
        format_utc_sql("first_at"),
        format_utc_sql("failed_at"),
    );
    let since = since.map(|since| i64::try_from(since.as_secs()).unwrap_or(i64::MAX));
    let arguments = Arguments::default()
        .text(consumer)
        .number(since)
        .number(Some(i64::from(limit) + 1));
    failures.messages = query_rows(connection, timeout, sql, &arguments).await?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    failures.has_more = failures.messages.len() > limit;
    failures.messages.truncate(limit);
    Ok(failures)
}

/// The most recent failure of an SQS message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFailure {
    /// The SQS MessageId.
    pub transport_message_id: String,
    /// The key's scope, or `None` if the message has no key.
    pub source: Option<String>,
    /// The key's id.
    pub message_id: Option<String>,
    /// The outcome of the last attempt.
    #[serde(default)]
    pub outcome: String,
    /// The first 500 characters of the error message.
    pub error: String,
    /// When the message first failed with this error.
    pub first_at: String,
    /// When the message last failed.
    pub last_at: String,
    /// The fingerprint in the keyed table, if the key has been committed.
    pub fingerprint: Option<StoredFingerprint>,
}

/// Returns the last failure of each of these SQS messages that is in the failure log.
pub async fn last_failures(
    connection: &mut PgConnection,
    schema: &Schema,
    message_ids: &[String],
    timeout: Duration,
) -> sqlx::Result<Vec<LastFailure>> {
    // ANY uses the index, and its subquery hides the number of ids from the planner, which might
    // otherwise scan the table. But if the index is missing, ANY compares each row with every id, so
    // a hashed IN rejects the other rows first. IS TRUE keeps the planner from making that a join.
    let sql = format!(
        "SELECT transport_message_id, source, message_id, outcome, error, {} AS first_at, {} AS last_at, (\
           SELECT ARRAY(SELECT get_byte(fingerprint, n) FROM generate_series(0, length(fingerprint) - 1) AS n) \
           FROM {} AS i WHERE i.message_id = f.message_id AND i.source = f.source AND i.consumer = f.consumer) AS fingerprint \
         FROM (\
           SELECT DISTINCT ON (transport_message_id) transport_message_id, consumer, source, message_id, outcome, \
             left(error, 500) AS error, min(failed_at) AS first_at, max(failed_at) AS last_at \
           FROM {} WHERE (transport_message_id IN (SELECT unnest(?1::text[]))) IS TRUE \
             AND transport_message_id = ANY (ARRAY(SELECT unnest(?1::text[]))) \
           GROUP BY 1, 2, 3, 4, 5, 6 ORDER BY transport_message_id, last_at DESC) AS f",
        format_utc_sql("first_at"),
        format_utc_sql("last_at"),
        schema.table("inbox"),
        schema.table("inbox_failure"),
    );
    let arguments = Arguments::default().texts(message_ids.iter().map(|id| Some(id.as_str())));
    query_rows(connection, timeout, sql, &arguments).await
}

/// Returns an SQL condition that is true if the failure log has a row. It avoids EXISTS, which
/// would scan all pages that the prune has emptied.
pub(super) fn is_log_used_sql(schema: &Schema) -> String {
    format!(
        "(SELECT failed_at FROM {}.inbox_failure ORDER BY failed_at DESC LIMIT 1) IS NOT NULL",
        schema.quoted()
    )
}
