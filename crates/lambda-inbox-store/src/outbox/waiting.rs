//! Counts and lists the outbox messages that have not been sent yet.

use super::FORCE_INDEX_SCAN;
use crate::schema::Schema;
use crate::sql::{fetch, milliseconds};
use sqlx::{AssertSqlSafe, PgConnection, Row};
use std::time::Duration;

/// A summary of the unsent messages.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Backlog {
    /// The number of parked messages, which wait for an operator to retry or skip them.
    pub parked: i64,
    /// The age in seconds of the oldest message that is neither sent nor skipped, or 0 if there is
    /// none.
    pub oldest_seconds: f64,
}

/// Returns a summary of the unsent messages.
pub async fn backlog(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<Backlog> {
    let outbox = schema.table("outbox");
    let sql = format!(
        "{FORCE_INDEX_SCAN}; SELECT (SELECT count(*) FROM {parked}), \
           coalesce(extract(epoch FROM now() - {oldest}), 0)::float8",
        parked = oldest_unsent_sql(&outbox, "parked", "true, false", i64::MAX),
        oldest = oldest_published_at_sql(&outbox),
    );
    let (parked, oldest_seconds) = fetch(connection, &sql).await?;
    Ok(Backlog {
        parked,
        oldest_seconds,
    })
}

/// One page of the due messages for a destination. Only the first message of each FIFO group is
/// included.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct Found {
    /// Up to a hundred ids, for [`Search::only`](super::Search::only).
    pub ids: Vec<String>,
    /// The cursor for the next page, or `None` after the last group.
    pub next: Option<String>,
}

/// Returns the messages that are due for `destination`, starting after the cursor `after`.
pub async fn find_unsent(
    connection: &mut PgConnection,
    schema: &Schema,
    destination: &str,
    after: Option<&str>,
) -> sqlx::Result<Found> {
    let sql = format!("SELECT {}.find_unsent($1, $2)", schema.quoted());
    let query = sqlx::query_scalar(AssertSqlSafe(sql)).persistent(false);
    let json: String = query
        .bind(destination)
        .bind(after)
        .fetch_one(connection)
        .await?;
    serde_json::from_str(&json).map_err(|error| sqlx::Error::Decode(error.into()))
}

/// Returns an expression for the time at which the oldest unsent message was published, which is
/// null if there is none. It takes four index look-ups, however large the backlog is.
pub(crate) fn oldest_published_at_sql(outbox: &str) -> String {
    let oldest = oldest_unsent_sql(outbox, "waiting, parked", "true, false", 1);
    format!("(SELECT min(published_at) FROM {oldest})")
}

/// Returns a FROM clause that selects the oldest unsent rows as `o`.
///
/// `statuses` is a comma-separated list of statuses. `has_failed_values` is `true` for rows with an
/// error, `false` for rows without one, or `true, false` for both. `limit` applies to each
/// combination separately.
pub(crate) fn oldest_unsent_sql(
    outbox: &str,
    statuses: &str,
    has_failed_values: &str,
    limit: i64,
) -> String {
    format!(
        "unnest('{{{statuses}}}'::text[]) AS wanted, unnest(ARRAY[{has_failed_values}]) AS has_failed, LATERAL (\
           SELECT * FROM {outbox} WHERE done_at IS NULL AND status = wanted AND (error IS NOT NULL) = has_failed \
           ORDER BY published_at LIMIT {limit}) AS o"
    )
}

/// An unsent message that has failed at least once.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Unsent {
    /// The message's id.
    pub id: String,
    /// The ARN of the queue or topic.
    pub destination: String,
    /// The message group id.
    pub group: Option<String>,
    /// `waiting` if the message is still being retried, or `parked`.
    pub status: String,
    /// The error of the last attempt.
    pub error: String,
    /// The number of later messages in the group that this message is blocking.
    pub behind: i64,
}

/// Returns up to `limit` unsent messages that have failed, oldest first. If there are more, parked
/// messages take priority, because they need an operator's attention.
pub async fn unsent(
    connection: &mut PgConnection,
    schema: &Schema,
    limit: i64,
) -> sqlx::Result<Vec<Unsent>> {
    unsent_with_limits(connection, schema, limit, i64::MAX, None).await
}

/// Like [`unsent`], but caps each [`Unsent::behind`] count at `behind_max`, and applies the
/// statement timeout if one is given.
pub(crate) async fn unsent_with_limits(
    connection: &mut PgConnection,
    schema: &Schema,
    limit: i64,
    behind_max: i64,
    statement_timeout: Option<Duration>,
) -> sqlx::Result<Vec<Unsent>> {
    let timeout = statement_timeout
        .map(|time| format!("SET LOCAL statement_timeout = {}; ", milliseconds(time)));
    let timeout = timeout.unwrap_or_default();
    let outbox = schema.table("outbox");
    let sql = format!(
        "{timeout}{FORCE_INDEX_SCAN}; SELECT id::text, destination, group_id, status, error, (SELECT count(*) FROM (\
           SELECT FROM {outbox} AS b WHERE b.destination = o.destination AND b.group_id = o.group_id \
           AND b.position > o.position AND b.done_at IS NULL ORDER BY b.position LIMIT {behind_max}) AS behind) \
         FROM (SELECT o.* FROM {failed} ORDER BY status <> 'parked', published_at, id LIMIT {limit}) AS o \
         ORDER BY published_at, id",
        failed = oldest_unsent_sql(&outbox, "waiting, parked", "true", limit),
    );
    let rows = sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await?;
    let rows = rows.iter().map(|row| {
        Ok(Unsent {
            id: row.try_get(0)?,
            destination: row.try_get(1)?,
            group: row.try_get(2)?,
            status: row.try_get(3)?,
            error: row.try_get(4)?,
            behind: row.try_get(5)?,
        })
    });
    rows.collect()
}
