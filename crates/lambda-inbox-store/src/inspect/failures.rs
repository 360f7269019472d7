//! Which messages failed lately, and why.

use super::{one, rows, utc};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// The most rows of the failure log that one answer is made of.
const ROWS_MAX: u32 = 10_000;

/// The tries of one message that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedMessages {
    /// The consumer.
    pub consumer: String,
    /// The key's source; `None` if the message has no key.
    pub source: Option<String>,
    /// The key's id.
    pub message_id: Option<String>,
    /// The SQS MessageId of the last try.
    pub transport_message_id: Option<String>,
    /// How many tries failed.
    pub tries: i64,
    /// When the first of them failed.
    pub first_at: String,
    /// When the last of them failed.
    pub last_at: String,
    /// The last try's outcome.
    pub outcome: String,
    /// The server's code, if a statement failed.
    pub sqlstate: Option<String>,
    /// Why the last try failed.
    pub error: String,
}

/// What the failure log says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// The database's clock.
    pub now: String,
    /// The messages, the one that failed last first.
    pub messages: Vec<FailedMessages>,
    /// Whether there are more, which the limit left out.
    pub has_more: bool,
    /// Whether the failure log has any rows. If not, it is most likely off, and says nothing.
    pub is_failure_log_used: bool,
}

/// Reads the failure log of the last time `since`, or all of it. `wait` is the server's limit.
pub async fn failures(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: Option<&str>,
    since: Option<Duration>,
    limit: u32,
    wait: Duration,
) -> sqlx::Result<Failures> {
    let log = schema.table("inbox_failure");
    let sql = format!(
        "SELECT {} AS now, '[]'::json AS messages, false AS has_more, {} AS is_failure_log_used",
        utc("now()"),
        is_log_used(schema)
    );
    let mut failures: Failures = one(connection, wait, sql, &Arguments::default()).await?;
    // With `=`, the planner may take the index by time alone, and read the failures of all other consumers.
    let newest_first = match consumer {
        Some(_) => "WHERE consumer BETWEEN ?1 AND ?1 ORDER BY consumer DESC, failed_at DESC",
        None => "ORDER BY failed_at DESC",
    };
    // A message without a key is known by its MessageId, and a record without that by its row alone.
    let sql = format!(
        "SELECT consumer, source, message_id, transport_message_id, tries, {} AS first_at, {} AS last_at, outcome, \
           sqlstate, error \
         FROM (\
           SELECT DISTINCT ON (consumer, source, name) *, count(*) OVER same AS tries, \
             min(failed_at) OVER same AS first_at \
           FROM (SELECT *, coalesce(message_id, transport_message_id, id::text) AS name FROM {log} \
             {newest_first} LIMIT {ROWS_MAX}) AS newest \
           WHERE ?2 IS NULL OR failed_at >= now() - make_interval(secs => ?2::int8) \
           WINDOW same AS (PARTITION BY consumer, source, name) \
           ORDER BY consumer, source, name, failed_at DESC) AS message \
         ORDER BY failed_at DESC LIMIT ?3::int8",
        utc("first_at"),
        utc("failed_at"),
    );
    let since = since.map(|since| i64::try_from(since.as_secs()).unwrap_or(i64::MAX));
    let arguments = Arguments::default()
        .text(consumer)
        .number(since)
        .number(Some(i64::from(limit) + 1));
    failures.messages = rows(connection, wait, sql, &arguments).await?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    failures.has_more = failures.messages.len() > limit;
    failures.messages.truncate(limit);
    Ok(failures)
}

/// SQL for whether the failure log has a row. EXISTS would read through all pages that the prune has emptied.
pub(super) fn is_log_used(schema: &Schema) -> String {
    format!(
        "(SELECT failed_at FROM {}.inbox_failure ORDER BY failed_at DESC LIMIT 1) IS NOT NULL",
        schema.quoted()
    )
}
